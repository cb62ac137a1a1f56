"""What `linearize` says of a violation, in full."""

from __future__ import annotations

import pytest

from happysim import Get, History, KeyValue, Put, Read, Register, Write, linearize
from happysim.spec.linearizability.explanation import call_text
from happysim.spec.queue_and_lock import Dequeue, Enqueue, Queue
from tests.support.histories import as_if_long, evident_violation


def in_turn(*asked):
    """Return a call for each operation and result, one after the other."""
    return [
        ("a", operation, 2 * at, 2 * at + 1, result) for at, (operation, result) in enumerate(asked)
    ]


@pytest.mark.parametrize(("writes", "first_lines"), [(6, []), (7, ["  ..."]), (8, ["  ..."])])
def test_the_last_six_calls_of_the_longest_order_are_shown(writes, first_lines) -> None:
    calls = in_turn(*((Put("x", at), None) for at in range(writes)), (Get("x"), 0))
    assert linearize(History.timed(calls), KeyValue()).explanation.splitlines() == [
        f"not linearizable: no order of the {writes + 1} completed calls on key 'x' gives their "
        f"results; the longest found has {writes}:",
        *first_lines,
        *(f"  a[{at}] Put(key='x', value={at}) -> None" for at in range(writes - 6, writes)),
        f"The state is then (('x', {writes - 1}),). Real-time order allows these calls next:",
        f"  a[{writes}] Get(key='x') -> 0: expected {writes - 1}, got 0; no concurrent call "
        "explains this",
    ]


def test_each_call_that_may_come_next_gets_its_reason() -> None:
    calls = [
        ("a", Read(), 0, 4, 9),
        ("b", Read(), 1, 5, 1),
        ("c", Write(1), 2, 6, None),
        ("d", Write(0), 3, None, None),
        ("e", Write(2), 3, None, None),
        ("f", Write(3), 5, None, None),
    ]
    assert linearize(History.timed(calls), Register(0)).explanation.splitlines()[1:] == [
        "The state is then 0. Real-time order allows these calls next:",
        "  a[0] Read() -> 9: expected 0, got 9; no concurrent call explains this",
        "  b[0] Read() -> 1: expected 0, got 1",
        "  c[0] Write(value=1) -> None, which is correct here but does not enable another call",
        "  e[0] Write(value=2) (indeterminate), which may take effect here but does not enable "
        "another call",
    ]


def test_an_open_call_that_has_taken_effect_or_is_too_late_is_not_offered() -> None:
    used = [("b", Write(1), 0, None, None), *in_turn((Read(), 1), (Write(2), None), (Read(), 9))]
    late = [("a", Write(1), -2, None, None), *in_turn((Write(2), None), (Read(), 9))]
    for calls in used, late:
        found = linearize(History.timed(calls), Register(0), late_effects=False)
        assert found.explanation.endswith("expected 2, got 9; no concurrent call explains this")


def test_a_long_search_names_a_later_read_that_nothing_can_explain() -> None:
    with as_if_long():
        found = linearize(History.timed(in_turn((Write(1), None), (Read(), 9))), Register(0))
    assert found.explanation.splitlines()[-2:] == [
        "The remaining calls (1) were invoked after one of these had returned.",
        "One of them is a[1] Read() -> 9, and no sequence of earlier calls gives that result.",
    ]


def test_a_long_call_is_cut_in_the_middle() -> None:
    events = History.timed(in_turn((Read(), "x" * 103), (Read(), "x" * 104))).events
    assert call_text(events, 0) == f"a[0] Read() -> '{'x' * 103}'"
    assert call_text(events, 1) == f"a[1] Read() -> '{'x' * 44} ... {'x' * 59}'"


@pytest.mark.parametrize(
    ("asked", "calls", "reason"),
    [
        (
            [(Enqueue(1), None), (Dequeue(), 2)],
            (1,),
            "a value was dequeued that was never enqueued",
        ),
        (
            [(Dequeue(), 1), (Enqueue(1), None)],
            (0, 1),
            "a value was dequeued before it was enqueued",
        ),
        (
            [(Enqueue(1), None), (Enqueue(2), None), (Dequeue(), 2)],
            (0, 1, 2),
            "a value overtook an earlier one",
        ),
        (
            [
                (Enqueue(1), None),
                (Enqueue(2), None),
                (Enqueue(3), None),
                (Dequeue(), 1),
                (Dequeue(), 3),
                (Dequeue(), 2),
            ],
            (1, 5, 2, 4),
            "a value overtook an earlier one",
        ),
        (
            [(Enqueue(1), None), (Dequeue(), None), (Dequeue(), 1)],
            (0, 2, 1),
            "the queue was reported empty while it held a value",
        ),
    ],
)
def test_each_pattern_of_a_queue_names_its_calls(asked, calls, reason) -> None:
    assert evident_violation(in_turn(*asked), Queue()) == (calls, reason)


@pytest.mark.parametrize(("added", "calls"), [(4, (0, 3, 1, 4, 2)), (6, None)])
def test_a_queue_is_never_empty_if_the_next_value_is_added_before_the_last_is_taken(added, calls):
    timed = [
        ("a", Enqueue(1), 0, 1, None),
        ("a", Enqueue(2), 2, added, None),
        ("b", Dequeue(), 3, 8, None),
        ("c", Dequeue(), 5, 7, 1),
        ("c", Dequeue(), 9, 10, 2),
    ]
    violation = evident_violation(timed, Queue())
    assert (violation and violation.calls) == calls
