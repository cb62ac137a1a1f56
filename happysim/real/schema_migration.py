"""Schema migration: matches stored fields by name to a class that has changed since."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Mapping, Sequence
from functools import cache
from typing import Any

from happysim.content.codec import field_names
from happysim.content.freeze import Frozen, freeze

# By the name of a class: its fields, in the order in which their values were written.
Layouts = dict[str, Sequence[str]]
# By "Class.field": the field's new name, or None if its values may be dropped.
Renamed = Mapping[str, str | None]


@cache
def layout_of(kind: type) -> tuple[str, ...] | None:
    """Return the fields of a dataclass or named tuple, and None for any other class."""
    if hasattr(kind, "__freeze__"):
        return None
    if dataclasses.is_dataclass(kind):
        return field_names(kind)
    return getattr(kind, "_fields", None) if issubclass(kind, tuple) else None


def by_current_name(
    owner: str, stored: dict[str, Any], fields: Collection[str], renamed: Renamed
) -> dict[str, Any]:
    """Return the `stored` field values of the class `owner`, with `renamed` applied to the keys.

    Raises `ValueError` for a value that matches none of `fields` and that `renamed` does not drop.
    """
    found = {}
    for name, value in stored.items():
        new = renamed.get(f"{owner}.{name}", name)
        # After the conversion, the old name may be that of another field.
        if name in fields and (new is None or new in stored):
            new = name
        if new is None:
            continue
        if new != name and new not in fields:
            raise _no_target(owner, name, new)
        if new not in fields or new in found:
            raise ValueError(
                f"it holds {owner}.{name}, but {owner} has no such field to store it in. Put the "
                f'field back, or pass spawn(..., renamed={{"{owner}.{name}": "new_name"}}); a new '
                "name of None drops the values"
            )
        found[new] = value
    return found


def _no_target(owner: str, old: str, new: str) -> ValueError:
    return ValueError(f"renamed= moves {owner}.{old} to {new}, but {owner} has no field {new}")


def check_new_renames(
    owner: str, stored: Collection[str], fields: Collection[str], renamed: Renamed
) -> None:
    """Raise `ValueError` if a new entry of `renamed` for class `owner` cannot be applied.

    That is so if its target is not among `fields`, or if `by_current_name` would skip it as already
    applied because the class still has the old field.
    """
    for old in stored:
        new = renamed.get(f"{owner}.{old}", old)
        if new is not None and new != old and new not in fields:
            raise _no_target(owner, old, new)
        if new != old and old in fields and (new is None or new in stored):
            what = f"move {owner}.{old} to {new}" if new else f"drop {owner}.{old}"
            raise ValueError(
                f"renamed= cannot {what}, because {owner} still has the field {old}. Remove that "
                "entry, or convert in two starts, the first without that field"
            )


def rearranged(
    kind: type, layout: Sequence[str] | None, parts: list[Frozen], renamed: Renamed
) -> list[Frozen]:
    """Reorder the stored values `parts`, named by `layout`, to the current fields of `kind`.

    A field that was added since gets its default. Raises `ValueError` if it has none.
    """
    fields = layout_of(kind)
    if fields is None:
        return parts
    if layout is None:
        if len(parts) != len(fields):
            raise ValueError(
                f"it holds a {kind.__name__} with {len(parts)} unnamed fields, and the class has "
                f"{len(fields)}. Start the node once with the class as it was, which stores the "
                "names, and change the class after that"
            )
        return parts
    if tuple(layout) == fields:
        return parts
    found = by_current_name(kind.__name__, dict(zip(layout, parts, strict=True)), fields, renamed)
    return [found[name] if name in found else _default(kind, name) for name in fields]


def _default(kind: Any, name: str) -> Frozen:
    if dataclasses.is_dataclass(kind):
        field = kind.__dataclass_fields__[name]
        if field.default is not dataclasses.MISSING:
            return freeze(field.default)
        if field.default_factory is not dataclasses.MISSING:
            return freeze(field.default_factory())
    elif name in kind._field_defaults:
        return freeze(kind._field_defaults[name])
    raise ValueError(
        f"it was written before {kind.__name__} had the field {name}; give that field a default"
    )
