"""A property that keeps something between its calls, in a global or a mutable default, found out.

A search calls a property once for each combination of what it reads, in an order of its own. So one
that says something else the next time has judged nothing. It is asked again what it was asked
before: a few questions, evenly spread by the logarithm of their number, so that this costs nothing
that can be measured. What a property keeps and never lets on is not found.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from happysim.spec.property import PropertyError
from happysim.worlds.world import World

STATELESS = (
    "a property must not keep state between calls (in a global, a mutable default or an "
    "attribute): make it depend only on its worlds, or write a @monitor, which can keep state"
)

_TIMES = 8


class AskedAgain:
    """Keeps some of the questions that a function of worlds was asked, and whether all was well."""

    def __init__(self, name: str, judge: Callable[..., str | None]) -> None:
        self.name, self.judge, self.ended = name, judge, EndedLog(name)
        self._count = 0
        self._kept: list[tuple[Sequence[World], bool]] = []

    def note(self, worlds: Sequence[World], is_well: bool) -> None:
        """Keep the questions numbered 1, 2, 4, 8 and so on, and ask those before them again."""
        self._count += 1
        if self._count & (self._count - 1) == 0:
            self.ask()
            self._kept.append((worlds, is_well))

    def ask_at_end(self) -> None:
        """As `ask`; the first question several times, for the sake of what counts its calls."""
        self.ask(*self._kept[:1] * _TIMES)

    def ask(self, *more: tuple[Sequence[World], bool]) -> None:
        """Raise `PropertyError` where something else is said now."""
        for worlds, was_well in (*self._kept, *more):
            watched = [world.watched([]) for world in worlds]
            is_well = self.judge(*watched) is None
            for world in watched:
                world.end_watch(self.ended)
            if is_well != was_well:
                raise self.contradiction(was_well)

    def contradiction(self, was_well: bool) -> PropertyError:
        """Return the error for a result that differs from the earlier one in the same state."""
        said = [("failed", "passed")[each] for each in (was_well, not was_well)]
        return PropertyError(
            f"property {self.name} {said[0]} and later {said[1]} in the same state; {STATELESS}"
        )


class EndedLog:
    """Stands in the place of the log of a world once its judgement is over."""

    def __init__(self, name: str) -> None:
        self.name = name

    def append(self, key: tuple[Any, ...]) -> None:
        """Raise `PropertyError`, except where a kept world or view is only compared."""
        if key[0] not in _COMPARED:
            raise PropertyError(
                f"property {self.name} reads a world that it was given in an earlier call; "
                f"{STATELESS}"
            )


# What `==` and `hash` read: a cache of worlds or views is no harm.
_COMPARED = frozenset({"state", "all", "history"})
