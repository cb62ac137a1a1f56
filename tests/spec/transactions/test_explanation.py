"""The whole explanation of each kind of anomaly, and of each kind of edge in a cycle."""

from __future__ import annotations

import pytest

from benchmarks.models.transactions import transactions
from happysim import HistoryError, isolation
from happysim.spec.transactions.anomaly import shown

EXPLAINED = {
    "G0": (
        transactions("append x 1; append y 1", "append x 2; append y 2", "r x 1 2; r y 2 1"),
        "serializable",
        [(0, 1)],
        [
            "not serializable: write cycle (G0)",
            "  +-> T1[0]: append 1 to 'x', append 1 to 'y'",
            "  |     | T2[0] appended 2 to 'x' after the 1 of T1[0], as T3[0] read",
            "  |     v",
            "  |   T2[0]: append 2 to 'x', append 2 to 'y'",
            "  |     | T1[0] appended 1 to 'y' after the 2 of T2[0], as T3[0] read",
            "  +-----+",
        ],
    ),
    "G1c of registers": (
        transactions("w x 11; r y = 22", "w y 22; r x = 11"),
        "serializable",
        [(0, 1)],
        [
            "not serializable: circular information flow (G1c)",
            "  +-> T1[0]: write 'x' = 11, read 'y' = 22",
            "  |     | T2[0] read 'x' = 11, which T1[0] wrote",
            "  |     v",
            "  |   T2[0]: write 'y' = 22, read 'x' = 11",
            "  |     | T1[0] read 'y' = 22, which T2[0] wrote",
            "  +-----+",
        ],
    ),
    "G1c of lists": (
        transactions("append x 1; append x 2; r y 3", "append y 3; r x 1 2"),
        "read committed",
        [(0, 1)],
        [
            "not read committed: circular information flow (G1c)",
            "  +-> T1[0]: append 1 to 'x', append 2 to 'x', read 'y' = [3]",
            "  |     | T2[0] read 'x' with the 2 of T1[0]",
            "  |     v",
            "  |   T2[0]: append 3 to 'y', read 'x' = [1, 2]",
            "  |     | T1[0] read 'y' with the 3 of T2[0]",
            "  +-----+",
        ],
    ),
    "lost update": (
        transactions("w x 10", "r x = 10; w x 13; w x 14", "r x = 10; w x 15; w x 16; w z 1"),
        "snapshot",
        [(1, 2)],
        [
            "not snapshot isolation: lost update (G-single)",
            "  +-> T2[0]: read 'x' = 10, write 'x' = 13, write 'x' = 14",
            "  |     | T3[0] wrote 15 to 'x' after the 14 of T2[0]; the opposite order "
            "has a cycle too",
            "  |     v",
            "  |   T3[0]: read 'x' = 10, write 'x' = 15, write 'x' = 16, ...",
            "  |     | T3[0] read 'x' = 10, and T2[0] wrote 13 over that",
            "  +-----+",
            "The history does satisfy read committed.",
        ],
    ),
    "read skew": (
        transactions("w x 11; w y 21", "w x 12; w y 22", "r x = 12; r y = 21"),
        "serializable",
        [(1, 2)],
        [
            "not serializable: read skew (G-single)",
            "  +-> T2[0]: write 'x' = 12, write 'y' = 22",
            "  |     | T3[0] read 'x' = 12, which T2[0] wrote",
            "  |     v",
            "  |   T3[0]: read 'x' = 12, read 'y' = 21",
            "  |     | T3[0] read 'y' = 21, and T2[0] wrote 22 over that",
            "  +-----+",
            "The history does satisfy read committed.",
        ],
    ),
    "an unread append": (
        transactions("append x 1; r y 2", "append x 2; append y 2", "r x 1"),
        "serializable",
        [(0, 1)],
        [
            "not serializable: circular information flow (G1c)",
            "  +-> T1[0]: append 1 to 'x', read 'y' = [2]",
            "  |     | T2[0] appended 2 to 'x' after the 1 of T1[0], because no read "
            "shows the later write",
            "  |     v",
            "  |   T2[0]: append 2 to 'x', append 2 to 'y'",
            "  |     | T1[0] read 'y' with the 2 of T2[0]",
            "  +-----+",
        ],
    ),
    "an unknown transaction": (
        transactions("append x 1; r x 5; append y 1?", "r x 1; r y"),
        "serializable",
        [(0, 1)],
        [
            "not serializable: read skew (G-single)",
            "  +-> T1[0]: append 1 to 'x', read 'x', append 1 to 'y'",
            "  |     | T2[0] read 'x' with the 1 of T1[0]",
            "  |     v",
            "  |   T2[0]: read 'x' = [1], read 'y' = []",
            "  |     | T2[0] read 'y' without the 1 that T1[0] appended",
            "  +-----+",
            "The history does satisfy read committed.",
        ],
    ),
    "many operations": (
        transactions("r x; r x; r x; r x; r x; r x; append y 1", "r y; append x 1"),
        "serializable",
        [(0, 1)],
        [
            "not serializable: write skew (G2)",
            "  +-> T1[0]: read 'x' = [], read 'x' = [], read 'x' = [], read 'x' = [], "
            "read 'x' = [], read 'x' = [], ...",
            "  |     | T1[0] read 'x' without the 1 that T2[0] appended",
            "  |     v",
            "  |   T2[0]: read 'y' = [], append 1 to 'x'",
            "  |     | T2[0] read 'y' without the 1 that T1[0] appended",
            "  +-----+",
            "The history does satisfy snapshot isolation.",
        ],
    ),
    "dirty update": (
        transactions("append x 1!", "append x 2", "append x 3", "r x 1 2 3"),
        "serializable",
        [(3, 0), (1, 0)],
        [
            "not serializable: aborted read (G1a)",
            "  T4[0] read 1 from 'x', but T1[0], which wrote it, was aborted",
            "dirty update",
            "  T2[0] appended 2 to 'x' after a value of T1[0], but T1[0] was aborted",
        ],
    ),
    "incompatible orders": (
        transactions("append x 1", "append x 2", "r x 1 2", "r x 2"),
        "serializable",
        [(3, 2)],
        [
            "not serializable: incompatible orders",
            "  T4[0] read 'x' = [2], and T3[0] read [1, 2]; neither is a prefix of the other",
        ],
    ),
    "two anomalies": (
        transactions("append x 1", "r x 1 1 9"),
        "serializable",
        [(1,), (1,)],
        [
            "not serializable: duplicate element",
            "  T2[0] read 'x' = [1, 1, 9], with 1 twice, which was appended once",
            "garbage read",
            "  T2[0] read 9 from 'x', but no transaction wrote that; if it is the "
            "initial value, let a first transaction write it",
        ],
    ),
    "unrepeatable read": (
        transactions("append x 1", "r x; append y 1; r x 1"),
        "snapshot",
        [(1,)],
        [
            "not snapshot isolation: unrepeatable read",
            "  T2[0] read 'x' = [], and later [1], which it had not written",
            "The history does satisfy read committed.",
        ],
    ),
    "internal inconsistency": (
        transactions("w x 1; w x 2; r x = 1"),
        "serializable",
        [(0,)],
        [
            "not serializable: internal inconsistency",
            "  T1[0] read 'x' = 1 after it had written 2 there",
        ],
    ),
    "a weaker level is broken": (
        transactions("w x 1; w x 2", "r x = 1"),
        "read atomic",
        [(1, 0)],
        [
            "not read atomic: intermediate read (G1b)",
            "  T2[0] read 1 from 'x', an intermediate state that T1[0] changed again "
            "before it committed",
        ],
    ),
    "a stronger level holds": (
        transactions("w x 1", "r x = 1"),
        "read atomic",
        [],
        [
            "read atomic, because snapshot isolation holds",
        ],
    ),
    "between two levels": (
        transactions("w x 10", "r x = 10; w x 14", "r x = 10; w x 15"),
        "read atomic",
        [],
        [
            "unknown: read atomic is only decided if snapshot isolation holds or read "
            "committed does not; the history is not snapshot isolation: lost update (G-single)",
        ],
    ),
    "read uncommitted": (
        transactions("w x 1!", "r x = 1; r y = 7"),
        "read uncommitted",
        [(1,)],
        [
            "not read uncommitted: garbage read",
            "  T2[0] read 7 from 'y', but no transaction wrote that; if it is the "
            "initial value, let a first transaction write it",
        ],
    ),
    "real time": (
        [("a", [("w", "x", 1)], 0, 1), ("b", [("r", "x", None)], 2, 3)],
        "strict",
        [(1, 0)],
        [
            "not strict serializable: stale read (G-single-realtime)",
            "  +-> b[0]: read 'x' = None",
            "  |     | b[0] read 'x' = None, and a[0] wrote 1 over that",
            "  |     v",
            "  |   a[0]: write 'x' = 1",
            "  |     | a[0] had returned before b[0] was invoked",
            "  +-----+",
            "The history does satisfy serializable.",
        ],
    ),
    "one client": (
        [("a", [("append", "x", 1)]), ("a", [("r", "x", [])])],
        "strong session serializable",
        [(0, 1)],
        [
            "not strong session serializable: stale read (G-single-process)",
            "  +-> a[0]: append 1 to 'x'",
            "  |     | a[0] came before a[1] at the same client",
            "  |     v",
            "  |   a[1]: read 'x' = []",
            "  |     | a[1] read 'x' without the 1 that a[0] appended",
            "  +-----+",
            "The history does satisfy serializable.",
        ],
    ),
}


