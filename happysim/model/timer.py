"""Timers that carry data: to all that sets, orders, records and draws timers they are texts.

`host.set_timer("lease", job, seconds=30)` sets the timer `lease Job(number=1)`. Its data travels in
that text as an attribute, so whatever holds the timer holds the data.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

from happysim.content.describe import describe
from happysim.content.freeze import Frozen

# The handler for this name gets the undeclared timers of a node. Their data is their name.
ANY_TIMER = "*"


class DataTimer(str):
    """A timer by its name and its data, which its handler is given: `lease Job(number=1)`."""

    __slots__ = ("data", "name")

    name: str
    data: Frozen

    def __new__(cls, name: str, data: Frozen) -> DataTimer:
        """`data` is frozen."""
        if name == ANY_TIMER:
            made: DataTimer = str.__new__(_Undeclared, data)
        else:
            made = super().__new__(cls, f"{name} {describe(data)}")
        made.name, made.data = name, data
        return made

    def __reduce__(self) -> tuple[Any, ...]:
        return DataTimer, (self.name, self.data)


class _Undeclared(DataTimer):
    """A timer of `ANY_TIMER`. Its text is its own name, as if it had been declared."""

    __slots__ = ()


def name_of(timer: str) -> str:
    """The name that a timer was declared with: `@on.timer(name)`."""
    return timer.name if type(timer) is DataTimer else timer


def named(name: str, timers: Iterable[str]) -> list[str]:
    """Those of the timers that have a name and carry data."""
    return [each for each in timers if type(each) is DataTimer and each.name == name]


def is_named(text: str, names: Collection[str]) -> bool:
    """True for the text of a timer that has one of the names, whatever data it carries."""
    if ANY_TIMER in names:
        return True
    return text in names or any(text.startswith(f"{name} ") for name in names)
