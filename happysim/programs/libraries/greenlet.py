"""greenlet, on which SQLAlchemy's asyncio extension runs its blocking code."""

from __future__ import annotations

from typing import Any

from happysim.programs.heap.fingerprint import Opaque
from happysim.programs.library import Library
from happysim.sandbox.cpython import attributes_of
from happysim.sandbox.stacks import Unreadable, stack_state


def _of_greenlet(greenlet: Any) -> Any:
    """Return the paused stack of `greenlet`. A main greenlet's is hashed with its thread."""
    if greenlet.parent is None:
        return None
    frames, frame = [], greenlet.gr_frame
    while frame is not None:
        frames.append(frame)
        frame = frame.f_back
    try:
        values, hidden = stack_state(frames)
    except Unreadable as error:
        raise Opaque(str(error)) from None
    if hidden:
        raise Opaque(f"a greenlet that paused inside a builtin ({hidden})")
    is_new = not greenlet and not greenlet.dead
    return values, is_new and greenlet.run, attributes_of(greenlet), greenlet.parent


DECLARED = [
    Library("greenlet", is_framework=True, fingerprint_rules={"greenlet.greenlet": _of_greenlet})
]
