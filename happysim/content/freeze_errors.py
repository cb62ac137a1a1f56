"""Explains why a value cannot be frozen: finds the offending part, and gives its path.

This is a second walk over the value, so that freezing itself need not keep track of paths.
"""

from __future__ import annotations

import dataclasses
import enum
from collections import defaultdict, deque
from inspect import getattr_static
from types import CoroutineType
from typing import Any

from happysim.content.codec import field_names, held_fields
from happysim.content.freezers import freeze_hooked, freezer_for, keep_as_atom, reject
from happysim.content.names import Name
from happysim.content.standard_values import FORMS, standard_name
from happysim.errors import FreezeError
from happysim.sandbox.cpython import EXACT_ATOMS


def freeze_error(value: Any, path: str) -> FreezeError:
    """Return the error for the first value at or below `path` that cannot be frozen."""
    try:
        found = _find_error(value, path, {})
    except RecursionError:
        found = None
    return found or FreezeError(f"{path} is nested too deeply; use a flatter structure")


def _advice_for(value: Any) -> str:
    if type(value) is CoroutineType:
        return f"the call of {value.__name__} lacks `await`"
    advice: str = getattr_static(
        type(value),
        "happysim_store_instead",
        "store plain data (numbers, strings, lists, dicts, sets, dataclasses, Decimal, datetime, "
        "UUID or Path), define __freeze__ and __thaw__ on the class, or wrap the object in "
        "adopt(object)",
    )
    return advice


def _find_error(value: Any, path: str, entered: dict[int, str]) -> FreezeError | None:
    kind = type(value)
    if kind in EXACT_ATOMS or kind in (bool, float, Name) or freezer_for(kind) is keep_as_atom:
        return None
    freezer = freezer_for(kind)
    if freezer is reject:
        article = "an" if kind.__name__[:1] in "aeioAEIO" else "a"
        return FreezeError(
            f"{path} holds {article} {kind.__name__}, which cannot be compared by value; "
            + _advice_for(value)
        )
    fields = dataclasses.is_dataclass(kind) and freezer is not freeze_hooked
    mutable = fields and not kind.__dataclass_params__.frozen
    if mutable or isinstance(value, _OWNED) or freezer is freeze_hooked:
        if id(value) in entered:
            return FreezeError(
                f"{path} is the same {kind.__name__} object as {entered[id(value)]}; "
                "each field must own its value, so store a copy"
            )
        entered[id(value)] = path
    if isinstance(value, defaultdict) and not isinstance(value.default_factory, type | None):
        return FreezeError(
            f"{path} has the default factory {value.default_factory!r}; "
            "use a class such as int or list there"
        )
    if fields:
        own, held = getattr(value, "__dict__", {}), held_fields(kind)
        extra = sorted(set(own) - held)
        if extra:
            return FreezeError(f"{path}.{extra[0]} is not a field of {kind.__name__}")
        names = field_names(kind)
        unset = [n for n in names if (n not in own if n in held else not hasattr(value, n))]
        if unset:
            return FreezeError(f"{path}.{unset[0]} was deleted; set it to None instead")
    for child, at in _children(value, path, kind):
        found = _find_error(child, at, entered)
        if found is not None:
            return found
    return None


_OWNED = (list, dict, set, deque, bytearray)


def _children(value: Any, path: str, kind: type) -> list[tuple[Any, str]]:
    if hasattr(kind, "__freeze__"):
        return [(value.__freeze__(), f"{path}.__freeze__()")]
    if issubclass(kind, enum.Enum):
        return []
    if name := standard_name(kind):
        return [(part, path) for part in FORMS[name].parts(value)]
    if dataclasses.is_dataclass(kind):
        return [(getattr(value, name), f"{path}.{name}") for name in field_names(kind)]
    if isinstance(value, dict):
        keys = [(key, f"a key of {path}") for key in value]
        return keys + [(item, f"{path}[{key!r:.40}]") for key, item in value.items()]
    if isinstance(value, bytearray):
        return []
    if isinstance(value, (set, frozenset)):
        return [(item, f"an element of {path}") for item in value]
    return [(item, f"{path}[{index}]") for index, item in enumerate(value)]
