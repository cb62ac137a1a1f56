"""The isolation checker agrees with the literature and with brute force.

Sources of the histories: **Hermitage** is Kleppmann, "Hermitage: Testing transaction isolation
levels", 2014, its tests of PostgreSQL; **Elle** is the repository of Kingsbury and Alvaro, "Elle:
Inferring Isolation Anomalies from Experimental Observations", 2020.

**Adya** is "Weak Consistency: A Generalized Theory and Optimistic Implementations for Distributed
Transactions", 1999. Its histories and their names are at second hand, from the notes "Paper
Interpretation - Weak Consistency" of 6 March 2023. If the order of versions matters, writes are
appends, and a read shows it.
"""

from __future__ import annotations

import os
from random import Random
from typing import Any

import pytest

from benchmarks.models.transactions import served, transactions
from happysim import HistoryError, Transaction, isolation
from properties.support.sizes import sized
from tests.spec.transactions import brute_force

NOTHING: tuple[str, ...] = ()
COMMITTED = ("read committed",)
SNAPSHOT = ("read committed", "snapshot isolation")
START = "w x 10; w y 20"  # the initial contents of Hermitage's table

PUBLISHED = {
    "Adya, PL-1, G0 by its definition": (
        "write cycle (G0)",
        NOTHING,
        [
            "append x 1; append y 1",
            "append y 2; append z 2",
            "append z 3; append x 3",
            "r x 3 1; r y 1 2; r z 2 3",
        ],
    ),
    "Adya, PL-2, G1c by its definition": (
        "circular information flow (G1c)",
        NOTHING,
        ["w x 1; r z = 3", "r x = 1; w y 2", "r y = 2; w z 3"],
    ),
    "Adya, PL-2+, H_broken": (
        "read skew (G-single)",
        COMMITTED,
        ["w x -50; w y 100", "r x = -50; r y = -50", "r x = -50; r y = 100; w x 100; w y -50"],
    ),
    "Adya, PL-2+, H_lost-update": (
        "lost update (G-single)",
        COMMITTED,
        ["w x 10", "r x = 10; w x 14", "r x = 10; w x 15"],
    ),
    "Adya, PL-2+, H_wskew": (
        "write skew (G2)",
        SNAPSHOT,
        ["w x 1; w y 5", "r x = 1; r y = 5; w x 4", "r x = 1; r y = 5; w y 8"],
    ),
    "Adya, PL-2+, H_n-cycle with n = 2": (
        "read skew (G-single)",
        COMMITTED,
        [
            "w x 5; w y 7",
            "r x = 5; r y = 7; w x 10; w y 14",
            "r x = 10; r y = 14; w x 20; w y 28",
            "r y = 7; r x = 20",
        ],
    ),
    "Adya, PL-2L, H_non-2L": (
        "read skew (G-single)",
        COMMITTED,
        [
            "append x 1; append y 1",
            "append y 2; append x 2; append z 2",
            "r x 1 2; append z 3; r y 1",
            "r y 1 2; r z 2 3",
        ],
    ),
    "Adya, PL-3U, H_non-3U": (
        "anti-dependency cycle (G2)",
        SNAPSHOT,
        [
            "r m; append x 50; append y 50",
            "r m; append x 55; append y 55",
            "append m 1",
            "r m 1; r x 50; r y 50",
            "r x 50 55; r y 50 55",
        ],
    ),
    "Adya, PL-3U, H_3U": (
        "long fork (G-nonadjacent)",
        COMMITTED,
        [
            "r m; append x 50; append y 50",
            "r m; append x 70",
            "r m; append y 75",
            "r x 50 70; r y 50",
            "r x 50; r y 50 75",
        ],
    ),
    "Adya, EPL-3, H_incons-view, committed": (
        "read skew (G-single)",
        COMMITTED,
        ["append x 0; append y 0", "append x 1; append y 1", "r x 0; r y 0 1"],
    ),
    "Adya, EPL-3, H_antidep-cycle, committed": (
        "write skew (G2)",
        SNAPSHOT,
        ["r x =; w y 1", "w x 2; r y ="],
    ),
    "Hermitage, G0": (
        "read skew (G-single)",  # registers do not show which write was last, so not G0
        COMMITTED,
        ["w x 11; w y 21", "w x 12; w y 22", "r x = 12; r y = 21"],
    ),
    "Hermitage, G1a": (
        "aborted read (G1a)",
        NOTHING,
        [START, "w x 101!", "r x = 101"],
    ),
    "Hermitage, G1b": (
        "intermediate read (G1b)",
        NOTHING,
        [START, "w x 101; w x 11", "r x = 101"],
    ),
    "Hermitage, G1c": (
        "circular information flow (G1c)",
        NOTHING,
        [START, "w x 11; r y = 22", "w y 22; r x = 11"],
    ),
    "Hermitage, OTV": (
        "unrepeatable read",
        COMMITTED,
        [START, "w x 11; w y 19", "w x 12; w y 18", "r x = 11; r y = 19; r y = 18; r x = 12"],
    ),
    "Hermitage, P4": (
        "lost update (G-single)",
        COMMITTED,
        [START, "r x = 10; w x 11", "r x = 10; w x 12"],
    ),
    "Hermitage, G-single": (
        "read skew (G-single)",
        COMMITTED,
        [START, "r x = 10; r y = 18", "r x = 10; r y = 20; w x 12; w y 18"],
    ),
    "Hermitage, G2-item": (
        "write skew (G2)",
        SNAPSHOT,
        [START, "r x = 10; r y = 20; w x 11", "r x = 10; r y = 20; w y 21"],
    ),
    "Hermitage, G2 with two anti-dependencies, after Fekete et al.": (
        "anti-dependency cycle (G2)",
        SNAPSHOT,
        [START, "r x = 10; r y = 20; w x 1", "r y = 20; w y 25", "r x = 10; r y = 25"],
    ),
    "Elle, list_append_test.clj, G0": (
        "write cycle (G0)",
        NOTHING,
        ["append x 1; append y 1", "append x 2; append y 2", "r x 1 2; r y 2 1"],
    ),
    "Elle, list_append_test.clj, G1c": (
        "circular information flow (G1c)",
        NOTHING,
        ["append x 1; r y 1", "append x 2; append y 1", "r x 1 2"],
    ),
    "Elle, list_append_test.clj, G2": (
        "write skew (G2)",
        SNAPSHOT,
        ["r x; append y 1", "r y; append x 1", "r x 1; r y 1"],
    ),
    "Elle, list_append_test.clj, what FaunaDB did": (
        "internal inconsistency",
        NOTHING,
        ["append x 6; r x"],
    ),
    "Elle, list_append_test.clj, a future read": (
        "future read",
        NOTHING,
        ["append x 0; append x 2", "r x 0 2 1; append x 1"],
    ),
    "Elle, list_append_test.clj, G1a": (
        "aborted read (G1a)",
        NOTHING,
        ["r x 1", "append x 1!"],
    ),
    "Elle, list_append_test.clj, G1b": (
        "intermediate read (G1b)",
        NOTHING,
        ["r x 1", "append x 1; append x 2", "r x 1 2"],
    ),
    "Elle, histories/paper-example.edn": (
        "read skew (G-single)",
        COMMITTED,
        [
            "append a 1; append a 3; append a 4; append b 2; append b 3; append b 4; append b 5; "
            "append c 1; append c 2",
            "append b 8; r a 1 3 4",
            "append c 4; r b 2 3 4 5 8; r c 1 2 4; r a 1 3 4",
            "append d 10; r a 1 3 4; r b 2 3 4 5; append c 3",
        ],
    ),
    "Elle, histories/si-without-g-single.edn": (
        "write skew (G2)",
        SNAPSHOT,
        ["append x 2", "append y 1; r x", "r z; r y; append x 5", "append z 2; r x 2"],
    ),
    "a long fork: two readers see two writes in other orders": (
        "long fork (G-nonadjacent)",
        COMMITTED,
        ["append x 1", "append y 1", "r x 1; r y", "r x; r y 1"],
    ),
    "Elle 2020, a dirty update": (
        "dirty update",
        NOTHING,
        ["append x 1!", "append x 2", "r x 1 2"],
    ),
    "Elle 2020, a garbage read": ("garbage read", NOTHING, ["append x 1", "r x 1 9"]),
    "Elle 2020, a duplicate write": ("duplicate element", NOTHING, ["append x 1", "r x 1 1"]),
    "Elle 2020, incompatible orders": (
        "incompatible orders",
        NOTHING,
        ["append x 1", "append x 2", "r x 1 2", "r x 2"],
    ),
}


