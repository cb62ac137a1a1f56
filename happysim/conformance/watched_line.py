"""Finds out which values of a line a mapping depends on."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any


class WatchedRecord(dict[str, Any]):
    """A record that notes which keys are `read` by name."""

    def __init__(self, record: dict[str, Any]) -> None:
        super().__init__(record)
        self.read: set[object] = set()

    def __getitem__(self, key: str) -> Any:
        self.read.add(key)
        return super().__getitem__(key)

    def get(self, key: str, default: Any = None) -> Any:
        self.read.add(key)
        return super().get(key, default)


class WatchedLine(WatchedRecord):
    """A line that also notes copies of its values, and whether it `is_read_whole`."""

    def __init__(self, line: dict[str, Any]) -> None:
        super().__init__(line)
        self.is_read_whole = False

    def depends_on(self, keys: set[str]) -> bool:
        """Return whether the value of one of `keys` may have been read."""
        return bool(keys) and (self.is_read_whole or not self.read.isdisjoint(keys))

    def has_missed_key(self) -> bool:
        """Return whether a key was looked for that the line does not have."""
        return not self.read <= self.keys()

    def __contains__(self, key: object) -> bool:
        self.read.add(key)
        return super().__contains__(key)

    def pop(self, key: str, *default: Any) -> Any:
        self.read.add(key)
        return super().pop(key, *default)

    def setdefault(self, key: str, default: Any = None) -> Any:
        self.read.add(key)
        return super().setdefault(key, default)

    def __iter__(self) -> Iterator[str]:
        # With this override, `dict(line)`, `**line` and `copy()` use `__getitem__`.
        return super().__iter__()

    def items(self) -> Any:
        self.is_read_whole = True
        return super().items()

    def values(self) -> Any:
        self.is_read_whole = True
        return super().values()

    def __repr__(self) -> str:
        self.is_read_whole = True
        return super().__repr__()
