"""The callbacks that a connected object has passed to `schedule`, and the names of their timers.

A callback refers to parts of the object, so both must be in one snapshot. So the pending callbacks
are kept in an attribute of the object. Its node sets one timer for each.

Nothing here counts: a timer is named after its callback, and its name is free again once it has
fired. A handle is known by its identity, so an old one never cancels a later timer of its name.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Iterator
from datetime import timedelta
from functools import partial
from types import BuiltinMethodType, FunctionType, MethodType, ModuleType
from typing import Any, NamedTuple

from happysim.content.snapshots.displayed_text import SCHEDULED
from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import ProtocolError
from happysim.model.host import seconds_pair
from happysim.model.script import not_negative
from happysim.sandbox.cpython import closure_of

NO_DELAY = (0.0, 0.0)
# A string argument is part of a timer's name only if it is one short word, as a node's name is.
_WORD = re.compile(r"[\w.:-]{1,24}")
# A larger integer may be a timestamp or an address, which differ between runs.
_NUMBER_MAX = 1 << 31
_USAGE = (
    "it takes a delay in seconds, a function, and its arguments. If the object calls it in another "
    "way, pass it a wrapper such as `lambda function, ms: schedule(ms / 1000, function)`"
)


class Pending(NamedTuple):
    """A `callback` that has yet to run, and its `handle`. It `is_immediate` if it has no delay."""

    handle: Any
    callback: Callable[[], Any]
    is_immediate: bool


class Schedule:
    """The `pending` callbacks of an object by the name of their timer, during one call.

    `delays` has the range of seconds of each one that this call has scheduled.
    """

    def __init__(self, made: Any) -> None:
        self.pending: dict[str, Pending] = {} if made is None else dict(vars(made)[SCHEDULED])
        self.delays: dict[str, tuple[float, float]] = {}

    def free_name(self, callback: Any, taken: Container[str]) -> str:
        """Return a name for the timer of `callback` that is neither pending nor `taken`."""
        base = _name_of(callback)
        name = base
        number = 1
        while name in self.pending or name in taken:
            number += 1
            name = f"{base}#{number}"
        return name

    def add(self, handle: Any, callback: Callable[[], Any], delay: tuple[float, float]) -> None:
        """Let the timer of `handle` run `callback` after `delay`."""
        self.pending[handle.timer] = Pending(handle, callback, delay == NO_DELAY)
        self.delays[handle.timer] = delay

    def has(self, handle: Any) -> bool:
        """Return whether the callback of `handle` is pending."""
        return handle.timer in self.pending and self.pending[handle.timer].handle is handle

    def remove(self, timer: str) -> Callable[[], Any]:
        """Remove the callback of `timer`, and return it."""
        removed = self.pending.pop(timer)
        removed.handle.timer = None
        return removed.callback

    def store(self, made: Any) -> tuple[str, ...]:
        """Keep the pending callbacks in the object `made`, and return the timers that should run.

        Callbacks without a delay run in order, so only the first has a timer. The others are
        sorted, because the order in which they were scheduled must not distinguish states.
        """
        immediate = [timer for timer, pending in self.pending.items() if pending.is_immediate]
        delayed = sorted(timer for timer in self.pending if timer not in immediate)
        try:
            attributes = vars(made)
        except TypeError:
            kind = type(made).__name__
            raise ProtocolError(
                f"connect: `schedule` keeps its callbacks in an attribute of the object, but a "
                f"{kind} takes no new attributes; construct a subclass, `class Mine({kind}): pass`"
            ) from None
        attributes[SCHEDULED] = {timer: self.pending[timer] for timer in (*delayed, *immediate)}
        return *delayed, *immediate[:1]


def checked_delay(delay: Any, callback: Any) -> tuple[float, float]:
    """Return `delay` as a range of seconds. Raises `ProtocolError` for bad `schedule` arguments."""
    if isinstance(delay, timedelta):
        delay = delay.total_seconds()
    if not (isinstance(delay, int | float | tuple) and callable(callback)):
        raise ProtocolError(
            f"a connected object called `schedule` with the delay {Snapshot.of(delay)!r:.40} and "
            f"the callback {Snapshot.of(callback)!r:.40}; {_USAGE}"
        )
    # As in asyncio, a negative delay counts as 0: its deadline has passed.
    return seconds_pair(not_negative(delay), "a connected object called `schedule`")


def _name_of(callback: Any) -> str:
    """Return a name such as `Raft.resend(b,3)`, which has no spaces.

    The arguments keep the timers for several peers apart, whatever the order of their scheduling.
    """
    arguments: list[Any] = []
    while isinstance(callback, partial):
        arguments[:0] = [*callback.args, *callback.keywords.values()]
        callback = callback.func
    if isinstance(callback, FunctionType):
        # Sorted, because the order of a closure's cells is up to the compiler.
        arguments += [value for _, value in sorted(closure_of(callback).items())]
        arguments += callback.__defaults__ or ()
    words = ",".join(_words(arguments))
    title = _title_of(callback)
    return f"{title}({words})" if words else title


def _title_of(callback: Any) -> str:
    """Return the name of `callback`, after that of its class or of the function that defines it."""
    name = getattr(callback, "__name__", None)
    if not isinstance(name, str):
        return type(callback).__name__
    is_bound = isinstance(callback, MethodType | BuiltinMethodType)
    if is_bound and not isinstance(callback.__self__, type | ModuleType):
        outer = [type(callback.__self__).__name__]
    else:
        # This skips `<locals>`, and `<listcomp>`, which only Python 3.11 has.
        path = getattr(callback, "__qualname__", "").split(".")
        outer = [part for part in path[:-1] if part.isidentifier()]
    return ".".join([*outer[-1:], re.sub(r"\W", "", name)])


def _words(arguments: list[Any]) -> Iterator[str]:
    for argument in arguments:
        is_word = type(argument) is str and _WORD.fullmatch(argument)
        if is_word or (type(argument) is int and abs(argument) < _NUMBER_MAX):
            yield str(argument)
