"""The operations on a key-value map, shared by the protocols and the checkers."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Get:
    """Read `key`. The result is its value, or the map's default."""

    key: Any


@dataclass(frozen=True)
class Put:
    """Set `key` to `value`. The result is None."""

    key: Any
    value: Any


@dataclass(frozen=True)
class Append:
    """Append `value` to the value of `key`, using `+`. The result is None."""

    key: Any
    value: Any


@dataclass(frozen=True)
class Delete:
    """Reset `key` to the map's default. The result is None."""

    key: Any


@dataclass(frozen=True)
class PutIf:
    """Set `key` to `update` if its value is `expect`. The result is True if it was set."""

    key: Any
    expect: Any
    update: Any


@dataclass(frozen=True)
class Set(Put):
    """An alias of `Put`, kept because saved traces use it."""
