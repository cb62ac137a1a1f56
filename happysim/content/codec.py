"""The bridge to the native codec, which freezes, thaws and describes values as `freeze` does.

The native codec handles the common types and leaves the rest to Python. It is only an optimization:
the results are the same without it.
"""

from __future__ import annotations

import dataclasses
import inspect
import os
from collections import deque
from collections.abc import Callable
from functools import cache
from types import FunctionType, MemberDescriptorType
from typing import Any, TypeVar

from happysim.content.names import Name
from happysim.content.stable_set import StableFrozenSet, StableSet
from happysim.kernel.switch import VARIABLE, native
from happysim.sandbox.cpython import base_in_c, names_in

_WORDS: dict[type, str] = {
    type(None): "atom",
    str: "atom",
    bytes: "atom",
    int: "atom",
    bool: "bool",
    float: "float",
    Name: "name",
    deque: "deque",
    tuple: "tuple",
    list: "list",
    dict: "dict",
    set: "set",
    StableSet: "set",
    frozenset: "frozenset",
    StableFrozenSet: "frozenset",
}
# How to encode a class: its category, its field names, how many fields are stored in `__dict__`,
# whether its instances are mutable, and whether it is a record whose instances can be shared.
Plan = tuple[str, tuple[str, ...], int, bool, bool]

# With these names, code can change an instance of a frozen dataclass.
_BACK_DOORS = frozenset({"__setattr__", "__delattr__", "__dict__", "vars"})
# The methods in which a frozen dataclass uses them itself.
_OWN_USES = _BACK_DOORS | {"__init__", "__post_init__", "__new__", "__setstate__"}


_T = TypeVar("_T")


def cache_by_class(function: Callable[[type], _T]) -> Callable[[type], _T]:
    """Apply `functools.cache`, but keep the signature: mypy does not take a class for hashable."""
    return cache(function)


@cache_by_class
def field_names(kind: type) -> tuple[str, ...]:
    """Return the field names of the dataclass `kind`, in order of declaration."""
    return tuple(field.name for field in dataclasses.fields(kind))


def held_fields(kind: type) -> frozenset[str]:
    """Return the fields of the dataclass `kind` that are stored in `__dict__`, not in slots."""
    found = {name: each for base in reversed(kind.__mro__) for name, each in vars(base).items()}
    return frozenset(
        name for name in field_names(kind) if type(found.get(name)) is not MemberDescriptorType
    )


def may_change_itself(kind: type) -> bool:
    """Return whether an instance of the frozen class `kind` may store something after it is made.

    A `cached_property` does, and so may any other descriptor, or a method that uses a back door.
    Two states must not share such an instance.
    """
    for name, member in (each for base in kind.__mro__[:-1] for each in vars(base).items()):
        if name == "__doc__":  # From Python 3.15 on, that of a dataclass is a descriptor.
            continue
        function = member.fget if type(member) is property else member
        if type(function) is FunctionType:
            if has_back_door(function) or has_back_door(inspect.unwrap(function)):
                return True
        elif hasattr(type(member), "__get__") and type(member).__module__ != "builtins":
            return True
    # A frozen dataclass lets a plain subclass assign any attribute other than its fields.
    return "__dataclass_params__" not in vars(kind)


def has_back_door(function: Any) -> bool:
    """Return whether `function` could change an instance of a frozen dataclass after it is made."""
    if type(function) is not FunctionType or function.__name__ in _OWN_USES:
        return False
    return bool(_BACK_DOORS & names_in(function.__code__))


def native_part(name: str) -> Any:
    """Return the native library's class `name`, or None if the library is missing or disabled."""
    built, _ = native() if os.environ.get(VARIABLE) != "reference" else (None, "")
    return getattr(built, name, None)


def native_codec(shape: Callable[[type], str], describe: Callable[[Any], str]) -> Any:
    """Return the native codec, or None if the native library is missing or disabled.

    The codec is a faster `freeze`, `thaw` and `describe`. `shape(kind)` returns "dataclass",
    "enum", "named tuple" or "hooked" (it has `__freeze__`) for a plain class of that category, and
    another string for any other class.
    """
    codec = native_part("Codec")
    if codec is None:
        return None

    def plan(kind: type) -> Plan:
        word = _WORDS.get(kind) or shape(kind)
        if word in ("enum", "named tuple") and kind.__hash__ is None:
            # A message cannot hold an unhashable value. The Python path reports that error.
            word = "unknown"
        if word != "dataclass":
            return word, (), 0, False, word == "named tuple" and not kind.__dictoffset__
        names, held = field_names(kind), held_fields(kind)
        # The native codec needs all fields in one place: `__dict__` or slots.
        declared = kind.__dataclass_params__  # type: ignore[attr-defined]
        mutable = not declared.frozen
        scattered = len(held) not in (0, len(names))
        # It looks for extra attributes only in a `__dict__` that holds fields.
        scattered |= not held and bool(kind.__dictoffset__) and may_change_itself(kind)
        is_unhashable = kind.__hash__ is None and not mutable
        if base_in_c(kind) is not object or scattered or is_unhashable:
            return "unknown", (), 0, False, False
        is_record = declared.eq and not (mutable or may_change_itself(kind))
        return "fields", names, len(held), mutable, is_record

    return codec(plan, describe, StableSet, StableFrozenSet, Name)
