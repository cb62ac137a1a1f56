"""Finds the reads of a set that call none of its methods.

From Python 3.13 on, a list copies the table of a set directly: in `[*a_set]`, `f(1, *a_set)`,
`a_list += a_set` and `extend`. So `sys.monitoring` stops before those instructions, and their
operands are read. Other instructions, and code that has none of these, run at full speed.

A stop takes as long as a short handler. So an instruction is dropped when it reads anything but a
set, until a handler builds or reads one. From then on all are observed.
"""

from __future__ import annotations

import collections
import dis
import graphlib
import sys
from collections.abc import Callable
from itertools import pairwise
from types import BuiltinFunctionType, CodeType, FrameType
from typing import Any, NamedTuple

from happysim.sandbox.code_observer import monitor_instructions, shim_tool
from happysim.sandbox.intercept import here
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.stacks import (
    class_address_in,
    is_supported,
    operands,
    replace_operand,
    slots_in_use,
)

_MONITORING: Any = getattr(sys, "monitoring", None)
# What a call has on the stack beside its arguments.
_BESIDE_ARGUMENTS = 2
_LITERALS = ("LOAD_CONST", "LOAD_SMALL_INT", "BUILD_LIST", "BUILD_TUPLE", "BUILD_STRING")
# The operators of a dict's `keys` give sets.
_BUILDING_NAMES = frozenset({"set", "frozenset", "keys"})
_BUILD_SET = dis.opmap["BUILD_SET"]
_CHECKED = (Owner.USER, Owner.LIBRARY)
# The files of the standard library that read their caller's collection into a list.
_STANDARD_READERS = collections.__file__, graphlib.__file__
LIST_EXTEND: Any = list.extend
LIST_IADD: Any = list.__iadd__
_ADD_IN_PLACE = next(
    bytes([step.opcode, step.arg or 0])
    for step in dis.get_instructions(compile("a += b", "<string>", "exec"))
    if step.opname == "BINARY_OP"
)
_SET_ADDRESSES = id(set), id(frozenset)
# Unique among live objects, like `id`, but it calls no audit hook.
_address = object.__hash__


class _Read(NamedTuple):
    """An instruction with `size` operands, of which the last may be a set.

    `slot` is the index of that operand in the frame.
    """

    size: int
    slot: int


class DirectReads:
    """Calls `report` with each built-in set that a list is about to read, and the reading frame.

    If that returns a value, the list reads it in place of the set.
    """

    def __init__(self, report: Callable[[Any, FrameType], object | None]) -> None:
        self._report = report
        self._tool: int | None = None
        self._files: frozenset[str] | None = None
        self._observes_all = False
        # By address: the code that is observed, and its reads by offset.
        self._observed: dict[int, tuple[CodeType, dict[int, _Read]]] = {}
        # The addresses of those that may build a set.
        self._builders: set[int] = set()

    def start(self, files: frozenset[str] | None) -> None:
        """Observe `files`, or all for None, until `stop`. Each switch instruments all code."""
        self._files = files
        tool = self._tool = shim_tool() if is_supported() else None
        if tool is None:
            return
        events = _MONITORING.events
        _MONITORING.register_callback(tool, events.PY_START, self._on_start)
        _MONITORING.register_callback(tool, events.INSTRUCTION, self._on_instruction)
        _MONITORING.set_events(tool, _MONITORING.get_events(tool) | events.PY_START)

    def observe_all(self) -> None:
        """Observe each possible read until `stop`, also those that were dropped."""
        tool = self._tool
        if self._observes_all or tool is None:
            return
        self._observes_all = True
        for code, _ in list(self._observed.values()):
            _MONITORING.set_local_events(tool, code, 0)
            self._monitor(tool, code)

    def _monitor(self, tool: int, code: CodeType) -> None:
        monitor_instructions(tool, code)
        if self._tool is None:  # Another thread has called `stop` meanwhile.
            _MONITORING.set_local_events(tool, code, 0)
            self._observed.pop(_address(code), None)

    def stop(self) -> None:
        tool = self._tool
        if tool is None:
            return
        self._tool = None
        _MONITORING.set_events(tool, _MONITORING.get_events(tool) & ~_MONITORING.events.PY_START)
        for code, _ in list(self._observed.values()):
            # This also undoes DISABLE, which could otherwise hide the code from the next check.
            _MONITORING.set_local_events(tool, code, 0)
        self._observed.clear()
        self._builders.clear()
        self._observes_all = False

    def _on_start(self, code: CodeType, offset: int) -> Any:
        address = _address(code)
        if address not in self._observed:
            self._add(code)
        if address in self._builders and not self._observes_all:
            if not is_in_handler():
                return None
            self.observe_all()
        return _MONITORING.DISABLE

    def _add(self, code: CodeType) -> None:
        tool = self._tool
        if tool is None or not self._is_observed(code.co_filename):
            return
        if _may_build_set(code):
            self._builders.add(_address(code))
        reads = _possible_reads(code) if _may_read(code) else {}
        if reads or _address(code) in self._builders:
            self._observed[_address(code)] = code, reads
            self._monitor(tool, code)

    def _is_observed(self, file: str) -> bool:
        if file in _STANDARD_READERS:
            return True
        return owner_of_file(file) in _CHECKED and (self._files is None or file in self._files)

    def _on_instruction(self, code: CodeType, offset: int) -> Any:
        observed = self._observed.get(_address(code))
        if observed is None:
            return None
        read = observed[1].get(offset)
        if read is None:
            return _MONITORING.DISABLE
        if self._observes_all and here.sandbox is None and not here.sorts_sets:
            return None
        frame = sys._getframe(1)
        if class_address_in(frame, read.slot) not in _SET_ADDRESSES:
            return None if self._observes_all else _MONITORING.DISABLE
        if is_in_handler():
            self.observe_all()
        values = operands(frame, read.size)
        if read.size == 1 or _fills_list(values[0]):
            substitute = self._report(values[-1], frame)
            if substitute is not None:
                replace_operand(frame, read.slot, substitute)
        return None


