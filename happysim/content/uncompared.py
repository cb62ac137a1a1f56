"""Finds the parts in which two values differ although `==` is true of them.

That takes a field with `compare=False`, or a class with an `__eq__` of its own.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterator, Mapping, Set
from typing import Any

from happysim.content.json_form import frozen_form
from happysim.content.standard_values import standard_name
from happysim.sandbox.cpython import EXACT_ATOMS

_UNSET = object()


def first_uncompared(one: Any, other: Any, allows: Collection[str]) -> str:
    """Return a part in which the equal values differ, and that `allows` does not accept; or ""."""
    parts = uncompared_parts(one, other)
    return next((part for part in parts if waiver_for_part(part) not in allows), "")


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
    kind = type(one)
    name = kind.__name__
    if isinstance(one, Mapping | Set) and isinstance(other, Mapping | Set):
        their_keys = {key: key for key in other}
        # A `Counter` ignores the keys whose count is 0.
        for key in filter(their_keys.__contains__, one):
            yield name, key, their_keys[key]
            if isinstance(one, Mapping) and isinstance(other, Mapping):
                yield name, one[key], other[key]
    elif isinstance(one, tuple | list | deque) and isinstance(other, tuple | list | deque):
        fields = getattr(kind, "_fields", ())
        for index, (mine, theirs) in enumerate(zip(one, other, strict=False)):
            yield f"{name}.{fields[index]}" if fields else name, mine, theirs
    elif not standard_name(kind):  # The `==` of a `Decimal` ignores only the representation.
        for field in dict.fromkeys([*_attributes(one), *_attributes(other)]):
            yield f"{name}.{field}", getattr(one, field, _UNSET), getattr(other, field, _UNSET)


def _attributes(value: Any) -> list[str]:
    names = [*getattr(value, "__dict__", ())]
    for base in type(value).__mro__:
        slots = vars(base).get("__slots__", ())
        names += [slots] if isinstance(slots, str) else slots
    return [name for name in names if not name.startswith("__")]
