"""Finds the values whose hash is made from that of a string, and so differs between processes."""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Iterable
from datetime import date
from pathlib import PurePath
from typing import Any


def has_seeded_hash(elements: Iterable[object]) -> bool:
    """Return whether the hash of one of `elements` is known to follow the hash seed."""
    return any(_is_seeded(element) for element in elements)


def _is_seeded(value: Any) -> bool:
    if isinstance(value, str | bytes | enum.Enum | PurePath):
        return True
    if isinstance(value, date):  # With a time zone, it is hashed as a number.
        return getattr(value, "tzinfo", None) is None
    if isinstance(value, tuple):
        return has_seeded_hash(value)
    if isinstance(value, frozenset):
        return has_seeded_hash(frozenset.__iter__(value))
    if not _has_generated_hash(type(value)):
        return False
    fields = dataclasses.fields(value)
    hashed = (field for field in fields if (field.compare if field.hash is None else field.hash))
    return has_seeded_hash(getattr(value, field.name) for field in hashed)


def _has_generated_hash(kind: type) -> bool:
    code = getattr(kind.__hash__, "__code__", None)
    is_generated = code is not None and code.co_qualname.startswith("__create_fn__")
    return is_generated and dataclasses.is_dataclass(kind)
