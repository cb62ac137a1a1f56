"""Finds the reads of a set that call none of its methods.

From Python 3.13 on, a list copies the table of a set directly: in `[*a_set]`, `f(1, *a_set)`,
`a_list += a_set`, `extend`, `list` and `sorted`. So `sys.monitoring` stops before those
instructions, and their operands are read. Other instructions, and code that has none of these, run
at full speed.
"""

from __future__ import annotations

import dis
import sys
from collections.abc import Callable, Iterator
from functools import cache, partial
from types import BuiltinFunctionType, CodeType, FrameType
from typing import Any, NamedTuple

from happysim.sandbox.code_observer import monitor_instructions, shim_tool
from happysim.sandbox.cpython import overwrite_class
from happysim.sandbox.intercept import here
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.stacks import class_address_in, is_supported, operands, slots_in_use

_MONITORING: Any = getattr(sys, "monitoring", None)
_FUNCTIONS = ("extend", "list", "sorted")
# What a call has on the stack beside its arguments.
_BESIDE_ARGUMENTS = {"CALL": 2, "CALL_KW": 3}
_LITERALS = ("LOAD_CONST", "LOAD_SMALL_INT", "BUILD_LIST", "BUILD_TUPLE", "BUILD_STRING")
_SET_ADDRESSES = id(set), id(frozenset)
# Unique among live objects, like `id`, but it calls no audit hook.
_address = object.__hash__
# By address: the sets whose next read is redirected, each with the function that takes it.
_REDIRECTED: dict[int, tuple[Any, Callable[[Any], Iterator[Any]]]] = {}


class _Read(NamedTuple):
    """An instruction with `size` operands, of which the one at `place` may be a set.

    `slot` is the index of that operand in the frame.
    """

    size: int
    place: int
    slot: int


class DirectReads:
    """Calls `report` with each built-in set that a list is about to read, and the reading frame."""

    def __init__(self, report: Callable[[Any, FrameType], None]) -> None:
        self._report = report
        self._tool: int | None = None
        # By address: the code that is observed, and its reads by offset.
        self._observed: dict[int, tuple[CodeType, dict[int, _Read]]] = {}

    def start(self) -> None:
        """Observe until `stop`. Each such switch instruments all code again."""
        tool = self._tool = shim_tool() if is_supported() else None
        if tool is None:
            return
        events = _MONITORING.events
        _MONITORING.register_callback(tool, events.PY_START, self._on_start)
        _MONITORING.register_callback(tool, events.INSTRUCTION, self._on_instruction)
        _MONITORING.set_events(tool, _MONITORING.get_events(tool) | events.PY_START)

    def stop(self) -> None:
        tool = self._tool
        if tool is None:
            return
        _MONITORING.set_events(tool, _MONITORING.get_events(tool) & ~_MONITORING.events.PY_START)
        for code, _ in list(self._observed.values()):
            _MONITORING.set_local_events(tool, code, 0)
        self._observed.clear()
        for elements, _ in list(_REDIRECTED.values()):  # Their instruction has failed.
            _restore(elements)

    def _on_start(self, code: CodeType, offset: int) -> Any:
        if _address(code) in self._observed:
            return None  # DISABLE could outlast this check, and hide the code from the next.
        is_checked = owner_of_file(code.co_filename) in (Owner.USER, Owner.LIBRARY)
        if not (is_checked and _may_read(code) and (reads := _possible_reads(code))):
            return _MONITORING.DISABLE
        self._observed[_address(code)] = code, reads
        assert self._tool is not None
        monitor_instructions(self._tool, code)
        return None

    def _on_instruction(self, code: CodeType, offset: int) -> Any:
        observed = self._observed.get(_address(code))
        if observed is None:
            return None
        read = observed[1].get(offset)
        if read is None:
            return _MONITORING.DISABLE
        sandbox = here.sandbox
        if not (here.sorts_sets if sandbox is None else sandbox.intercepts_sets):
            return None
        frame = sys._getframe(1)
        if class_address_in(frame, read.slot) in _SET_ADDRESSES:
            values = operands(frame, read.size)
            if read.size == 1 or _fills_list(values[0]):
                self._report(values[read.place], frame)
        return None


def redirect_next_read(elements: Any, iterate: Callable[[Any], Iterator[Any]]) -> None:
    """Let the list that is about to read the built-in set `elements` use `iterate(elements)`.

    Only a set of the exact class is read directly, so it belongs to a subclass until then.
    """
    _REDIRECTED[_address(elements)] = elements, iterate
    overwrite_class(elements, _subclass_of(type(elements)))


class _Redirected:
    """The `__iter__` of a redirected set. It leaves no frame between the reader and `iterate`."""

    def __get__(self, elements: Any, kind: type | None = None) -> Any:
        return self if elements is None else partial(_restore(elements), elements)


@cache
def _subclass_of(base: type) -> type:
    return type(base.__name__, (base,), {"__slots__": (), "__iter__": _Redirected()})


def _restore(elements: Any) -> Callable[[Any], Iterator[Any]]:
    """Give `elements` its class back, and return the function that takes its read."""
    overwrite_class(elements, set if isinstance(elements, set) else frozenset)
    return _REDIRECTED.pop(_address(elements))[1]


def _fills_list(first: Any) -> bool:
    """Return whether an instruction with the operand `first` reads another one into a list."""
    if type(first) is BuiltinFunctionType and first.__name__ == "extend":
        return issubclass(type(first.__self__), list)
    if issubclass(type(first), list):
        return bool(type(first).__iadd__ is list.__iadd__)
    return first is sorted or first is list or first is list.extend


def _possible_reads(code: CodeType) -> dict[int, _Read]:
    """Return each instruction that may read a set directly, by offset."""
    reads = {}
    # A call begins at the same place in the source as the name of its function.
    starts = set()
    previous = ""
    for step in dis.get_instructions(code):
        start = step.positions and (step.positions.lineno, step.positions.col_offset)
        size = 0
        if step.opname.startswith("LOAD_") and type(step.argval) is str:
            if step.argval in _FUNCTIONS:
                starts.add(start)
        elif step.opname in _BESIDE_ARGUMENTS and start in starts and step.argval:
            size = step.argval + _BESIDE_ARGUMENTS[step.opname]
        elif step.opname == "LIST_EXTEND" and previous not in _LITERALS:
            size = 1
        elif (step.opname, step.argrepr) == ("BINARY_OP", "+=") and previous not in _LITERALS:
            size = 2
        if size and (top := slots_in_use(code, step.offset)) is not None:
            # With keywords it is the first argument, which follows the function and its `self`.
            place = 2 if step.opname == "CALL_KW" else size - 1
            reads[step.offset] = _Read(size, place, top - size + place)
        previous = step.opname
    return reads
