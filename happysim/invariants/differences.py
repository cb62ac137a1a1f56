"""Shows where the values of two replicas differ, however long they are."""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Mapping, Set
from dataclasses import fields, is_dataclass
from itertools import zip_longest
from typing import Any

from happysim.content.describe import describe
from happysim.content.json_form import frozen_form
from happysim.content.snapshots.snapshot import displayed
from happysim.content.value_diff import common_length
from happysim.invariants.accessors import same, shown

# Stands for a key, an index or an element that one of the values lacks.
_NOTHING = object()
# The characters that are shown before and after the first difference of two long texts.
_BEFORE = 15
_AFTER = 40


def difference_between(one: tuple[str, Any], other: tuple[str, Any]) -> str:
    """Describe how the values of two named replicas differ: whole if short, else in one part."""
    first, mine = one
    second, theirs = other
    places: list[str] = []
    # Even a short dict is clearer by its key.
    while _is_long(mine) or _is_long(theirs) or (isinstance(mine, Mapping) and not places):
        parts = _parts(mine, theirs)
        differing = next((part for part in parts if not same(part[1], part[2])), None)
        if differing is None:
            break
        place, mine, theirs = differing
        places.append(place)
    my_text, their_text = _texts(mine, theirs)
    where = "".join(f" {place}" for place in reversed(places))
    return f"{first} ends with {my_text}{where}, but {second} with {their_text}"


def _is_long(value: Any) -> bool:
    return value is not _NOTHING and shown(value).endswith("...")


def _parts(one: Any, other: Any) -> list[tuple[str, Any, Any]]:
    """Return the place of each part of two containers or records, and that part of each."""
    if isinstance(one, Mapping) and isinstance(other, Mapping):
        keys = sorted({*one, *other}, key=_whole_text)
        return [
            (f"at {shown(key)}", one.get(key, _NOTHING), other.get(key, _NOTHING)) for key in keys
        ]
    if isinstance(one, Set) and isinstance(other, Set):
        mine = min(one - other, key=_whole_text, default=_NOTHING)
        theirs = min(other - one, key=_whole_text, default=_NOTHING)
        return [("as an extra element", mine, theirs)]
    if type(one) is not type(other):
        return []
    names = [field.name for field in fields(one) if field.compare] if is_dataclass(one) else []
    if names := names or getattr(one, "_fields", []):
        return [(f"in `{name}`", getattr(one, name), getattr(other, name)) for name in names]
    if isinstance(one, tuple | list | deque):
        pairs = zip_longest(one, other, fillvalue=_NOTHING)
        return [(f"at index {index}", *pair) for index, pair in enumerate(pairs)]
    return []


def _texts(one: Any, other: Any) -> tuple[str, str]:
    if one is _NOTHING:
        return "nothing", shown(other)
    if other is _NOTHING:
        return shown(one), "nothing"
    if _is_long(one) or _is_long(other):
        return texts_around_difference(one, other)
    return shown(one), shown(other)


def texts_around_difference(one: Any, other: Any) -> tuple[str, str]:
    """Return the texts of two long values, cut to the first place where they differ."""
    texts = _whole_text(one), _whole_text(other)
    head = common_length(*texts)
    start = max(0, head - _BEFORE)
    end = head + _AFTER
    return _cut(texts[0], start, end), _cut(texts[1], start, end)


def _cut(text: str, start: int, end: int) -> str:
    left = "..." if start else ""
    right = "..." if len(text) > end else ""
    return f"{left}{text[start:end]}{right}"


def _whole_text(value: Any) -> str:
    frozen = frozen_form(value)
    return displayed(describe(frozen), frozen, room=sys.maxsize)
