"""`WorldValue`: a world as an immutable value, with its text, equality, hash and copies."""

from __future__ import annotations

from typing import Any, Self

from happysim.content.describe import digest
from happysim.worlds.world_lines import lines_of
from happysim.worlds.world_parts import WorldParts


class WorldValue(WorldParts):
    """The methods of `World` that print, compare and copy it."""

    __slots__ = ()

    def lines(self) -> list[str]:
        """Return the state as lines of text, in a fixed order and without the history."""
        self._log_read_of_all_but_history()
        return lines_of(self.tables, self.cells, self.ledger)

    def digest(self) -> str:
        """Return a hash of `lines` as 32 hexadecimal digits, the same on every machine."""
        return digest("\n".join(self.lines()))

    def __str__(self) -> str:
        return "\n".join(self.lines())

    def __repr__(self) -> str:
        return f"<World {self.digest()[:8]} of {', '.join(self.tables.names)}>"

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, WorldValue):
            return NotImplemented
        if self._keeps_history != other._keeps_history:
            return False
        self._log_read_of_all()
        if other.tables is self.tables:
            return self.numbers == other.numbers
        history = ("history",)
        return self.lines() == other.lines() and self._read(history) == other._read(history)

    def __hash__(self) -> int:
        return hash(self.digest())

    def __copy__(self) -> Self:
        """Return this world, which is immutable. Reads of the copy are thus logged too."""
        return self

    def __deepcopy__(self, memo: object) -> Self:
        return self

    def _parts_to_pickle(self) -> tuple[Any, ...]:
        """Return the arguments that rebuild this world. That counts as reading the whole world."""
        self._log_read_of_all_but_history()
        if self._keeps_history or self._log is not None:
            self._read(("history",))
        return self.tables, self.cells, self.ledger, self.history_number

    @property
    def numbers(self) -> tuple[int, ...]:
        """For the engine: this world as integers, the form in which a search stores it.

        There is one for each process's local state and inbox, then one for the fault state, and one
        for the history.
        """
        self._log_read_of_all_but_history()
        return (*self.cells, self.ledger, self.history_number)
