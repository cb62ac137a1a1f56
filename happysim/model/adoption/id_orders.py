"""Finds the instructions of a handler or a property that may order two random ids.

The call of an adopted object is repeated with ids in the other order (`id_use.py`). Other code is
not, so any comparison that can reach an id counts. So does a loop over a set of ids, which is
sorted.
"""

from __future__ import annotations

from types import (
    BuiltinFunctionType,
    FrameType,
    FunctionType,
    MethodDescriptorType,
    MethodType,
)
from typing import Any

from happysim.content.stable_set import StableSet
from happysim.model.adoption.set_orders import ignores_order
from happysim.model.adoption.unique_ids import holds_id
from happysim.sandbox.cpython import ATOMS, is_in_c
from happysim.sandbox.set_reads import SET_POP_METHODS

_SEQUENCES = (tuple, list)
_SORTING: tuple[Any, ...] = (min, max, sorted, list.sort)
_SORTING_MODULES = frozenset({"heapq", "_heapq", "_bisect"})
# These take a set, and do not iterate over it in any order that shows.
_BLIND: tuple[Any, ...] = (len, bool, isinstance, type, set, frozenset, print, getattr, setattr)
_HOLDERS = (set, frozenset, dict)


class IdOrders:
    """Follows the instructions of one handler or property. Each test gets their operands."""

    def __init__(self) -> None:
        # The frame and the line of each call that sorts what Python functions give it.
        self._sorting: set[tuple[FrameType, int | None]] = set()

    def in_comparison(self, frame: FrameType, left: Any, right: Any) -> bool:
        """Return whether ids may decide that one sequence is less than the other."""
        return _is_decided_by_ids(left, right)

    def in_loop(self, frame: FrameType, iterable: Any) -> bool:
        """Return whether `frame` sees the order of the ids in `iterable`."""
        return _is_set_of_ids(iterable) and not ignores_order(frame)

    def in_result(self, frame: FrameType, value: Any) -> bool:
        """Return whether `frame`, a key function or a generator, gives an id to a sorting call."""
        caller = frame.f_back
        return caller is not None and (caller, caller.f_lineno) in self._sorting and holds_id(value)

    def in_call(self, frame: FrameType, callee: Any, *arguments: Any) -> bool:
        """Return whether `callee` may sort ids, or see the order of a set of them."""
        if type(callee) is MethodType:
            return self.in_call(frame, callee.__func__, callee.__self__, *arguments)
        if type(callee) is BuiltinFunctionType and issubclass(type(callee.__self__), (list, set)):
            method = getattr(type(callee.__self__), callee.__name__)
            return self.in_call(frame, method, callee.__self__, *arguments)
        if _sorts(callee):
            self._sorting.add((frame, frame.f_lineno))
            has_key = any(type(value) in (FunctionType, MethodType) for value in arguments)
            return not has_key and holds_id(arguments)
        return _iterates(callee) and any(self.in_loop(frame, value) for value in arguments)


def _is_decided_by_ids(left: Any, right: Any) -> bool:
    if not (issubclass(type(left), _SEQUENCES) and issubclass(type(right), _SEQUENCES)):
        return type(left) in ATOMS and type(right) in ATOMS and left != right and holds_id(left)
    for one, other in zip(left, right, strict=False):
        if _is_decided_by_ids(one, other):
            return True
        if type(one) in ATOMS and type(other) in ATOMS and one != other:
            return False
    return False


def _is_set_of_ids(value: Any) -> bool:
    return issubclass(type(value), (set, frozenset)) and len(value) > 1 and holds_id(value)


def _sorts(callee: Any) -> bool:
    if any(callee is listed for listed in _SORTING):
        return True
    is_function = type(callee) in (FunctionType, BuiltinFunctionType)
    return is_function and callee.__module__ in _SORTING_MODULES


def _iterates(callee: Any) -> bool:
    """Return whether `callee` may iterate over a set without an instruction that is observed."""
    if any(callee is pop for pop in (*SET_POP_METHODS, StableSet.pop)):
        return True
    if type(callee) is FunctionType:
        return callee.__name__ == "<genexpr>"
    if type(callee) is MethodDescriptorType:
        return callee.__objclass__ not in _HOLDERS and callee is not list.append
    if any(callee is listed for listed in _BLIND):
        return False
    if type(callee) is BuiltinFunctionType:
        return not issubclass(type(callee.__self__), _HOLDERS)
    return issubclass(type(callee), type) and is_in_c(callee)
