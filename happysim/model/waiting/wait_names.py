"""The names of the timer of a sleep, a timeout or a resend. From most to least specific, they are:

- for each method that waits there, also through a `gather`, innermost first: the timer with that
  method, as in `sleep-in 'renew'`, and then the method alone, unless a timer is declared so;
- the timer alone, such as `sleep-in`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from happysim.model.timer import SCRIPT_TIMERS
from happysim.model.waiting.interruptions import names_behind
from happysim.model.waiting.tasks import CALL_TIMEOUT, RESEND, SLEEP, UNTIL_TIMEOUT
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import instructions

# For each timer: the method or the keyword of the host that sets it.
TIMERS = {SLEEP: "sleep", UNTIL_TIMEOUT: "timeout", CALL_TIMEOUT: "timeout", RESEND: "resend"}


def qualified(timer: str, method: str) -> str:
    """Return the name for the waits of `method` that set `timer`."""
    return f"{timer} {method!r}"


def aliases_for(
    timer: str, methods: Sequence[str], receivers: Mapping[str, Any]
) -> tuple[str, ...]:
    """Return the `DataTimer.aliases` of `timer` for a wait in `methods`, outermost first.

    `receivers` has the handlers of each process, which are None for a script.
    """
    if timer not in TIMERS:  # A client's pause before an operation is not the user's wait.
        return ()
    aliases = []
    for method in dict.fromkeys(reversed(methods)):
        aliases.append(qualified(timer, method))
        for handlers in receivers.values():
            if method in (SCRIPT_TIMERS if handlers is None else handlers.timers):
                break
        else:
            aliases.append(method)
    return tuple(aliases)


@cache_by_node_class
def timed_waits_in(kind: Any) -> list[tuple[str, str]]:
    """Return each timer that a wait of the node class `kind` may set, with each of its methods."""
    waits = []
    for method in kind.happysim_routines.functions:
        if all(step.opname != "GET_AWAITABLE" for step in instructions(method.__code__)):
            continue  # The methods that it starts wait under their own names.
        names = names_behind(method, kind)
        waits += [(timer, method.__name__) for timer in TIMERS if TIMERS[timer] in names]
    return waits
