"""Observes the user's calls of `hash` on text, whose result differs between real processes.

A check sees only one value, so such a program has no proof. The built-in is replaced only while a
program runs, because the search calls it too.
"""

from __future__ import annotations

import builtins
import sys
from typing import Any

from happysim.model.note import FEWER_ORDERS, sampled
from happysim.model.program_form import SET_ORDERS
from happysim.programs.frames import is_aside, place
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.intercept import here
from happysim.sandbox.ownership import Owner

_BUILTINS = vars(builtins)
_REAL_HASH = hash


def start_observing() -> None:
    """Replace the built-in `hash`, unless a mock or the check for determinism has done so."""
    if _BUILTINS["hash"] is _REAL_HASH:
        _BUILTINS["hash"] = _observed_hash


def stop_observing() -> None:
    """Undo `start_observing`."""
    if _BUILTINS["hash"] is _observed_hash:
        _BUILTINS["hash"] = _REAL_HASH


def _observed_hash(value: Any, /) -> int:
    number = _REAL_HASH(value)
    sandbox = here.sandbox
    if type(sandbox) is not ProgramSandbox:
        return number
    caller = sys._getframe(1)
    if caller.f_code.co_name == "__hash__" or not _has_text(value):
        return number
    config = sandbox.loop.config
    is_of_user = config.ownership.of_frame(caller) is Owner.USER
    if is_of_user and SET_ORDERS in config.left_out and not is_aside():
        text = f"`hash` of a string had one value, but differs between processes ({place(caller)})"
        config.notes.gaps.add(sampled(text, "one hash of strings", detail=FEWER_ORDERS))
    return number


def _has_text(value: Any) -> bool:
    kind = type(value)
    if issubclass(kind, tuple):
        return any(map(_has_text, tuple.__iter__(value)))
    return issubclass(kind, str | bytes)
