"""Elle's names of isolation levels, and the limits of `isolation`."""

from __future__ import annotations

import pytest

from happysim import HistoryError, Transaction, World, isolated, isolation


def in_turn(*given: list[tuple[str, str, object]], aborted: int = -1) -> list[Transaction]:
    """Return transactions that one client ran one after the other."""
    return [
        Transaction("c", each, 2 * at, 2 * at + 1, "aborted" if at == aborted else "committed")
        for at, each in enumerate(given)
    ]


def append(key: str, value: int) -> tuple[str, str, object]:
    return "append", key, value


def read(key: str, *values: int) -> tuple[str, str, object]:
    return "r", key, values


LEVELS = [
    "read-uncommitted", "strong-session-read-uncommitted", "strong-read-uncommitted",
    "read-committed", "strong-session-read-committed", "strong-read-committed", "read-atomic",
    "repeatable-read", "strong-serializable",
]  # fmt: skip
# For each level above: + holds, - violated, ? unknown. These follow from Adya's definitions.
HISTORIES = {
    "serial": (in_turn([append("x", 1)], [read("x", 1)]), "+++++++++"),
    "G0": (
        in_turn(
            [append("x", 1), append("y", 2)],
            [append("x", 2), append("y", 1)],
            [read("x", 1, 2), read("y", 1, 2)],
        ),
        "---------",
    ),
    "G0 in time": (in_turn([append("x", 1)], [append("x", 2)], [read("x", 2, 1)]), "+--+--++-"),
    "G1a": (in_turn([append("x", 1)], [read("x", 1)], aborted=0), "+++------"),
    "rolled back": (
        in_turn([append("x", 1)], [read("x", 1)], [append("x", 2)], [read("x", 2)], aborted=0),
        "+++------",
    ),
    "G1b": (in_turn([("w", "x", 1), ("w", "x", 2)], [("r", "x", 1)]), "+++------"),
    "G1c in time": (in_turn([read("x", 1)], [append("x", 1)]), "++++--++-"),
    "garbage": (in_turn([("w", "x", 1)], [("r", "x", 7)]), "---------"),
    "read skew": (
        in_turn([append("x", 1), append("y", 1)], [read("x", 1), read("y")]),
        "++++++?--",
    ),
    "write skew": (in_turn([read("x"), append("y", 1)], [read("y"), append("x", 1)]), "+++++++--"),
}


@pytest.mark.parametrize("name", HISTORIES)
def test_each_level_allows_exactly_its_anomalies(name: str) -> None:
    history, expected = HISTORIES[name]
    found = [isolation(history, level) for level in LEVELS]
    assert "".join("+" if x.holds else "-" if x.broken else "?" for x in found) == expected


def test_a_property_needs_a_level_that_is_always_decided() -> None:
    with pytest.raises(HistoryError, match="read atomic cannot be checked exactly"):
        isolated(World.of, "read-atomic")


@pytest.mark.parametrize("limit", ["seconds", "memory_mib"])
def test_a_limit_makes_the_verdict_unknown(limit: str) -> None:
    assert isolation(HISTORIES["serial"][0], **{limit: 0}).unknown
