"""Calls a function before chosen instructions of the user or a library, during short blocks.

From Python 3.12 on, each `sys.settrace` instruments all code again. So `sys.monitoring` stays on
until the check ends, and a trace function serves only if that has no free id.
"""

from __future__ import annotations

import atexit
import sys
import threading
from collections.abc import Callable, Container, Iterator
from contextlib import contextmanager
from types import CodeType, FrameType
from typing import Any

from happysim.sandbox.code_observer import monitor_instructions
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.patching import PATCHES

_MONITORING: Any = getattr(sys, "monitoring", None)
# Hypothesis uses this id between checks, so it is given back after each.
_TOOL = 3
_WATCHED = (Owner.USER, Owner.LIBRARY, Owner.GENERATED)
# Unique among live objects, like `id`, but it calls no audit hook.
_address = object.__hash__


class _Block(threading.local):
    report: Callable[[FrameType], None] | None = None


class InstructionWatch:
    """Watches the instructions of each code object whose offsets `offsets_in` returns."""

    def __init__(self, offsets_in: Callable[[CodeType], Container[int]]) -> None:
        self._offsets_in = offsets_in
        self._block = _Block()
        self._has_tool = False
        # By address: the code that is monitored, and its offsets.
        self._monitored: dict[int, tuple[CodeType, Container[int]]] = {}

    @contextmanager
    def reporting(self, report: Callable[[FrameType], None]) -> Iterator[None]:
        """Call `report` with the frame of this thread, before each such instruction."""
        outer_report = self._block.report
        outer_trace = sys.gettrace()
        is_traced = not self._claim_tool()
        if is_traced:
            # Python 3.12 has "opcode" events only if a frame has asked for them before.
            sys._getframe().f_trace_opcodes = True
            sys.settrace(self._trace_call)
        self._block.report = report
        try:
            yield
        finally:
            self._block.report = outer_report
            if is_traced:
                sys.settrace(outer_trace)

    def _claim_tool(self) -> bool:
        if not self._has_tool and _MONITORING is not None and _MONITORING.get_tool(_TOOL) is None:
            self._has_tool = True
            events = _MONITORING.events
            _MONITORING.use_tool_id(_TOOL, "happysim instructions")
            _MONITORING.register_callback(_TOOL, events.PY_START, self._on_start)
            _MONITORING.register_callback(_TOOL, events.INSTRUCTION, self._on_instruction)
            _MONITORING.set_events(_TOOL, events.PY_START)
            PATCHES.at_end.append(self._free_tool)
            atexit.register(self._free_tool)
        return self._has_tool

    def _free_tool(self) -> None:
        if not self._has_tool:
            return
        atexit.unregister(self._free_tool)
        _MONITORING.set_events(_TOOL, 0)
        for code, _ in self._monitored.values():
            _MONITORING.set_local_events(_TOOL, code, 0)
        self._monitored.clear()
        _MONITORING.free_tool_id(_TOOL)
        self._has_tool = False

    def _on_start(self, code: CodeType, offset: int) -> Any:
        if _address(code) in self._monitored:
            return None  # DISABLE could outlast this check, and hide the code from the next.
        if owner_of_file(code.co_filename) not in _WATCHED:
            return _MONITORING.DISABLE
        if self._block.report is not None:
            self._monitored[_address(code)] = code, self._offsets_in(code)
            monitor_instructions(_TOOL, code)
        return None

    def _on_instruction(self, code: CodeType, offset: int) -> Any:
        if offset not in self._monitored[_address(code)][1]:
            return _MONITORING.DISABLE
        if self._block.report is not None:
            self._block.report(sys._getframe(1))
        return None

    def _trace_call(self, frame: FrameType, event: str, argument: object) -> Any:
        if owner_of_file(frame.f_code.co_filename) not in _WATCHED:
            return None
        offsets = self._offsets_in(frame.f_code)

        def trace(frame: FrameType, event: str, argument: object) -> None:
            if event == "opcode" and frame.f_lasti in offsets and self._block.report is not None:
                self._block.report(frame)

        frame.f_trace = trace
        frame.f_trace_lines = False
        frame.f_trace_opcodes = True
        return trace
