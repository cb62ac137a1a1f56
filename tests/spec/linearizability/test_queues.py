"""The queue patterns find the same violations as a search."""

from __future__ import annotations

import random
from collections import Counter

import pytest

from happysim.histories.calls.operations import TimedCall
from happysim.histories.check.verdict import check_linearizability, minimal_violation
from happysim.histories.files import history_of
from happysim.spec.linearizability import linearize
from happysim.spec.queue_and_lock import Dequeue, Enqueue, Queue
from happysim.worlds.client_history.history import History
from tests.support.histories import evident_violation


class SearchedQueue(Queue):
    """The patterns are not applied to a subclass."""


def test_four_patterns_cover_all_violations_of_a_queue() -> None:
    """They are complete if all calls have returned, and sound even with open calls."""
    draw, seen = random.Random(8), Counter[tuple[bool, bool]]()
    for _ in range(700):
        calls, added = [], 0
        is_complete = draw.random() < 0.7
        for at in range(draw.randint(3, 7)):
            begin = draw.randrange(12)
            end = begin + draw.randrange(1, 6)
            returned = None if not is_complete and draw.random() < 0.3 else end
            if draw.random() < 0.5:
                added += 1
                calls.append(TimedCall(f"c{at}", Enqueue(added), begin, returned, None))
            else:
                result = draw.choice([None, *range(1, 5)]) if returned is not None else None
                calls.append(TimedCall(f"c{at}", Dequeue(), begin, returned, result))
        wrong = evident_violation(calls, Queue())
        broken = linearize(History.timed(calls), SearchedQueue()).broken
        seen[broken, wrong is not None] += 1
        assert broken or wrong is None
        assert wrong is not None or not broken or not is_complete
    assert min(seen[True, True], seen[False, False]) > 50


def test_a_value_that_was_added_twice_leaves_it_to_the_search() -> None:
    calls = [TimedCall("a", Enqueue(1), at, at + 1, None) for at in (0, 2)]
    assert evident_violation([*calls, TimedCall("b", Dequeue(), 4, 5, None)], Queue()) is None


def test_a_pattern_refutes_a_history_that_is_too_hard_for_the_search() -> None:
    """Thirty concurrent enqueues may have any order, and one value was dequeued twice."""
    rows = [f"a{value},enqueue,{value},0,9,ok" for value in range(30)]
    rows += ["b,dequeue,7,10,12,ok", "c,dequeue,7,11,13,ok"]
    found = history_of("\n".join(["client,op,value,start,end,status", *rows, ""]))
    assert linearize(found.history, SearchedQueue(), 2_000).unknown
    verdict, by_library = (
        check_linearizability(found, Queue()),
        linearize(found.history, Queue(), 2_000),
    )
    assert verdict.broken
    assert by_library.explanation == verdict.explanation
    assert by_library.explanation.splitlines() == [
        "not linearizable: a value was dequeued twice:",
        "  b[0] Dequeue(key=None) -> 7",
        "  c[0] Dequeue(key=None) -> 7",
    ]
    assert minimal_violation(found, Queue(), verdict).calls == (30, 31)


@pytest.mark.parametrize(
    ("queue", "calls"),
    [
        (Queue(initial=(5,)), [("a", Dequeue(), 0, 1, 5)]),
        (Queue(), [("a", Enqueue(None), 0, 1, None), ("a", Dequeue(), 2, 3, None)]),
    ],
    ids=["an initial value", "None as a value"],
)
def test_a_correct_history_that_resembles_a_pattern_is_not_refuted(queue, calls) -> None:
    assert linearize(History.timed(calls), queue).holds
    assert evident_violation(calls, queue) is None
