"""Finds the reads of a set that call none of its methods.

From Python 3.13 on, a list copies the table of a set directly: in `[*a_set]`, `f(1, *a_set)`,
`a_list += a_set`, `extend` and `sorted`. So `sys.monitoring` stops before those
instructions, and their operands are read. In code that may have such a function under another name,
it stops before each call. Other instructions, and code that has none of these, run at full speed.

A stop takes as long as a short handler. So an instruction is dropped when it reads anything but a
set, until a handler builds or reads one. From then on all are observed.
"""

from __future__ import annotations

import dis
import heapq
import operator
import sys
from collections.abc import Callable
from functools import partial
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
_FUNCTIONS = ("extend", "sorted")
_OPERATORS = ("iadd", "iconcat")
# What a call has on the stack beside its arguments.
_BESIDE_ARGUMENTS = {"CALL": 2, "CALL_KW": 3}
_LITERALS = ("LOAD_CONST", "LOAD_SMALL_INT", "BUILD_LIST", "BUILD_TUPLE", "BUILD_STRING")
# The operators of a dict's `keys` give sets.
_BUILDING_NAMES = frozenset({"set", "frozenset", "keys"})
_BUILD_SET = dis.opmap["BUILD_SET"]
_CHECKED = (Owner.USER, Owner.LIBRARY)
_ADD_IN_PLACE = next(
    bytes([step.opcode, step.arg or 0])
    for step in dis.get_instructions(compile("a += b", "<string>", "exec"))
    if step.opname == "BINARY_OP"
)
_SET_ADDRESSES = id(set), id(frozenset)
# Unique among live objects, like `id`, but it calls no audit hook.
_address = object.__hash__


class _Read(NamedTuple):
    """An instruction with `size` operands, of which the one at `place` may be a set.

    `slot` is the index of that operand in the frame. If it `is_spread`, the operand is instead the
    tuple of arguments of a call with `**`.
    """

    size: int
    place: int
    slot: int
    is_spread: bool = False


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
            self._add(code, sys._getframe(1).f_globals)
        if address in self._builders and not self._observes_all:
            if not is_in_handler():
                return None
            self.observe_all()
        return _MONITORING.DISABLE

    def _add(self, code: CodeType, space: dict[str, Any]) -> None:
        tool = self._tool
        if tool is None or not self._is_observed(code.co_filename):
            return
        if _may_build_set(code):
            self._builders.add(_address(code))
        has_alias = any(name in _OPERATORS or _is_alias(space.get(name)) for name in code.co_names)
        reads = _possible_reads(code, has_alias) if has_alias or _may_read(code) else {}
        if reads or _address(code) in self._builders:
            self._observed[_address(code)] = code, reads
            self._monitor(tool, code)

    def _is_observed(self, file: str) -> bool:
        if file == heapq.__file__:  # `nsmallest` sorts its caller's set.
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
        if read.is_spread:
            return self._on_spread_call(frame, read)
        if class_address_in(frame, read.slot) not in _SET_ADDRESSES:
            return None if self._observes_all else _MONITORING.DISABLE
        if is_in_handler():
            self.observe_all()
        values = operands(frame, read.size)
        if read.size == 1 or _fills_list(values[0]) or _is_alias(values[0]):
            substitute = self._report(values[read.place], frame)
            if substitute is not None:
                replace_operand(frame, read.slot, substitute)
        return None

    def _on_spread_call(self, frame: FrameType, read: _Read) -> Any:
        function, _, arguments, *_ = operands(frame, read.size)
        if not (function is sorted or _is_alias(function)):
            return _MONITORING.DISABLE
        if type(arguments) is tuple and arguments and type(arguments[-1]) in (set, frozenset):
            substitute = self._report(arguments[-1], frame)
            if substitute is not None:
                replace_operand(frame, read.slot, (*arguments[:-1], substitute))
        return None


def is_in_handler() -> bool:
    """Return whether the running code is to iterate over built-in sets in sorted order."""
    sandbox = here.sandbox
    return here.sorts_sets if sandbox is None else sandbox.sorts_sets


def _fills_list(first: Any) -> bool:
    """Return whether an instruction with the operand `first` reads another one into a list."""
    if type(first) is BuiltinFunctionType and first.__name__ == "extend":
        return issubclass(type(first.__self__), list)
    if issubclass(type(first), list):
        return bool(type(first).__iadd__ is list.__iadd__)
    return first is sorted or first is list.extend


def _is_alias(value: Any) -> bool:
    """Return whether `value` is a function in C that may read its last argument into a list."""
    function = value.func if type(value) is partial else value
    if type(function) is not BuiltinFunctionType:
        return function is list.extend
    return function in (operator.iadd, operator.iconcat) or _fills_list(function)


def _may_build_set(code: CodeType) -> bool:
    return not _BUILDING_NAMES.isdisjoint(code.co_names) or _BUILD_SET in code.co_code[::2]


def _may_read(code: CodeType) -> bool:
    """Return False if `code` has no possible reads. Disassembling it takes far longer."""
    names = (*code.co_names, *code.co_varnames, *code.co_cellvars, *code.co_freevars)
    if any(name in names for name in _FUNCTIONS):
        return True
    return dis.opmap["LIST_EXTEND"] in code.co_code[::2] or _ADD_IN_PLACE in code.co_code


def _possible_reads(code: CodeType, has_alias: bool) -> dict[int, _Read]:
    """Return each instruction that may read a set directly, by offset.

    If `code` `has_alias` of such a function, or makes one, any of its calls may.
    """
    steps = list(dis.get_instructions(code))
    # A call begins at the same place in the source as the name of its function.
    loads = (step for step in steps if step.opname.startswith("LOAD_") and type(step.argval) is str)
    starts = {_start_of(step) for step in loads if step.argval in _FUNCTIONS}
    called = {_start_of(step) for step in steps if step.opname in _BESIDE_ARGUMENTS}
    has_alias = has_alias or not called.issuperset(starts)
    reads = {}
    for previous, step in pairwise(steps):
        size = 0
        # After a jump, as in `names or []`, the operand may come from another instruction.
        is_literal = previous.opname in _LITERALS and not step.is_jump_target
        is_spread = has_alias and step.opname == "CALL_FUNCTION_EX"
        if step.opname in _BESIDE_ARGUMENTS:
            if step.argval and (has_alias or _start_of(step) in starts):
                size = step.argval + _BESIDE_ARGUMENTS[step.opname]
        elif is_spread:
            size = 3 if step.arg == 0 else 4  # From Python 3.14 on, it always has keywords.
        elif step.opname == "LIST_EXTEND" and not is_literal:
            size = 1
        elif (step.opname, step.argrepr) == ("BINARY_OP", "+=") and not is_literal:
            size = 2
        if size and (top := slots_in_use(code, step.offset)) is not None:
            # With keywords it is the first argument, which follows the function and its `self`.
            place = 2 if step.opname == "CALL_KW" or is_spread else size - 1
            reads[step.offset] = _Read(size, place, top - size + place, is_spread)
    return reads


def _start_of(step: dis.Instruction) -> object:
    return step.positions and (step.positions.lineno, step.positions.col_offset)
