"""The functions of `until` and of `call_all(quorum=...)`, which cannot be stored in a state.

For a wait that is awaited directly, the compiled method makes its function again. A part of a
`gather` has no method of its own, so it saves which code the function has, and its closure.
"""

from __future__ import annotations

import enum
from types import CellType, FunctionType, MethodType
from typing import Any

from happysim.model.waiting.compiler.intrinsics import UNBOUND
from happysim.model.waiting.routine_table import Routines
from happysim.model.waiting.tasks import Frame


class Own(enum.Enum):
    """Stands in a saved closure for the node, its host, or a variable from outside the method."""

    NODE = enum.auto()
    HOST = enum.auto()
    OUTER = enum.auto()


def function_of(frame: Frame, routines: Routines, node: Any, host: Any) -> Any:
    """Return the function of the wait at `frame`."""
    index, label, saved = frame
    resume: Any = routines[index].resume
    if label > 0:
        return resume(node, host, -label, saved, None, None)
    key, *values = saved
    if type(key) is str:
        return getattr(node, key)
    code = routines.inner_code(index)[key]
    closure = []
    for name, value in zip(code.co_freevars, values, strict=False):
        if value is Own.OUTER:
            closure.append(_cells_of(resume)[name])
        elif value is UNBOUND:
            closure.append(CellType())
        elif type(value) is Own:
            closure.append(CellType(node if value is Own.NODE else host))
        else:
            closure.append(CellType(value))
    defaults = tuple(values[len(closure) :])
    return FunctionType(code, resume.__globals__, argdefs=defaults, closure=tuple(closure))


def saved_function(
    function: Any, index: int, routines: Routines, node: Any, host: Any
) -> tuple[Any, ...] | None:
    """Return `function` as the locals of a frame of method `index`, or None if that is impossible.

    It must be a method of `node`, or be written in method `index`.
    """
    if type(function) is MethodType and function.__self__ is node:
        return (function.__name__,)
    if type(function) is not FunctionType or function.__kwdefaults__:
        return None
    keys = [key for key, code in enumerate(routines.inner_code(index)) if code == function.__code__]
    if not keys:
        return None
    outer = _cells_of(routines[index].resume)
    values = [
        Own.OUTER if cell is outer.get(name) else _value_in(cell, node, host)
        for name, cell in _cells_of(function).items()
    ]
    return (keys[0], *values, *(function.__defaults__ or ()))


def _cells_of(function: Any) -> dict[str, CellType]:
    return dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))


def _value_in(cell: CellType, node: Any, host: Any) -> Any:
    try:
        value = cell.cell_contents
    except ValueError:
        return UNBOUND
    if value is node:
        return Own.NODE
    return Own.HOST if value is host else value