@pytest.mark.parametrize(("name", "levels", "texts"), PUBLISHED.values(), ids=PUBLISHED)
def test_a_published_anomaly_has_its_name(
    name: str, levels: tuple[str, ...], texts: list[str]
) -> None:
    found = isolation(transactions(*texts))
    assert found.broken
    assert name in [each.name for each in found.anomalies], found.explanation
    assert found.levels == levels


def test_a_published_history_is_serializable() -> None:
    """Adya, Liskov and O'Neil 2000, figure 3, as Elle's tests have it."""
    texts = ["append z 1; append x 1; append y 1", "r x 1; append y 2", "r y 1 2; append z 3"]
    found = isolation(transactions("r z 1 3", *texts))
    assert found.holds
    assert found.order == (1, 2, 3, 0)


def timed(*rows: Any) -> list[Transaction]:
    return [Transaction(*row) for row in rows]


def test_real_time_counts_only_if_the_level_says_so() -> None:
    """A stale read is a violation only if the level includes real-time or session order."""
    write, read = [("append", "x", 1)], [("r", "x", [])]
    apart = timed(("a", write, 0, 1), ("b", read, 2, 3))
    assert isolation(apart).holds
    found = isolation(apart, "strict")
    assert [each.name for each in found.anomalies] == ["stale read (G-single-realtime)"]
    assert found.anomalies[0].transactions in ((0, 1), (1, 0))
    assert isolation(apart, "strong session serializable").holds
    assert isolation(timed(("a", write, 0, 2), ("b", read, 2, 3)), "strict").holds  # they touch
    # An indeterminate transaction in between does not break the client's order.
    unknown = ("a", [("append", "x", 2)], 2, None)
    across = timed(
        ("a", write, 0, 1), unknown, ("a", read, 3, 4), ("b", [("r", "x", [1, 2])], 5, 6)
    )
    assert isolation(across, "strong session serializable").broken
    # Each of a client's overlapping transactions counts.
    pool = timed(("a", write, 0, 3), ("a", [("append", "y", 1)], 1, 2), ("a", read, 4, 5))
    assert isolation(pool, "strong session serializable").broken
    own = timed(("a", write), ("a", read))
    assert isolation(own).holds
    assert isolation(own, "strong session serializable").broken


