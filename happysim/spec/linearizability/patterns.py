"""Refute the history of a queue or a lock by known patterns, without searching for an order."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from happysim.spec.linearizability.locks import lock_violation
from happysim.spec.linearizability.queues import queue_violation
from happysim.spec.linearizability.violation import Interval, Violation
from happysim.spec.objects import SequentialObject
from happysim.spec.queue_and_lock import Lock, Queue
from happysim.worlds.client_history.events import Events

# By exact class, because a subclass may change what the operations do.
_CHECKS: dict[type, Callable[[Sequence[Interval], Any], Violation | None]] = {
    Queue: queue_violation,
    Lock: lock_violation,
}


def violation_in(events: Events, object: SequentialObject, rows: Sequence[int]) -> Violation | None:
    """Return a violation among `rows`, which are all calls on one key of `object`, or None.

    The calls of the result are rows of `events`. None does not mean that there is an order.
    """
    check = _CHECKS.get(type(object))
    if check is None:
        return None
    columns = events.operations, events.invoked, events.returned, events.results
    calls = [Interval._make(column[row] for column in columns) for row in rows]
    found = check(calls, object)
    return found and found._replace(calls=tuple(rows[at] for at in found.calls))
