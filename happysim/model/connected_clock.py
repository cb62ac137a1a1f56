"""Decides whether the clock of a connected object has to move after a call that read it.

An object may order events by their timestamps, so later calls must not get a reading that it has
kept. But a clock that moves at every call makes every state a new one. So the call is repeated on a
copy, a moment later. If that has the same outcome, the reading has left no trace, and the run is
also one of a clock that moves.
"""

from __future__ import annotations

from typing import Any

from happysim.content.snapshots.snapshot import Snapshot
from happysim.model.connected_calls import Effects

# The least that both `datetime` and the float of `time.time()` can show.
MOMENT_NS = 1000


def has_kept_reading(held: Any, effects: Effects) -> bool:
    """Return whether the last call on the object `held`, which had `effects`, used the exact time.

    It is True as well if the call cannot be repeated.
    """
    call = held.calls[-1]
    if call.given is None or held.snapshot.uncopied:
        return True
    later = call.outside._replace(now_ns=call.outside.now_ns + MOMENT_NS)
    try:
        repeated = call._replace(outside=later).repeat(held.snapshot.copy())
        return _outcome(repeated) != _outcome(effects)
    except Exception:
        return True


def _outcome(effects: Effects) -> tuple[Any, ...]:
    after = Snapshot.of((effects.made, effects.result), is_own=True)
    return after, effects.events, effects.saved, effects.timers