def test_a_published_history_is_serializable_and_misses_what_came_before_its_snapshot() -> None:
    """Adya, PL-SI, H_serial-nonSI: phenomenon G-SIb."""
    history = timed(("1", [("w", "x", 1)], 0, 1), ("2", [("r", "x", None)], 2, 3))
    assert isolation(history).order == (1, 0)
    assert isolation(history, "strong snapshot isolation").broken


def test_a_published_cycle_goes_through_the_order_of_one_client() -> None:
    """Elle, list_append_test.clj, "G-nonadjacent-process"."""
    history = timed(
        ("0", [("r", "x", []), ("r", "z", [1])], 0, 1),
        ("1", [("append", "x", 1)], 2, 3),
        ("1", [("r", "z", [])], 4, 5),
        ("2", [("append", "z", 1)], 6, 7),
    )
    assert isolation(history).holds
    found = isolation(history, "strong session snapshot isolation")
    assert [each.name for each in found.anomalies] == ["long fork (G-nonadjacent-process)"]
    assert len(found.anomalies[0].transactions) == 4


def test_an_aborted_transaction_has_no_effect_and_an_unknown_one_may_have() -> None:
    assert isolation(transactions("append x 1!", "r x")).holds
    assert isolation(transactions("append x 1?", "r x")).holds
    assert isolation(transactions("append x 1?", "r x 1")).holds
    # Once it is seen, all of it happened.
    assert isolation(transactions("append x 1; append y 1?", "r x 1; r y")).broken
    # One that was invoked and has not returned is unknown; what it read does not count.
    open_call = timed(
        ("a", [("append", "x", 1), ("r", "y", [5])], 0, None), ("b", [("r", "x", [])])
    )
    assert isolation(open_call).holds


def test_the_explanation_draws_the_shortest_cycle() -> None:
    longer = ["r a; append b 1", "r b; append c 1", "r c; append a 1"]
    found = isolation(transactions(*longer, "r z", "r x; append y 2", "r y; append x 5"))
    assert len(found.anomalies[0].transactions) == 2
    assert found.explanation == (
        """\
not serializable: write skew (G2)
  +-> T5[0]: read 'x' = [], append 2 to 'y'
  |     | T5[0] read 'x' without the 5 that T6[0] appended
  |     v
  |   T6[0]: read 'y' = [], append 5 to 'x'
  |     | T6[0] read 'y' without the 2 that T5[0] appended
  +-----+
The history does satisfy snapshot isolation."""
    )


