"""Converts the values in a search's result to plain JSON, and back.

A tuple becomes an array. Any other value that JSON lacks becomes `{"kind": ..., "parts": [...]}`.
Only happysim's own records are converted, so reading an entry runs none of the user's code.
"""

from __future__ import annotations

import enum
from collections import Counter
from dataclasses import fields, is_dataclass
from functools import cache
from typing import Any

from happysim._lazy import imported
from happysim.errors import HappysimError
from happysim.model.note import Note, SampledBeyondBound

_COLLECTIONS = list, set, frozenset
_MAPPINGS = dict, Counter


class NotConvertible(Exception):
    """A value has no form in JSON, or a stored one names something that does not exist."""


class JsonValues:
    """The conversion. A subclass adds the values that are stored as references."""

    def encode(self, value: Any) -> Any:
        """Return `value` as plain JSON. Raises `NotConvertible`."""
        if type(value) is tuple:
            return [self.encode(part) for part in value]
        is_scalar = value is None or isinstance(value, int | float | str)
        if is_scalar and not isinstance(value, Note | enum.Enum):
            return value
        kind, parts = self.split(value)
        return {"kind": kind, "parts": self.encode(parts)}

    def decode(self, data: Any) -> Any:
        """Return the value that `encode` has turned into `data`. Raises `NotConvertible`."""
        if isinstance(data, list):
            return tuple(self.decode(part) for part in data)
        if not isinstance(data, dict):
            return data
        parts = self.decode(data["parts"])
        try:
            return self.join(data["kind"], parts)
        except (TypeError, ValueError, HappysimError) as error:
            raise NotConvertible(f"{data['kind']} rejects its stored parts") from error

    def split(self, value: Any) -> tuple[str, tuple[Any, ...]]:
        """Return the name of the kind of `value`, and its parts."""
        kind = type(value)
        name = name_of_class(kind)
        if kind in _COLLECTIONS:
            return name, tuple(value)
        if kind in _MAPPINGS:
            return name, tuple(value.items())
        if not _is_own_record(kind):
            raise NotConvertible(f"its result holds a value of the type {kind.__name__}")
        if isinstance(value, enum.Enum):
            return name, (value.value,)
        if is_dataclass(value):
            return name, tuple((field.name, getattr(value, field.name)) for field in fields(value))
        if kind is Note:
            return name, value.arguments()
        if kind is SampledBeyondBound:
            return name, ()
        return name, tuple(value)

    def join(self, name: str, parts: tuple[Any, ...]) -> Any:
        """Return the value for which `split` has returned `name` and `parts`."""
        for collection in _COLLECTIONS:
            if name == name_of_class(collection):
                return collection(parts)
        for mapping in _MAPPINGS:
            if name == name_of_class(mapping):
                return mapping(dict(parts))
        kind = _own_record(name)
        if not is_dataclass(kind):
            return kind(*parts)
        record = object.__new__(kind)  # Its constructor may take other arguments than its fields.
        for field, value in parts:
            object.__setattr__(record, field, value)
        if hasattr(record, "__post_init__"):
            record.__post_init__()
        return record


def name_of_class(kind: type) -> str:
    """Return the module and the name of the class `kind`."""
    return f"{kind.__module__}:{kind.__qualname__}"


def _is_own_record(kind: type) -> bool:
    if not kind.__module__.startswith("happysim."):
        return False
    if kind in (Note, SampledBeyondBound) or issubclass(kind, enum.Enum):
        return True
    return is_dataclass(kind) or (issubclass(kind, tuple) and hasattr(kind, "_fields"))


@cache
def _own_record(name: str) -> type[Any]:
    module, _, attribute = name.partition(":")
    if module.startswith("happysim."):
        kind = getattr(imported(module), attribute, None)
        if isinstance(kind, type) and _is_own_record(kind):
            return kind
    raise NotConvertible(f"{name} is not a part of a result")
