"""Refute the history of a FIFO queue without searching for an order.

**Source**: Henzinger, Sezgin and Vafeiadis, "Aspect-oriented linearizability proofs", 2013, which
reduces linearizability to four properties: no value is dequeued that was not enqueued, none is
dequeued twice, none overtakes another, and the queue is never reported empty while it cannot be.
If no value is enqueued twice and every call has returned, nothing else can be wrong.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from itertools import accumulate
from math import inf
from typing import NamedTuple

from happysim.content.freeze import Frozen, freeze
from happysim.spec.linearizability.violation import Interval, Violation
from happysim.spec.queue_and_lock import Dequeue, Enqueue, Queue


class _Value(NamedTuple):
    """The times at which one value was enqueued (`begun` to `added`) and dequeued."""

    begun: float
    added: float
    taken: float  # when its dequeue was invoked
    gone: float  # when its dequeue returned
    calls: tuple[int, ...]  # its enqueue, and its dequeue if it has one


def queue_violation(calls: Sequence[Interval], queue: Queue) -> Violation | None:
    """Return a violation among the `calls` on one key of `queue`, or None if none is evident."""
    adds = _enqueues(calls)
    if adds is None or queue.initial:
        return None
    takes: dict[Frozen, int] = {}
    empty: list[int] = []
    for at, (operation, _, returned, result) in enumerate(calls):
        if isinstance(operation, Enqueue) or returned is None:
            continue
        if result is None:
            empty.append(at)
        elif takes.setdefault(freeze(result), at) != at:
            return Violation((takes[freeze(result)], at), "a value was dequeued twice")
    for value, at in takes.items():
        if value not in adds:
            return Violation((at,), "a value was dequeued that was never enqueued")
        if calls[at].end < calls[adds[value]].invoked:
            return Violation((at, adds[value]), "a value was dequeued before it was enqueued")
    # An open dequeue may have taken any value that no completed dequeue returned.
    lost = min((call.invoked for call in calls if _is_open_dequeue(call)), default=inf)
    values = [
        _Value(
            calls[at].invoked,
            calls[at].end,
            calls[takes[value]].invoked if value in takes else lost,
            calls[takes[value]].end if value in takes else inf,
            (at, takes[value]) if value in takes else (at,),
        )
        for value, at in adds.items()
    ]
    return _overtaken(values) or _never_empty(calls, empty, values)


def _enqueues(calls: Sequence[Interval]) -> dict[Frozen, int] | None:
    """Return the call that enqueued each value, or None if a dequeue's result is ambiguous.

    It is ambiguous if a value was enqueued twice, or is None, which also means an empty queue.
    """
    adds: dict[Frozen, int] = {}
    for at, (operation, *_) in enumerate(calls):
        if isinstance(operation, Enqueue):
            if operation.value is None or adds.setdefault(freeze(operation.value), at) != at:
                return None
        elif not isinstance(operation, Dequeue):
            return None  # The search reports the unknown operation.
    return adds


def _is_open_dequeue(call: Interval) -> bool:
    return call.returned is None and isinstance(call.operation, Dequeue)


def _overtaken(values: Iterable[_Value]) -> Violation | None:
    """Return a violation if a value was enqueued after another but dequeued before it, or None."""
    earlier = sorted(values, key=lambda value: value.added)
    last: _Value | None = None
    at = 0
    for value in sorted(values, key=lambda value: value.begun):
        while earlier[at].added < value.begun:
            if last is None or earlier[at].taken > last.taken:
                last = earlier[at]
            at += 1
        if last is not None and value.gone < last.taken:
            return Violation((*last.calls, *value.calls), "a value overtook an earlier one")
    return None


def _longer(one: _Value, other: _Value) -> _Value:
    return other if other.taken > one.taken else one


def _never_empty(
    calls: Sequence[Interval], empty: Iterable[int], values: Iterable[_Value]
) -> Violation | None:
    """Return a violation if a dequeue found the queue empty while it held a value, or None.

    `empty` has the indexes in `calls` of the dequeues that returned nothing.
    """
    there = sorted((each for each in values if each.added < each.taken), key=lambda v: v.added)
    added = [each.added for each in there]
    # For each prefix of `there`: the value that stayed in the queue until latest.
    longest = list(accumulate(there, _longer))
    for at in empty:
        reached, needed = float(calls[at].invoked), list[int]()
        while reached <= calls[at].end:
            known = bisect_left(added, reached)
            if not known or longest[known - 1].taken <= reached:
                break
            reached, needed = longest[known - 1].taken, [*needed, *longest[known - 1].calls]
        else:
            return Violation((*needed, at), "the queue was reported empty while it held a value")
    return None