@pytest.mark.parametrize(
    ("history", "level", "involved", "lines"), EXPLAINED.values(), ids=EXPLAINED
)
def test_the_explanation_names_what_each_transaction_observed(history, level, involved, lines):
    found = isolation(history, level)
    assert found.explanation.splitlines() == lines
    assert [anomaly.transactions for anomaly in found.anomalies] == involved


@pytest.mark.parametrize(
    ("value", "text"),
    [
        ("x" * 58, f"'{'x' * 58}'"),
        ("x" * 59, f"'{'x' * 59}..."),
        ([10**29, 10**29], f"[{10**29}, {10**29}]"),
        ([1, 10**29, 10**29], f"[..., {10**29}, {10**29}]"),
        ([1, 10**60], f"[..., {10**59}...]"),
    ],
)
def test_a_long_value_is_cut_and_a_long_list_loses_its_oldest_elements(value, text) -> None:
    assert shown(value) == text


@pytest.mark.parametrize(
    ("texts", "is_allowed"),
    [
        (["append x 1!", "append x 2", "r x 1 2"], True),
        (["append x 1?", "r x 1"], True),
        (["append x 1; append x 2", "r x 1"], True),
        (["append x 1; r y 2", "append y 2; r x 1"], True),
        (["w x 1; r y = 2", "w y 2; r x = 1", "r x ="], True),
        (["append x 1!", "r x 1 9"], False),
        (["append x 1; append y 1", "append x 2; append y 2", "r x 1 2; r y 2 1"], False),
        (["append x 1; append y 1?", "append x 2; append y 2", "r x 1 2; r y 2 1"], True),
    ],
)
def test_read_uncommitted_forbids_only_garbage_and_cycles_of_committed_writes(texts, is_allowed):
    found = isolation(transactions(*texts), "read uncommitted")
    assert (found.holds, found.broken) == (is_allowed, not is_allowed)


def test_only_a_serializable_history_has_an_order_and_only_of_what_happened() -> None:
    history = transactions("r x 1", "append x 1?", "append y 1?", "append z 1!")
    assert isolation(history).order == (1, 0)
    assert isolation(history, "snapshot").order == ()
    assert isolation(history, "update serializable").order == (1, 0)


def test_each_limit_is_named_and_a_negative_budget_is_an_error() -> None:
    blind = transactions("w x 1; w y 1", "w x 2; w y 2", "r x = 1; r y = 2")
    assert isolation(blind, seconds=0).explanation == (
        "unknown: the time limit was reached; allow more seconds"
    )
    assert isolation(blind, budget=1).explanation == (
        "unknown: the reads leave the order of some writes open, and the budget of 1 orders ran "
        "out; give a larger one, or let transactions read what they write"
    )
    assert isolation(blind, budget=None).broken
    with pytest.raises(HistoryError, match="a budget is a number of orders, not -1"):
        isolation(blind, budget=-1)
