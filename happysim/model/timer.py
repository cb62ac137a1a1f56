"""Timers that carry data. They are strings, so the rest of the engine needs no special case.

`host.set_timer("lease", job, seconds=30)` sets the timer `lease Job(number=1)`. The string has its
data as an attribute.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable
from typing import Any, NamedTuple

from happysim.content.describe import describe
from happysim.content.freeze import Frozen

# The handler for this name gets the undeclared timers of a node. Their data is their name.
ANY_TIMER = "*"
# The timer of a handler that has waited and can go on. It has no delay, and is not a timeout.
# Saved traces have this name.
WAKE = "wake-in"
# The timer of a client that is about to begin an operation. It has no delay, but under a `Timing`
# it has no deadline either. It is not a timeout. Saved traces have this name.
BEGIN = "call-in"
# The timers of a client script.
SCRIPT_TIMERS = frozenset({"sleep", "timeout"})

# The name, and the least and most seconds, of each timer that a handler has set.
Delays = tuple[tuple[str, float, float], ...]


class DefaultDelay(float):
    """The delay of a timer that was set without one. It says nothing about the protocol."""

    __slots__ = ()


DEFAULT_DELAY = DefaultDelay(1.0)


class OfWait(NamedTuple):
    """Given as the data of a timer: its real `data`, and its `DataTimer.aliases`."""

    data: Any
    aliases: tuple[str, ...]


class DataTimer(str):
    """A timer's name and the data for its handler, as a string: `lease Job(number=1)`.

    The timer of a wait has `aliases`: the names that it gets from its methods, most specific first.
    They are not in its text, so a cache that is keyed by a timer must not depend on them.
    """

    __slots__ = ("aliases", "data", "name")

    name: str
    data: Frozen
    aliases: tuple[str, ...]

    def __new__(cls, name: str, data: Frozen, aliases: tuple[str, ...] = ()) -> DataTimer:
        """Create the timer called `name` that carries the frozen value `data`."""
        if name == ANY_TIMER:
            made: DataTimer = str.__new__(_Undeclared, data)
        else:
            made = super().__new__(cls, f"{name} {describe(data)}")
        made.name = name
        made.data = data
        made.aliases = aliases
        return made

    def __reduce__(self) -> tuple[Any, ...]:
        return DataTimer, (self.name, self.data, self.aliases)


class _Undeclared(DataTimer):
    """A timer that only the catch-all handler `@on.timer(ANY_TIMER)` accepts.

    Its text is its own name, as if it had been declared.
    """

    __slots__ = ()


def name_of(timer: str) -> str:
    """Return the name that `timer` was declared with in `@on.timer(name)`."""
    return timer.name if type(timer) is DataTimer else timer


def aliases_of(timer: object) -> tuple[str, ...]:
    """Return the names that `timer` gets from its methods, if it is the timer of a wait."""
    return timer.aliases if type(timer) is DataTimer else ()


def name_among(timer: str, names: Container[str]) -> str:
    """Return the most specific name of `timer` that is in `names`, or else its declared name."""
    for alias in aliases_of(timer):
        if alias in names:
            return alias
    return name_of(timer)


def named(name: str, timers: Iterable[str]) -> list[str]:
    """Return the `timers` that are called `name` and carry data."""
    return [each for each in timers if type(each) is DataTimer and each.name == name]


def is_wake(text: str) -> bool:
    """Return whether `text` is a `WAKE` timer, with or without its data."""
    return text == WAKE or text.startswith(f"{WAKE} ")


def is_named(text: str, names: Collection[str]) -> bool:
    """Return whether `text` is a timer with one of `names`, with or without data."""
    if ANY_TIMER in names:
        return True
    return text in names or any(text.startswith(f"{name} ") for name in names)
