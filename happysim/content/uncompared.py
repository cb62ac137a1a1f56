"""Finds the parts in which two values differ although `==` is true of them.

That takes a field with `compare=False`, or a class with an `__eq__` of its own.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterator, Mapping, Set
from functools import lru_cache
from typing import Any, NamedTuple

from happysim.content.json_form import frozen_form
from happysim.content.standard_values import standard_name
from happysim.sandbox.cpython import EXACT_ATOMS

_UNSET = object()


def first_uncompared(one: Any, other: Any, allows: Collection[str]) -> str:
    """Return a part in which the equal values differ, and that `allows` does not accept; or ""."""
    for part in uncompared_parts(one, other):
        if waiver_for_part(part) not in allows:
            return part
    return ""


def waiver_for_part(part: str) -> str:
    """Return the word of `allows=` that accepts a difference in `part`."""
    return f"uncompared:{part}"


def uncompared_text(part: str) -> str:
    """Say that the values of replicas differ in `part`, and how to have that compared."""
    return (
        f"the replicas' values differ in `{part}`, which their == ignores; "
        "if it must agree, give a value= that returns it as plain data"
    )


def uncompared_parts(one: Any, other: Any) -> list[str]:
    """Return the names, such as `Entry.text`, of the parts in which the equal values differ."""
    names = set()
    pending = [(one, other)]
    # It holds the objects too, so that their ids stay in use.
    seen: dict[tuple[int, int], object] = {}
    while pending:
        mine, theirs = pending.pop()
        if mine is theirs or type(mine) in EXACT_ATOMS or (id(mine), id(theirs)) in seen:
            continue
        seen[id(mine), id(theirs)] = mine, theirs
        for name, my_part, their_part in _parts(mine, theirs):
            if _is_equal(my_part, their_part):
                pending.append((my_part, their_part))
            elif not _has_same_content(my_part, their_part):
                names.add(name)
    return sorted(names)


def _is_equal(one: Any, other: Any) -> bool:
    try:
        return bool(one == other)
    except (TypeError, ValueError):  # An array has no truth value.
        return False


def _has_same_content(one: Any, other: Any) -> bool:
    return one is not _UNSET and other is not _UNSET and frozen_form(one) == frozen_form(other)


def _parts(one: Any, other: Any) -> Iterator[tuple[str, Any, Any]]:
    """Yield the name of each part of two equal values, and that part of each."""
    mine = _layout_of(one.__class__)  # A proxy gives that of its target.
    theirs = _layout_of(other.__class__)
    name = mine.name
    if mine.has_keys and theirs.has_keys:
        their_keys = {key: key for key in other}
        # A `Counter` ignores the keys whose count is 0.
        for key in filter(their_keys.__contains__, one):
            yield name, key, their_keys[key]
            if mine.has_values and theirs.has_values:
                yield name, one[key], other[key]
    elif mine.is_sequence and theirs.is_sequence:
        fields = mine.tuple_fields
        for index, (my_part, their_part) in enumerate(zip(one, other, strict=False)):
            yield f"{name}.{fields[index]}" if fields else name, my_part, their_part
    elif not mine.is_standard:  # The `==` of a `Decimal` ignores only the representation.
        names = {*getattr(one, "__dict__", ()), *getattr(other, "__dict__", ())}
        for field in names.union(mine.slots, theirs.slots):
            my_part = getattr(one, field, _UNSET)
            their_part = getattr(other, field, _UNSET)
            if my_part is not their_part and not field.startswith("__"):
                yield f"{name}.{field}", my_part, their_part


class _Layout(NamedTuple):
    """Where the objects of the class `name` keep their parts."""

    name: str
    has_keys: bool
    has_values: bool
    is_sequence: bool
    tuple_fields: tuple[str, ...]
    is_standard: bool
    slots: tuple[str, ...]


@lru_cache(maxsize=1024)
def _layout_of(kind: type) -> _Layout:
    slots: list[str] = []
    for base in kind.__mro__:
        own = vars(base).get("__slots__", ())
        slots += [own] if isinstance(own, str) else own
    return _Layout(
        name=kind.__name__,
        has_keys=issubclass(kind, Mapping | Set),
        has_values=issubclass(kind, Mapping),
        is_sequence=issubclass(kind, tuple | list | deque),
        tuple_fields=getattr(kind, "_fields", ()),
        is_standard=bool(standard_name(kind)),
        slots=tuple(slots),
    )