def is_in_handler() -> bool:
    """Return whether the running code is to iterate over built-in sets in sorted order."""
    sandbox = here.sandbox
    return here.sorts_sets if sandbox is None else sandbox.sorts_sets


def _fills_list(first: Any) -> bool:
    """Return whether an instruction with the operand `first` reads another one into a list."""
    if type(first) is BuiltinFunctionType and first.__name__ == "extend":
        return issubclass(type(first.__self__), list)
    return first is LIST_EXTEND or adds_as_list(first)


def adds_as_list(value: Any) -> bool:
    """Return whether `+=` on `value` is that of `list`."""
    return issubclass(type(value), list) and type(value).__iadd__ is list.__iadd__


def _may_build_set(code: CodeType) -> bool:
    return not _BUILDING_NAMES.isdisjoint(code.co_names) or _BUILD_SET in code.co_code[::2]


def _may_read(code: CodeType) -> bool:
    """Return False if `code` has no possible reads. Disassembling it takes far longer."""
    names = (*code.co_names, *code.co_varnames, *code.co_cellvars, *code.co_freevars)
    if "extend" in names:
        return True
    return dis.opmap["LIST_EXTEND"] in code.co_code[::2] or _ADD_IN_PLACE in code.co_code


def _possible_reads(code: CodeType) -> dict[int, _Read]:
    """Return each instruction that may read a set directly, as its last operand, by offset."""
    steps = list(dis.get_instructions(code))
    # A call begins at the same place in the source as the name of its function.
    loads = (step for step in steps if step.opname.startswith("LOAD_") and type(step.argval) is str)
    starts = {_start_of(step) for step in loads if step.argval == "extend"}
    calls = [step for step in steps if step.opname == "CALL" and step.argval]
    if starts.issubset(map(_start_of, calls)):  # Otherwise it may have another name.
        calls = [step for step in calls if _start_of(step) in starts]
    sizes = {step.offset: step.argval + _BESIDE_ARGUMENTS for step in calls}
    for previous, step in pairwise(steps):
        # After a jump, as in `names or []`, the operand may come from another instruction.
        if previous.opname in _LITERALS and not step.is_jump_target:
            continue
        if step.opname == "LIST_EXTEND":
            sizes[step.offset] = 1
        elif (step.opname, step.argrepr) == ("BINARY_OP", "+="):
            sizes[step.offset] = 2
    tops = {offset: slots_in_use(code, offset) for offset in sizes}
    return {at: _Read(sizes[at], top - 1) for at, top in tops.items() if top is not None}


def _start_of(step: dis.Instruction) -> object:
    return step.positions and (step.positions.lineno, step.positions.col_offset)
