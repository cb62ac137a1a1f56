"""Reports each Python function that begins while a handler runs.

From Python 3.12 on, that takes `sys.monitoring`. On 3.11 it takes a trace function without line
events, or a profile function if a debugger or a coverage tool is tracing already.
"""

from __future__ import annotations

import atexit
import sys
import threading
from collections.abc import Callable
from functools import cache, partial
from types import CodeType, FrameType
from typing import Any, TypeVar

from happysim.sandbox.cpython import profiling
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.patching import PATCHES

_T = TypeVar("_T")
_MONITORING: Any = getattr(sys, "monitoring", None)
# Whether happysim's own functions are slow too while they are observed.
TRACES_ALL_CODE = _MONITORING is None
# Python reserves the lower ids for debuggers, coverage tools and profilers. Hypothesis warns if 3
# is taken, so that comes after 5, which is set aside for an optimizer that CPython does not need.
_TOOL_IDS = (4, 5, 3)
# Unique among live objects, like `id`, but it calls no audit hook.
_address = object.__hash__
_NOT_REPORTED = (Owner.ENGINE, Owner.PROTOCOL, Owner.PYTHON)


class _Here(threading.local):
    observer: CodeObserver | None = None


_HERE = _Here()


class CodeObserver:
    """Calls `report` with the frame of each function of the user or a library, before it runs.

    Once `report` has returned True, it gets no further frame of that code. `after_run` is called
    after each `run` that has returned. Unless it `is_needed_throughout`, a simulation may stop
    using it after the first calls.
    """

    def __init__(
        self, report: Callable[[FrameType], bool], after_run: Callable[[], None] = lambda: None
    ) -> None:
        self.is_needed_throughout = False
        self._report = report
        self._after_run = after_run
        # By address, with the code, so that the address is not reused.
        self._reported: dict[int, CodeType] = {}
        self._skipped_modules: set[object] = set()
        self._trace = self._on_call

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle as None, because another process observes its own code."""
        return type(None), ()

    def beside(self, report: Callable[[FrameType], bool]) -> CodeObserver:
        """Return an observer that does what this one does, and also calls `report`."""
        return CodeObserver(lambda frame: self._report(frame) & report(frame), self._after_run)

    def run(self, function: Callable[..., _T], *args: Any) -> _T:
        """Return `function(*args)`, and report the functions that begin meanwhile."""
        result = self._observed(function, args)
        self._after_run()
        return result

    def _observed(self, function: Callable[..., _T], args: tuple[Any, ...]) -> _T:
        if _MONITORING is not None and _start_monitoring():
            outer = _HERE.observer
            _HERE.observer = self
            try:
                return function(*args)
            finally:
                _HERE.observer = outer
        if sys.gettrace() is not None:
            with profiling(partial(self._on_profile_event, sys.getprofile())):
                return function(*args)
        try:
            sys.settrace(self._trace)
            return function(*args)
        finally:
            if sys.gettrace() is self._trace:  # A breakpoint installs that of its debugger.
                sys.settrace(None)

    def _on_profile_event(self, outer: Any, frame: FrameType, event: str, argument: Any) -> None:
        if event == "call":
            self._on_call(frame, event, argument)
        if callable(outer):
            outer(frame, event, argument)

    def _on_call(self, frame: FrameType, event: str, argument: Any) -> None:
        # The module comes first, because `f_code` calls the audit hooks.
        module = frame.f_globals.get("__name__")
        if module in self._skipped_modules:
            return
        code = frame.f_code
        if _address(code) in self._reported:
            return
        if owner_of_file(code.co_filename) not in _NOT_REPORTED:
            if self._report(frame):
                self._reported[_address(code)] = code
        elif frame.f_globals.get("__file__") == code.co_filename:
            self._skipped_modules.add(module)
        else:
            self._reported[_address(code)] = code


def _claim_tool(name: str) -> int | None:
    """Claim an id of `sys.monitoring` for `name`. Return None if other tools have all of them."""
    for tool in _TOOL_IDS:
        if _MONITORING.get_tool(tool) is None:
            _MONITORING.use_tool_id(tool, name)
            # Finalizers still run after Python has cleared the globals of our callbacks.
            sandboxed(None, atexit.register, _MONITORING.set_events, tool, 0)
            return tool
    return None


@cache
def monitoring_tool() -> int | None:
    """Return the id of `sys.monitoring` for handlers and threads, or None if none was free."""
    tool = _claim_tool("happysim handlers")
    if tool is not None:
        _MONITORING.register_callback(tool, _MONITORING.events.PY_START, _on_start)
        _MONITORING.register_callback(tool, _MONITORING.events.PY_RESUME, _on_start)
        _MONITORING.register_callback(tool, _MONITORING.events.PY_THROW, _on_throw)
    return tool


@cache
def shim_tool() -> int | None:
    """Return the id of `sys.monitoring` for shims and sets, or None if none was free."""
    return None if _MONITORING is None else _claim_tool("happysim shims")


def monitor_instructions(tool: int, code: CodeType) -> None:
    """Turn on the event `INSTRUCTION` in `code` for `tool`, which has `PY_START` for all code.

    CPython forgets such events when two tools first share any event in that code. So another tool
    shares one right now.
    """
    events = _MONITORING.events
    other = monitoring_tool()
    if other is None:  # Other tools have all ids.
        _MONITORING.set_local_events(tool, code, events.INSTRUCTION)
        return
    before = _MONITORING.get_local_events(other, code)
    _MONITORING.set_local_events(other, code, before | events.PY_START)
    _MONITORING.set_local_events(tool, code, events.INSTRUCTION)
    _MONITORING.set_local_events(other, code, before)


def _start_monitoring() -> bool:
    """Turn the events on until the check ends, because each switch instruments all code again."""
    tool = monitoring_tool()
    if tool is None:
        return False
    if not _MONITORING.get_events(tool):
        events = _MONITORING.events
        _MONITORING.set_events(tool, events.PY_START | events.PY_RESUME | events.PY_THROW)
        PATCHES.at_end.append(partial(_MONITORING.set_events, tool, 0))
    return True


def _on_start(code: CodeType, offset: int) -> Any:
    observer = _HERE.observer
    if observer is not None and _address(code) in observer._reported:  # Nearly all calls end here.
        return None
    if owner_of_file(code.co_filename) in _NOT_REPORTED:
        return _MONITORING.DISABLE
    if observer is not None:
        observer._on_call(sys._getframe(1), "call", None)
    return None


def _on_throw(code: CodeType, offset: int, error: BaseException) -> None:
    """Like `_on_start`, for a task that an exception resumes. This event cannot be disabled."""
    if _HERE.observer is not None:
        _HERE.observer._on_call(sys._getframe(1), "call", None)
