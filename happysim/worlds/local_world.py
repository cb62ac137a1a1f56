"""`LocalWorld`: a state without its messages, for runs that keep those in a cheaper form."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from typing import Any

from happysim.worlds.tables.rows import Cell
from happysim.worlds.world import World
from happysim.worlds.world_parts import Log


class MessagesRead(BaseException):
    """A property read the messages of a `LocalWorld`. No `except Exception` swallows this."""


class LocalWorld(World):
    """A state whose inboxes were left empty to save time and memory, and must not be read."""

    __slots__ = ()

    def read(self, key: tuple[Any, ...]) -> Any:
        if key[0] == "inbox":
            raise MessagesRead
        return super().read(key)

    def mark(self, key: Sequence[Any]) -> Hashable:
        if key[0] == "all":
            raise MessagesRead
        return super().mark(key)

    def _log_read_of_all_but_history(self) -> None:
        raise MessagesRead

    def watched(self, log: Log) -> World:
        return LocalWorld(self.tables, self.cells, self.ledger, self.history_number, log)


class EmptyCells(dict[int, int]):
    """Maps the number of a process's local state to that of the state with an empty inbox."""

    def __init__(self, number: Callable[[Cell], int]) -> None:
        super().__init__()
        self._number = number

    def __missing__(self, state: int) -> int:
        cell = self[state] = self._number(tuple.__new__(Cell, (state, ())))
        return cell
