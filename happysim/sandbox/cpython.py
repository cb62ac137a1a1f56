"""Reflection that depends on how CPython lays out objects, classes, code and frames.

Review this module for each new Python version. None of its functions runs user code.
"""

from __future__ import annotations

import gc
import inspect
import sys
import types
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Any

# Atoms are immutable and hold no other objects. The three sets differ on purpose.
# Equal values of these types are indistinguishable, so each is its own canonical form. That rules
# out bool and float, because 1 == True == 1.0 and 0.0 == -0.0.
EXACT_ATOMS: frozenset[type] = frozenset({type(None), int, str, bytes})
# The atoms that a node's field may hold.
FIELD_ATOMS = EXACT_ATOMS | {bool, float}
# All atoms: a walk over arbitrary objects stops at these.
ATOMS = FIELD_ATOMS | {complex, types.EllipsisType}

# Py_TPFLAGS_HEAPTYPE and Py_TPFLAGS_BASETYPE, which every `class` statement sets.
_CLASS_STATEMENT = 1 << 9 | 1 << 10
_IMMUTABLE_TYPE = 1 << 8
_METHODS_IN_C = (types.WrapperDescriptorType, types.MethodDescriptorType)


def is_in_c(kind: type) -> bool:
    """Return whether the class `kind` is implemented in C, judging by its flags and methods."""
    return kind.__flags__ & (_CLASS_STATEMENT | _IMMUTABLE_TYPE) != _CLASS_STATEMENT or any(
        (type(each) in _METHODS_IN_C and each.__objclass__ is kind)
        or (type(each) is types.BuiltinFunctionType and each.__self__ is kind)
        for each in vars(kind).values()
    )


def base_in_c(kind: type) -> type:
    """Return the nearest base of `kind` that stores data in C, or `object` if there is none.

    With `object`, an instance consists of its attributes, and `object.__new__` can create one.
    """
    larger = (each for each in kind.__mro__ if each.__basicsize__ > object.__basicsize__)
    return next(filter(is_in_c, larger), object)


@lru_cache(maxsize=4096)
def slots_of(kind: type) -> Mapping[str, Any]:
    """Return the descriptor of each `__slots__` entry of `kind`, by mangled name, bases first."""
    spaces = (vars(base) for base in reversed(kind.__mro__) if "__slots__" in vars(base))
    held = (pair for space in spaces for pair in space.items())
    return {name: each for name, each in held if type(each) is types.MemberDescriptorType}


def dict_of(value: Any) -> Mapping[str, Any]:
    """Return the `__dict__` of `value`, or an empty mapping, without calling `__getattr__`."""
    try:
        return object.__getattribute__(value, "__dict__")  # type: ignore[no-any-return]
    except AttributeError:
        return {}


def slot_values(value: Any) -> dict[str, Any]:
    """Return the slots of `value` that are set."""
    found = {}
    kind: type = type(value)
    for name, slot in slots_of(kind).items():
        with suppress(AttributeError):
            found[name] = slot.__get__(value)
    return found


def attributes_of(value: Any) -> dict[str, Any]:
    """Return the attributes that `value` stores in its `__dict__` and its slots."""
    return {**dict_of(value), **slot_values(value)}


def nested_code(code: types.CodeType) -> Iterator[types.CodeType]:
    """Yield `code` and the code of every function, class and comprehension inside it."""
    yield code
    for each in code.co_consts:
        if isinstance(each, types.CodeType):
            yield from nested_code(each)


def names_in(code: types.CodeType) -> set[str]:
    """Return the global and attribute names that `code` or its nested code uses."""
    return {name for each in nested_code(code) for name in each.co_names}


def locals_of(frame: types.FrameType) -> dict[str, Any]:
    """Return a copy of the local variables of `frame`."""
    cached = frame.f_locals
    found = dict(cached)
    _release(frame, cached)
    return found


def _release(frame: types.FrameType, cached: dict[str, Any]) -> None:
    """Before 3.13 a function's frame keeps its `f_locals`, and so keeps dropped objects alive."""
    if sys.version_info < (3, 13) and frame.f_code.co_flags & inspect.CO_OPTIMIZED:
        cached.clear()


def suspended_state(owner: Any, frame: types.FrameType) -> tuple[list[str], list[Any]]:
    """Return the bound variable names and all objects held by a suspended generator or coroutine.

    `frame` is the frame of `owner`. The objects are its name, code and function, its variables,
    its evaluation stack, and the exception that it is handling.
    """
    cached = frame.f_locals
    names = list(cached)
    _release(frame, cached)
    parts = gc.get_referents(owner)
    held = [each for each in parts if each is not frame and each is not cached]
    # Without an exception the last entry is None or absent, depending on what ran earlier.
    while held and held[-1] is None:
        held.pop()
    return names, held
