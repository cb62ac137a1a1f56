"""Deterministic corruption of values, for damaged disk records and Byzantine messages."""

from __future__ import annotations

import dataclasses
import enum
from collections import Counter, OrderedDict, defaultdict, deque
from typing import Any

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.content.standard_values import FORMS, standard_name

_MAPS = (dict, OrderedDict, Counter)


def corrupted(value: Frozen) -> Frozen:
    """Return `value` with a small, deterministic change, or None if nothing in it can be changed.

    In a container, the last element that can be changed is the one that changes.
    """
    made = _corrupted(value)
    return None if made == value else made


def _corrupted(value: Any) -> Frozen:
    if type(value) is tuple:
        return _corrupted_parts(value)
    if type(value) is int:
        return value ^ 1
    if isinstance(value, str) and value:
        last = chr(ord(value[-1]) ^ 1)
        return value[:-1] + (last if last.isprintable() else "?")
    if isinstance(value, bytes) and value:
        return value[:-1] + bytes([value[-1] ^ 1])
    return None


def _corrupted_parts(value: tuple[Any, ...]) -> Frozen:
    made, *rest = value
    if getattr(made, "_is_of_node", False):  # A node's `host.operation` is not the user's data.
        return None
    if made is bool:
        return (bool, not rest[0])
    if made is float:
        number = float.fromhex(rest[0])
        return (float, (-number if number else 1.0).hex())
    if issubclass(made, enum.Enum):
        return _other_member(made, value)
    if name := standard_name(made):
        return freeze(FORMS[name].other(thaw(value)))
    if made in (set, frozenset, bytearray) or hasattr(made, "__thaw__"):
        return None
    if made in (tuple, list, deque, defaultdict, *_MAPS) or _has_fields(made):
        # A frozen deque starts with its `maxlen`, and a defaultdict with its factory.
        first = 2 if made in (deque, defaultdict) else 1
        return _last_corrupted(value, first)
    return None


def _has_fields(kind: type) -> bool:
    return dataclasses.is_dataclass(kind) or hasattr(kind, "_fields")


def _last_corrupted(value: tuple[Any, ...], first: int) -> Frozen:
    # A dict is frozen as key, value, key, value, so a value is tried before its key.
    for at in range(len(value) - 1, first - 1, -1):
        other = corrupted(value[at])
        if other is not None:
            return (*value[:at], other, *value[at + 1 :])
    return None


def _other_member(kind: type[enum.Enum], value: tuple[Any, ...]) -> Frozen:
    if issubclass(kind, enum.Flag):
        return None
    names = [member.name for member in kind]
    after = names[(names.index(value[1]) + 1) % len(names)]
    return (kind, after)
