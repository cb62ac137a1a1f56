"""The names by which fairness rules, a `Timing` and `margin` refer to the timers of a node.

`waiting/wait_names.py` has those of waits. `WAKE` has none, because it is not a timeout.
"""

from __future__ import annotations

from typing import Any

from happysim.model.timer import WAKE


def timer_names_in(kind: Any, is_brief: bool = False) -> set[str]:
    """Return the names of the timers that a node of the class `kind` may set.

    If the list `is_brief`, it names waits only by their methods.
    """
    declared = set(kind.happysim_handlers.timers)
    if kind.happysim_routines is None:
        return declared
    from happysim.model.waiting import wait_names  # noqa: PLC0415 - few models need it

    waits = wait_names.timed_waits_in(kind)
    names = (declared - {WAKE}) | {method for _, method in waits}
    if is_brief:
        return names.difference(wait_names.TIMERS)
    return names | {wait_names.qualified(timer, method) for timer, method in waits}
