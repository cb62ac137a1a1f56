"""What is wrong in the history of a queue, without trying orders.

**Source**: Henzinger, Sezgin and Vafeiadis, "Aspect-oriented linearizability proofs", 2013, which
reduce the question to four properties. Here each has the calls that break it: a value that nobody
had added, or that was taken twice; one that overtook another; and a queue that was found empty and
cannot have been. They are wrong whatever else happened. Where no value was added twice and every
call has returned, nothing else can be wrong.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from itertools import accumulate
from math import inf
from typing import NamedTuple

from happysim.content.freeze import Frozen, freeze
from happysim.histories.calls.operations import TimedCall
from happysim.spec.queue_and_lock import Dequeue, Enqueue


class _Value(NamedTuple):
    """When a value was added, from `added` on surely, and until when it was surely there."""

    begun: float
    added: float
    taken: float  # the invocation of the call that took it
    gone: float  # and its return
    calls: tuple[int, ...]  # that which added it, and that which took it


def wrong_in_queue(calls: Sequence[TimedCall]) -> tuple[int, ...] | None:
    """Calls on one queue that have no order, the last of them at the end; None where none is seen.

    None too where a value was added twice: then nobody knows which of them was taken.
    """
    adds: dict[Frozen, int] = {}
    takes: dict[Frozen, int] = {}
    empty: list[int] = []
    for at, (_, operation, _, returned, result) in enumerate(calls):
        if isinstance(operation, Enqueue):
            if adds.setdefault(freeze(operation.value), at) != at:
                return None
        elif returned is not None and result is None:
            empty.append(at)
        elif returned is not None and takes.setdefault(freeze(result), at) != at:
            return takes[freeze(result)], at
    for value, at in takes.items():
        if value not in adds:
            return (at,)
        if calls[at].end < calls[adds[value]].invoked:
            return at, adds[value]
    # A call that took a value and has not returned may have taken any that nobody else took.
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


def _is_open_dequeue(call: TimedCall) -> bool:
    return call.returned is None and isinstance(call.operation, Dequeue)


def _overtaken(values: Iterable[_Value]) -> tuple[int, ...] | None:
    """A value that was added after another, and taken before it."""
    earlier = sorted(values, key=lambda value: value.added)
    last: _Value | None = None
    at = 0
    for value in sorted(values, key=lambda value: value.begun):
        while earlier[at].added < value.begun:
            if last is None or earlier[at].taken > last.taken:
                last = earlier[at]
            at += 1
        if last is not None and value.gone < last.taken:
            return (*last.calls, *value.calls)
    return None


def _longer(one: _Value, other: _Value) -> _Value:
    return other if other.taken > one.taken else one


def _never_empty(
    calls: Sequence[TimedCall], empty: Iterable[int], values: Iterable[_Value]
) -> tuple[int, ...] | None:
    """A call that found the queue empty, while there was always some value in it."""
    there = sorted((each for each in values if each.added < each.taken), key=lambda v: v.added)
    added = [each.added for each in there]
    # Of the values added by then, the one that was there longest.
    longest = list(accumulate(there, _longer))
    for at in empty:
        reached, needed = float(calls[at].invoked), list[int]()
        while reached <= calls[at].end:
            known = bisect_left(added, reached)
            if not known or longest[known - 1].taken <= reached:
                break
            reached, needed = longest[known - 1].taken, [*needed, *longest[known - 1].calls]
        else:
            return (*needed, at)
    return None
