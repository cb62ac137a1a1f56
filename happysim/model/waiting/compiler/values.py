"""The parts of a value, the paths that lead to them, and which values can change."""

from __future__ import annotations

import enum
import math
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass, is_dataclass
from typing import Any

from happysim.content.codec import cache_by_class, field_names
from happysim.content.stable_set import elements_in_order
from happysim.content.unordered_dict import UnorderedDict

# A field's name, the number of a frame or a `Constant`, and then indexes, keys and attributes.
Path = tuple[Any, ...]

CONTAINERS = (tuple, list, dict, deque)
_MUTABLE = (list, dict, set, deque, bytearray, BaseException)


@dataclass(frozen=True)
class Member:
    """In a path: the element of a set, or the key of a dict, that equals `value`."""

    value: Any


@cache_by_class
def is_mutable(kind: Any) -> bool:
    """Return whether the values of the class `kind` can change."""
    if issubclass(kind, _MUTABLE) or hasattr(kind, "__freeze__"):
        return True
    return hasattr(kind, "__dataclass_params__") and not kind.__dataclass_params__.frozen


@cache_by_class
def is_opaque(kind: type) -> bool:
    """Return whether a value of the class `kind` may come back from a state in another shape."""
    return hasattr(kind, "__freeze__") and kind is not UnorderedDict


@cache_by_class
def record_fields(kind: type) -> tuple[str, ...]:
    """Return the fields of the dataclass `kind`, or none if it is something else, or a node."""
    is_record = is_dataclass(kind) and not hasattr(kind, "happysim_store_instead")
    return field_names(kind) if is_record else ()


def has_identity(value: Any) -> bool:
    """Return whether `value` is immutable, and Python keeps it apart from an equal one."""
    kind = type(value)
    if kind is float:
        return math.isnan(value)
    if kind is tuple:
        return bool(value)
    is_compound = issubclass(kind, tuple | frozenset) or is_dataclass(kind)
    return is_compound and not is_mutable(kind) and not issubclass(kind, enum.Enum)


def parts_of(value: Any) -> Iterable[tuple[Any, Any]]:
    """Return the items or the fields of `value`, each after its key."""
    if is_opaque(type(value)):
        return ()
    if isinstance(value, dict):
        return value.items()
    if isinstance(value, CONTAINERS):
        return enumerate(value)
    names = record_fields(type(value))
    return [(name, getattr(value, name)) for name in names if hasattr(value, name)]


def members_of(value: Any) -> Iterable[tuple[Member, Any]]:
    """Return the elements of a set or the keys of a dict, each after its key in a path."""
    if isinstance(value, dict) and not is_opaque(type(value)):
        return [(Member(key), key) for key in value]
    if isinstance(value, set | frozenset):
        base: Any = set if isinstance(value, set) else frozenset
        return [(Member(element), element) for element in elements_in_order(base.__iter__(value))]
    return ()


def part_at(value: Any, keys: Iterable[Any]) -> Any:
    """Return the part of `value` to which the rest of a path, `keys`, leads."""
    for key in keys:
        value = value[key] if isinstance(value, CONTAINERS) else getattr(value, key)
    return value


def changed(value: Any, changes: dict[Any, Any]) -> Any:
    """Return `value` with `changes` by key. Anything but a tuple is changed in place."""
    if isinstance(value, tuple):
        return tuple.__new__(type(value), [changes.get(key, old) for key, old in enumerate(value)])
    for key, new in changes.items():
        if isinstance(value, CONTAINERS):
            value[key] = new  # type: ignore[index]
        else:
            object.__setattr__(value, key, new)
    return value
