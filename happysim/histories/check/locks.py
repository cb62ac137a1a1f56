"""What is wrong in the history of a lock, without trying orders: two clients had it at once.

Between two calls that took it one must have freed it, and between two that freed it one must have
taken it. Where no such call was open at any time from the first to the second, there was none.
Other mistakes are left to a search.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from itertools import accumulate, pairwise

from happysim.histories.calls.operations import TimedCall
from happysim.spec.queue_and_lock import Acquire, Release


def wrong_in_lock(calls: Sequence[TimedCall]) -> tuple[int, ...] | None:
    """Two calls on one lock that cannot both have done what they said; None where none are seen."""
    takes, frees = (_that_did(calls, kind) for kind in (Acquire, Release))
    for same, other in ((takes, frees), (frees, takes)):
        begun = [calls[at].invoked for at in other]
        # The latest return of those that had begun by then.
        ended = list(accumulate((calls[at].end for at in other), max))
        done = [at for at in same if calls[at].returned is not None]
        for first, second in pairwise(done):
            last = max(calls[first].end, calls[second].end)
            before = bisect_left(begun, last + 1)
            if not before or ended[before - 1] < calls[first].invoked:
                return first, second
    return None


def _that_did(calls: Sequence[TimedCall], kind: type) -> list[int]:
    """The calls of a kind that may have done what they were to do, in order of invocation."""
    found = [
        at
        for at, call in enumerate(calls)
        if isinstance(call.operation, kind) and (call.returned is None or call.result is True)
    ]
    return sorted(found, key=lambda at: calls[at].invoked)