@pytest.mark.parametrize("kind", ["append", "w"])
def test_one_old_read_in_a_long_history_is_found(kind: str) -> None:
    history = served(500, kind)
    for level in ("snapshot", "serializable", "strict"):
        assert isolation(history, level).holds
    # An old value is read again much later.
    key = 4
    done = [operation for each in history for operation in each.operations]
    reads = [found for kind, at, found in done if kind == "r" and at == key and found]
    history.append(Transaction("late", [("r", key, reads[3])], 2000, 2001))
    found = isolation(history, "strict")
    assert [each.name for each in found.anomalies] == ["stale read (G-single-realtime)"]
    assert 500 in found.anomalies[0].transactions
    assert isolation(history, "serializable").holds


LEVELS = {
    "read committed": brute_force.is_read_committed,
    "snapshot isolation": brute_force.is_snapshot_isolated,
    "serializable": brute_force.is_serializable,
    "strong session snapshot isolation": lambda h: brute_force.is_snapshot_isolated(h, "client"),
    "strong session serializable": lambda h: brute_force.is_serializable(h, "client"),
    "strong snapshot isolation": lambda h: brute_force.is_snapshot_isolated(h, "real"),
    "strict serializable": lambda h: brute_force.is_serializable(h, "real"),
}


def disagreements(seeds: range, largest: int) -> list[int]:
    """Return the `seeds` whose history brute force checks differently. Each also picks a level."""
    names = list(LEVELS)
    found = []
    for seed in seeds:
        level = names[seed % len(names)]
        history = brute_force.drawn(Random(seed), largest)
        judged = isolation(history, level, budget=None)
        is_right = judged.holds == LEVELS[level](history)
        if judged.holds and "serializable" in level:
            is_right = is_right and brute_force.can_run_in(history, judged.order)
        if not is_right:
            found.append(seed)
    return found


def test_brute_force_agrees() -> None:
    assert not disagreements(range(sized(700, 2000)), largest=8)


@pytest.mark.slow
def test_brute_force_agrees_on_many() -> None:
    """Histories of up to eight transactions. The variable HISTORIES sets how many."""
    count = int(os.environ.get("HISTORIES", "3000"))
    assert not disagreements(range(2000, 2000 + count), largest=8)


READ = ("r", "x", [1])


@pytest.mark.parametrize(
    ("given", "level", "said"),
    [
        (
            [("a",)],
            "serializable",
            "transaction 0: ('a',) is not a transaction; write Transaction(",
        ),
        (
            [("a", [("read", "x", 1)])],
            "serializable",
            "('read', 'x', 1) is not an operation; write (",
        ),
        ([("a", [READ], 0, 1, "done")], "serializable", "'done' is not a status; write one of ok,"),
        ([("a", [READ], 3, 1)], "serializable", "returned at 1 and was invoked at 3"),
        ([("a", [READ], "1", "2")], "serializable", "'1' is not a time; write a number"),
        ([("a", [READ])], "strict", "has no times, and strict serializable depends on them; give"),
        ([("a", [READ])], "perfect", "'perfect' is not an isolation level; use one of read com"),
        (transactions("append x 1", "w x 2"), "serializable", "append to a key, or write it, but"),
        (
            transactions("append x 1", "r x = 1"),
            "serializable",
            "record the whole list that it read",
        ),
        (
            transactions("w x 1", "w x 1", "r x = 1"),
            "serializable",
            "write each value to a key only once",
        ),
        ([("a", [("w", "x", None)])], "serializable", "a key holds before any write; write anoth"),
    ],
)
def test_bad_input_is_rejected_with_advice(given: Any, level: str, said: str) -> None:
    with pytest.raises(HistoryError) as caught:
        isolation(given, level)
    assert said in str(caught.value)


def test_equal_values_of_different_types_are_distinct() -> None:
    assert isolation([("a", [("w", "x", 1)]), ("b", [("r", "x", True)])]).broken
    assert isolation([("a", [("w", "x", (1,))]), ("b", [("r", "x", (1,))])]).holds


def test_the_result_has_three_outcomes() -> None:
    found = isolation([])
    assert found.holds
    with pytest.raises(TypeError, match=r"use `\.holds`"):
        bool(found)
    blind = transactions(*(f"w x {n}; w y {n}" for n in range(1, 4)), "r x = 1; r y = 2")
    assert isolation(blind, budget=0).unknown
    assert isolation(blind).broken
