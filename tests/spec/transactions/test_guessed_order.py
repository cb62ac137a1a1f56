"""The guess of a serial order: a wrong one only costs budget, so no verdict shows it."""

from __future__ import annotations

from random import Random

import pytest

from benchmarks.models.transactions import served, transactions
from happysim import Transaction
from happysim.spec.linearizability.limits import LimitReached, Limits
from happysim.spec.transactions.guessed_order import guessed_positions
from happysim.spec.transactions.observed import Observed
from happysim.spec.transactions.transaction import checked
from tests.spec.transactions import brute_force


def guess(history: list[Transaction]) -> list[int]:
    positions = guessed_positions(Observed(checked(history), Limits()), Limits())
    assert sorted(positions) == [*range(len(history))]
    return sorted(range(len(history)), key=positions.__getitem__)


def is_strict(history: list[Transaction], order: list[int]) -> bool:
    """Return whether `order` explains all reads and respects real time."""
    history = checked(history)
    for at, number in enumerate(order):
        if any(history[later].returned < history[number].invoked for later in order[at:]):
            return False
    return brute_force.can_run_in(history, order)


def test_a_small_history_gets_a_strictly_serial_order_if_it_has_one() -> None:
    verdicts = []
    for seed in range(400):
        history = brute_force.drawn(Random(seed), largest=7)
        if all(transaction.status == "committed" for transaction in history):
            verdicts.append(brute_force.is_serializable(history, "real"))
            assert is_strict(history, guess(history)) is verdicts[-1], seed
    assert 20 < sum(verdicts) < len(verdicts) - 20


@pytest.mark.parametrize("kind", ["append", "w"])
def test_a_long_history_of_a_serial_store_gets_a_strictly_serial_order(kind: str) -> None:
    history = served(200, kind)
    history[0] = history[0]._replace(operations=[*history[0].operations, (kind, "other", 1)])
    order = guess(history)
    assert all(
        history[later].returned >= history[number].invoked
        for at, number in enumerate(order)
        for later in order[at:]
    )
    state = {}
    for number in order:
        for operation, key, value in history[number].operations:
            if operation == "r":
                assert state.get(key) == value
            else:
                state[key] = (*state.get(key, ()), value) if kind == "append" else value


@pytest.mark.parametrize(
    ("texts", "order"),
    [
        (["w x 1", "w x 2", "w x 3"], [0, 1, 2]),
        (["w x 1", "w x 2", "r x = 1"], [0, 2, 1]),
        (["w y 1", "r x ="], [1, 0]),
        (["w x 1", "w x 2; w y 2", "r x = 1; r y = 2"], [1, 0, 2]),
        (["append x 3", "append x 2", "append x 1", "r x 1 2"], [2, 1, 3, 0]),
        # No order fits these. The first to end runs anyway.
        (["w x 1", "r x = 1; w x 2", "r x = 1; w x 3", "r x = 3"], [0, 1, 2, 3]),
        (["append x 1; append y 1", "append x 2; append y 2", "r x 1 2; r y 2 1"], [0, 1, 2]),
    ],
)
def test_without_times_it_stays_as_close_to_the_listed_order_as_the_reads_allow(texts, order):
    assert guess(transactions(*texts)) == order


@pytest.mark.parametrize(("began", "order"), [(5, [0, 2, 1]), (6, [0, 1, 2])])
def test_no_writer_waits_for_a_reader_that_began_after_it_had_ended(began, order) -> None:
    history = [
        Transaction("a", [("w", "x", 1)], 0, 1),
        Transaction("b", [("w", "x", 2)], 2, 5),
        Transaction("c", [("r", "x", 1)], began, 7),
    ]
    assert guess(history) == order


def test_a_limit_ends_the_guess() -> None:
    seen = Observed(checked(transactions("w x 1")), Limits())
    with pytest.raises(LimitReached):
        guessed_positions(seen, Limits(seconds=0))


def test_a_dead_end_that_no_other_order_avoids_keeps_the_first_order_that_led_to_it() -> None:
    free = [f"w {key} 1" for key in "abc"]
    cycle = ["w x 1; r y = 1", "w y 1; r x = 1"]
    assert guess(transactions(*free, *cycle, "w z 1; r y = 1")) == [0, 1, 2, 3, 4, 5]


def test_a_dead_end_that_uses_up_the_tries_is_undone_before_the_first_order_is_restored() -> None:
    free = [f"w {key} 1" for key in "abcdefg"]
    cycle = ["w x 1; r y = 1", "w y 1; r x = 1"]
    assert guess(transactions(*free, *cycle)) == [*range(9)]
