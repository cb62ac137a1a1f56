"""Refute the history of a lock without searching for an order.

Between two successful acquires there must be a release, and between two successful releases an
acquire. If no such call was open at any time from the first to the second, there was none. Other
violations are left to the search.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from itertools import accumulate, pairwise

from happysim.spec.linearizability.violation import Interval, Violation
from happysim.spec.queue_and_lock import Acquire, Lock, Release


def lock_violation(calls: Sequence[Interval], lock: Lock) -> Violation | None:
    """Return a violation among the `calls` on one key of `lock`, or None if none is evident."""
    if not all(isinstance(call.operation, Acquire | Release) for call in calls):
        return None  # The search reports the unknown operation.
    takes, frees = (_possibly_successful(calls, kind) for kind in (Acquire, Release))
    for same, other, reason in (
        (takes, frees, "the lock was acquired twice without a release in between"),
        (frees, takes, "the lock was released twice without an acquire in between"),
    ):
        begun = [calls[at].invoked for at in other]
        # The latest return of those that had begun by then.
        ended = list(accumulate((calls[at].end for at in other), max))
        done = [at for at in same if calls[at].returned is not None]
        for first, second in pairwise(done):
            last = max(calls[first].end, calls[second].end)
            before = bisect_left(begun, last + 1)
            if not before or ended[before - 1] < calls[first].invoked:
                return Violation((first, second), reason)
    return None


def _possibly_successful(calls: Sequence[Interval], kind: type) -> list[int]:
    """Return the calls of class `kind` that may have succeeded, in order of invocation."""
    found = [
        at
        for at, call in enumerate(calls)
        if isinstance(call.operation, kind) and (call.returned is None or call.result is True)
    ]
    return sorted(found, key=lambda at: calls[at].invoked)
