"""Detects late-bound loop variables in properties that no import has made.

Those come from a loop in a function or in `__main__`. `records.py` has no record of them, because
it would keep them alive.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from types import CodeType, FunctionType
from typing import NamedTuple
from weakref import WeakKeyDictionary

from happysim.sandbox.cpython import closure_of, names_in

PLAIN = (bool, int, float, str, type(None))


class _Binding(NamedTuple):
    """The address of a variable's cell or globals, and its plain value or that value's address."""

    holder: int
    value: object


# The outer variables of each function, when it was first given to a property.
_FIRST: WeakKeyDictionary[FunctionType, dict[str, _Binding]] = WeakKeyDictionary()
# Those of the latest function with each code.
_LATEST: WeakKeyDictionary[CodeType, dict[str, _Binding]] = WeakKeyDictionary()


def note_bindings(functions: Iterable[object]) -> None:
    """Record the outer variables of the `functions` of a new property."""
    for function in functions:
        if type(function) is FunctionType and function not in _FIRST:
            _FIRST[function] = _LATEST[function.__code__] = _bindings_of(function)


def rebound_variables(function: FunctionType) -> Iterator[str]:
    """Yield each variable of `function` that a later pass of its loop has given another value."""
    if function not in _FIRST:
        return
    latest = _LATEST.get(function.__code__, {})
    present = _bindings_of(function)
    for name, first in sorted(_FIRST[function].items()):
        later = latest.get(name, first)
        if later.holder == first.holder and first not in (later, present.get(name, first)):
            yield name


def _bindings_of(function: FunctionType) -> dict[str, _Binding]:
    code = function.__code__
    cells = dict(zip(code.co_freevars, function.__closure__ or (), strict=True))
    found = {name: _binding(cells[name], value) for name, value in closure_of(function).items()}
    space = function.__globals__
    if space.get("__name__") == "__main__" and "<locals>" not in code.co_qualname:
        return {
            name: _binding(space, space[name]) for name in names_in(code) & space.keys()
        } | found
    return found


def _binding(holder: object, value: object) -> _Binding:
    return _Binding(id(holder), value if type(value) in PLAIN else id(value))
