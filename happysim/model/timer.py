"""Timers that carry data. They are strings, so the rest of the engine needs no special case.

`host.set_timer("lease", job, seconds=30)` sets the timer `lease Job(number=1)`. The string has its
data as an attribute.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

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

# The name, and the least and most seconds, of each timer that a handler has set.
Delays = tuple[tuple[str, float, float], ...]


class DefaultDelay(float):
    """The delay of a timer that was set without one. It says nothing about the protocol."""

    __slots__ = ()


DEFAULT_DELAY = DefaultDelay(1.0)


class DataTimer(str):
    """A timer's name and the data for its handler, as a string: `lease Job(number=1)`."""

    __slots__ = ("data", "name")

    name: str
    data: Frozen

    def __new__(cls, name: str, data: Frozen) -> DataTimer:
        """Create the timer called `name` that carries the frozen value `data`."""
        if name == ANY_TIMER:
            made: DataTimer = str.__new__(_Undeclared, data)
        else:
            made = super().__new__(cls, f"{name} {describe(data)}")
        made.name, made.data = name, data
        return made

    def __reduce__(self) -> tuple[Any, ...]:
        return DataTimer, (self.name, self.data)


class _Undeclared(DataTimer):
    """A timer that only the catch-all handler `@on.timer(ANY_TIMER)` accepts.

    Its text is its own name, as if it had been declared.
    """

    __slots__ = ()


def name_of(timer: str) -> str:
    """Return the name that `timer` was declared with in `@on.timer(name)`."""
    return timer.name if type(timer) is DataTimer else timer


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
