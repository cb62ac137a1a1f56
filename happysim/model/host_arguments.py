"""Interprets and checks the arguments of `Host` methods. `where` names the call in errors."""

from __future__ import annotations

from dataclasses import is_dataclass
from inspect import CO_VARARGS, Parameter, Signature
from math import inf
from types import FunctionType
from typing import Any

from happysim.content.freeze import freeze
from happysim.errors import BadArgument, ProtocolError
from happysim.model.counters.freezing import unhashed_copy
from happysim.model.script import Operation, not_negative
from happysim.model.site import Site
from happysim.model.timer import DEFAULT_DELAY, DataTimer, OfWait

# The default of an argument for which None is a valid value.
OMITTED: Any = ...
Delay = float | tuple[float, float]
DEFAULT_RANGE: tuple[float, float] = DEFAULT_DELAY, DEFAULT_DELAY
_NUMBERS = (int, float)

# `inspect` has no overloads: this is the first form, with `data` as a keyword for the second.
SET_TIMER_SIGNATURE = Signature(
    [
        Parameter("self", Parameter.POSITIONAL_OR_KEYWORD),
        Parameter("name", Parameter.POSITIONAL_OR_KEYWORD),
        Parameter("seconds", Parameter.POSITIONAL_OR_KEYWORD, default=1.0),
        Parameter("data", Parameter.KEYWORD_ONLY, default=OMITTED),
    ]
)


def timer_and_delay(
    site: Site, name: str, second: Any, seconds: Any, data: Any, where: str
) -> tuple[str, Any]:
    """Return the timer that a call of `set_timer` names, and its delay as it was given.

    `second` is its second positional argument: the data if `seconds` is given, else the delay.
    """
    if data is not OMITTED:
        seconds = delay_beside_data(second, seconds, where)
    elif seconds is OMITTED:
        seconds = DEFAULT_DELAY if second is OMITTED else second
    else:
        data = second
    check_timer(site, name, where)
    if data is OMITTED:
        return name, seconds
    return timer_with_data(site, name, data, where), seconds


def delay_beside_data(second: Any, seconds: Any, where: str) -> Any:
    """Return the delay of a call of `set_timer` that has `data` as a keyword."""
    if (second is OMITTED) == (seconds is OMITTED):
        raise ProtocolError(
            f"{where}: a timer with data needs a delay, and only one; call "
            "set_timer(name, data, seconds=...)"
        )
    return seconds if second is OMITTED else second


def timer_with_data(site: Site, name: str, data: Any, where: str) -> DataTimer:
    """Return the timer called `name` that carries `data`."""
    data, aliases = data if type(data) is OfWait else (data, ())
    timer = DataTimer(name, freeze(data, f"{where}: the data"), aliases)
    if timer in site.timers:
        raise ProtocolError(f"{where}: there is a timer {str(timer)!r} without data; rename it")
    return timer


def check_timer(site: Site, name: str, where: str) -> None:
    """Raise `ProtocolError` if the node at `site` has no handler for the timer `name`."""
    if not isinstance(name, str | None):
        raise ProtocolError(
            f"{where}: it takes the name of a timer first, not {name!r}; write "
            'host.set_timer("name", seconds=1), and handle it with @on.timer("name")'
        )
    if name not in site.timers:
        known = ", ".join(map(repr, site.timers)) or "none"
        # If the class has timers, another run may name one of them.
        kind = BadArgument if site.timers else ProtocolError
        raise kind(
            f"{where}: no handler for the timer {name!r} (timers here: {known}); add one with "
            f"@on.timer({name!r})"
        )


def seconds_pair(seconds: Any, where: str) -> tuple[float, float]:
    """Return the delay or range `seconds` as a range. Raises `ProtocolError` if it is invalid."""
    delay = seconds if isinstance(seconds, tuple) else (seconds, seconds)
    numbers = len(delay) == 2 and isinstance(delay[0], _NUMBERS) and isinstance(delay[1], _NUMBERS)
    if not numbers or not 0 <= delay[0] <= delay[1] < inf:
        hint = "; to pass data, write set_timer(name, data, seconds=...)"
        is_by_value = all(isinstance(bound, int | float | None) for bound in delay)
        kind = BadArgument if is_by_value and len(delay) == 2 else ProtocolError
        raise kind(
            f"{where}: seconds={seconds!r} is not a delay; give a number, or a pair of numbers "
            f"with 0 <= low <= high{hint if where.endswith('_timer') else ''}"
        )
    return delay


def delay_of_wait(seconds: Any, where: str) -> Any:
    """Return the delay or range `seconds` of a sleep or a timeout, checked as by `seconds_pair`.

    As in asyncio, a negative delay counts as 0: its deadline has passed.
    """
    seconds = not_negative(seconds)
    seconds_pair(seconds, where)
    return seconds


def check_immutable(value: object, what: str) -> None:
    """Raise `ProtocolError` if `value` is mutable. `what` names it in the message."""
    try:
        hash(unhashed_copy(value))
    except TypeError:
        advice = "use a tuple for a list, a frozenset for a set, a tuple of pairs for a dict"
        if type(value).__hash__ is None and is_dataclass(value):
            advice = "declare its class with @message or @dataclass(frozen=True)"
        raise ProtocolError(f"{what} is a mutable {type(value).__name__}; {advice}") from None


def takes(function: FunctionType, count: int) -> bool:
    """Return whether `function` can be called with `count` positional arguments."""
    # This is much faster than a signature.
    code = function.__code__
    if code.co_kwonlyargcount > len(function.__kwdefaults__ or ()):
        return False
    if count < code.co_argcount - len(function.__defaults__ or ()):
        return False
    return count <= code.co_argcount or bool(code.co_flags & CO_VARARGS)


def process_of(operation: Operation) -> str:
    """Return the name of the script or program that gets the response to `operation`.

    For a call by a program's task, such as `shop~2`, that is the program: `shop`.
    """
    client = operation.client
    return client.partition("~")[0] if "~" in client else client
