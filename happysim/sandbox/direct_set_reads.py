"""Finds the reads of a set that call none of its methods.

From Python 3.13 on, a list copies the table of a set directly: in `[*a_set]`, `f(1, *a_set)`,
`a_list += a_set`, `extend` and `sorted`. So `sys.monitoring` stops before those instructions, and
their operands are read. Other instructions, and code that has none of these, run at full speed.
"""

from __future__ import annotations

import dis
import sys
from collections.abc import Callable
from functools import partial
from types import BuiltinFunctionType, CodeType, FrameType
from typing import Any

from happysim.sandbox.code_observer import shim_tool
from happysim.sandbox.intercept import here
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.patching import PATCHES
from happysim.sandbox.stacks import is_supported, operands

_MONITORING: Any = getattr(sys, "monitoring", None)
_FUNCTIONS = ("extend", "sorted")
# What a call has on the stack beside its arguments.
_BESIDE_ARGUMENTS = {"CALL": 2, "CALL_KW": 3}
_LITERALS = ("LOAD_CONST", "LOAD_SMALL_INT", "BUILD_LIST")
_ADD_IN_PLACE = next(
    bytes([step.opcode, step.arg or 0])
    for step in dis.get_instructions("a += b")
    if step.opname == "BINARY_OP"
)
# Unique among live objects, like `id`, but it calls no audit hook.
_address = object.__hash__


class DirectReads:
    """Calls `report` with each value that a list is about to read, and the frame that reads it."""

    def __init__(self, report: Callable[[Any, FrameType], None]) -> None:
        self._report = report
        self._is_on = False
        # By address: the code that is observed, and the number of operands at each of its offsets.
        self._observed: dict[int, tuple[CodeType, dict[int, int]]] = {}

    def start(self) -> None:
        """Observe until the check ends, because each switch instruments all code again."""
        if self._is_on:
            return
        self._is_on = True
        tool = shim_tool()
        if tool is None or not is_supported():
            return
        events = _MONITORING.events
        _MONITORING.register_callback(tool, events.PY_START, partial(self._on_start, tool))
        _MONITORING.register_callback(tool, events.INSTRUCTION, self._on_instruction)
        _MONITORING.set_events(tool, _MONITORING.get_events(tool) | events.PY_START)
        PATCHES.at_end.append(partial(self._stop, tool))

    def _stop(self, tool: int) -> None:
        _MONITORING.set_events(tool, _MONITORING.get_events(tool) & ~_MONITORING.events.PY_START)
        for code, _ in self._observed.values():
            _MONITORING.set_local_events(tool, code, 0)
        self._observed.clear()
        self._is_on = False

    def _on_start(self, tool: int, code: CodeType, offset: int) -> Any:
        if _address(code) in self._observed:
            return None  # DISABLE could outlast this check, and hide the code from the next.
        is_checked = owner_of_file(code.co_filename) in (Owner.USER, Owner.LIBRARY)
        if not (is_checked and _may_read(code) and (reads := _possible_reads(code))):
            return _MONITORING.DISABLE
        self._observed[_address(code)] = code, reads
        _MONITORING.set_local_events(tool, code, _MONITORING.events.INSTRUCTION)
        return None

    def _on_instruction(self, code: CodeType, offset: int) -> Any:
        observed = self._observed.get(_address(code))
        if observed is None or offset not in observed[1]:
            return _MONITORING.DISABLE
        if here.sandbox is not None:
            frame = sys._getframe(1)
            values = operands(frame, observed[1][offset])
            if len(values) == 1 or _fills_list(values[0]):
                for value in values:
                    self._report(value, frame)
        return None


def _fills_list(first: Any) -> bool:
    """Return whether an instruction with the operand `first` reads another one into a list."""
    if type(first) is BuiltinFunctionType and first.__name__ == "extend":
        first = first.__self__
    return first is sorted or first is list.extend or issubclass(type(first), list)


def _may_read(code: CodeType) -> bool:
    """Return False if `code` has no possible reads. Disassembling it takes far longer."""
    names = (*code.co_names, *code.co_varnames, *code.co_cellvars, *code.co_freevars)
    if any(name in names for name in _FUNCTIONS):
        return True
    return dis.opmap["LIST_EXTEND"] in code.co_code[::2] or _ADD_IN_PLACE in code.co_code


def _possible_reads(code: CodeType) -> dict[int, int]:
    """Return the number of operands of each instruction that may read a set directly, by offset."""
    reads = {}
    # A call begins at the same place in the source as the name of its function.
    starts = set()
    previous = ""
    for step in dis.get_instructions(code):
        start = step.positions and (step.positions.lineno, step.positions.col_offset)
        if step.opname.startswith("LOAD_") and type(step.argval) is str:
            if step.argval in _FUNCTIONS:
                starts.add(start)
        elif step.opname in _BESIDE_ARGUMENTS and start in starts:
            reads[step.offset] = step.argval + _BESIDE_ARGUMENTS[step.opname]
        elif step.opname == "LIST_EXTEND" and previous not in _LITERALS:
            reads[step.offset] = 1
        elif (step.opname, step.argrepr) == ("BINARY_OP", "+=") and previous not in _LITERALS:
            reads[step.offset] = 2
        previous = step.opname
    return reads
