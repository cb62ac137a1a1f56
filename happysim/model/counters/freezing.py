"""Says which code may freeze a counter or a time. Equal frozen forms may have different values."""

from __future__ import annotations

import sys
from types import FrameType
from typing import TypeVar

from happysim.content.freeze import freeze, thaw
from happysim.model.counters.forks import Caller, reject, running_forks

_T = TypeVar("_T")
# The modules between a call of `freeze` and the freezer of a counter.
_OF_FREEZE = ("happysim.content.", "happysim.model.counters.")
# These only store or send what they freeze, or have a rule for equal forms.
_MAY_FREEZE = frozenset(
    f"happysim.{name}"
    for name in (
        "model.actions",
        "model.host",
        "model.host_arguments",
        "model.host_hooks",
        "model.message",
        "model.picks",
        "model.waiting.calling",
        "model.waiting.calls",
        "model.waiting.compiler.aliases",
        "model.waiting.compiler.placeholders",
        "model.waiting.consuming",
        "model.waiting.host",
        "model.waiting.nodes",
        "model.waiting.retries.crowds",
        "model.waiting.retries.named_calls",
        "model.waiting.retries.rules",
        "model.waiting.scheduler",
        "step.announcements",
        "step.node_fields",
    )
)
_SORTS_SETS = "happysim.content.stable_set"
# Their sets are of pairs that begin with a unique name, which decides their order.
_MAY_SORT = ("happysim.model.waiting.calling", "happysim.model.waiting.calls")


def unhashed_copy(value: _T) -> _T:
    """Return `value`, or on counters a copy, so that happysim and the user hash different objects.

    From Python 3.14 on a tuple caches its hash, and would hide the next use of a counter in it.
    """
    if running_forks() is None:
        return value
    copy: _T = thaw(freeze(value))
    return copy


def note_frozen(is_one_value: bool) -> None:
    """Note that an unknown value is being frozen. Code may compare the result, or show it."""
    forks = running_forks()
    if forks is None:
        return
    forks.on_text()
    if forks.caller is Caller.HANDLER:
        check_freezing_code()
    elif not is_one_value and forks.caller is Caller.PAST:
        reject("keeps a counter or a time")
    elif not is_one_value:
        forks.note_text()


def check_freezing_code() -> None:
    """Reject the running handler, unless it freezes a counter only to store or to send it."""
    frame: FrameType | None = sys._getframe(1)
    is_sorting = False
    while frame is not None and _module_of(frame).startswith(_OF_FREEZE):
        is_sorting |= _module_of(frame) == _SORTS_SETS
        frame = frame.f_back
    module = "" if frame is None else _module_of(frame)
    if is_sorting and module not in _MAY_SORT:
        reject("has a counter or a time in a set")
    if not is_sorting and module not in _MAY_FREEZE:
        reject("compares copies of a counter or a time")


def _module_of(frame: FrameType) -> str:
    name: str = frame.f_globals.get("__name__", "")
    return name
