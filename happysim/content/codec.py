"""What the native library asks of a class, to freeze, thaw and describe values as `freeze` does.

The native codec knows the common kinds of values and leaves the rest to Python. It is there for
speed alone: with it or without it the same values come out.
"""

from __future__ import annotations

import dataclasses
import os
from collections import deque
from collections.abc import Callable
from types import MemberDescriptorType
from typing import Any

from happysim.content.names import Name
from happysim.content.stable_set import StableFrozenSet, StableSet
from happysim.kernel.switch import VARIABLE, native
from happysim.sandbox.cpython import base_in_c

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
# Of a class: a word for it, the names of its fields, how many of those lie in a __dict__, and
# whether its instances can change.
Plan = tuple[str, tuple[str, ...], int, bool]

_FIELD_NAMES: dict[type, tuple[str, ...]] = {}


def field_names(kind: type) -> tuple[str, ...]:
    """The names of a dataclass's fields, in order of declaration."""
    known = _FIELD_NAMES.get(kind)
    if known is None:
        known = _FIELD_NAMES[kind] = tuple(field.name for field in dataclasses.fields(kind))
    return known


def held_fields(kind: type) -> frozenset[str]:
    """The fields of a dataclass that lie in its instances' __dict__, not in slots."""
    found: dict[str, object] = {}
    for base in reversed(kind.__mro__):
        found.update(vars(base))
    return frozenset(
        name for name in field_names(kind) if type(found.get(name)) is not MemberDescriptorType
    )


def native_part(name: str) -> Any:
    """A class of the native library; None where there is none, or it is not to be used."""
    built, _ = native() if os.environ.get(VARIABLE) != "reference" else (None, "")
    return getattr(built, name, None)


def native_codec(shape: Callable[[type], str], describe: Callable[[Any], str]) -> Any:
    """The codec; None where there is no native library, or it is not to be used.

    `shape(kind)` says "dataclass", "enum", "named tuple" or "hooked" of a class that is nothing
    more, and something else of all others.
    """
    codec = native_part("Codec")
    if codec is None:
        return None

    def plan(kind: type) -> Plan:
        word = _WORDS.get(kind) or shape(kind)
        if word in ("enum", "named tuple") and kind.__hash__ is None:
            # What holds one cannot be sent, and Python says why.
            word = "unknown"
        if word != "dataclass":
            return word, (), 0, False
        names, held = field_names(kind), held_fields(kind)
        # With all fields in one place.
        mutable = not kind.__dataclass_params__.frozen  # type: ignore[attr-defined]
        scattered = len(held) not in (0, len(names))
        is_unhashable = kind.__hash__ is None and not mutable
        if base_in_c(kind) is not object or scattered or is_unhashable:
            return "unknown", (), 0, False
        return "fields", names, len(held), mutable

    return codec(plan, describe, StableSet, StableFrozenSet, Name)
