"""Client scripts: generators that yield requests and are sent the answers.

A generator cannot be copied, so its state *is* the tuple of answers sent into it so far; it is
rebuilt by running it again on them. A script must therefore depend on its arguments and answers
only.

A search rebuilds a script for each step, a simulation keeps it running; both drive it through
`LiveScript`, so that they cannot differ.
"""

from __future__ import annotations

import ast
import inspect
import sys
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from math import isfinite
from types import CodeType
from typing import Any, ClassVar, TypeVarTuple

from happysim.content.as_code import call_code
from happysim.content.error_lines import at_line
from happysim.content.freeze import Frozen, freeze, thaw
from happysim.content.stable_set import listed_in_order
from happysim.content.wrong_calls import explained
from happysim.errors import BadArgument, ProtocolError
from happysim.model.awaited import Awaited
from happysim.model.caught_errors import (
    ErrorLog,
    LoggedError,
    caught_errors,
    logged,
    runs_step,
)
from happysim.model.latency import NS_PER_S
from happysim.model.site import Site
from happysim.sandbox.source_files import definitions_of

_CLOSINGS_MAX = 16
# The name of the action in which a script only chooses, and the most choices of one step. A loop
# of choices would otherwise have infinitely many outcomes.
CHOOSE, _CHOICES_MAX = "choose", 8
_Arguments = TypeVarTuple("_Arguments")

ScriptFunction = Callable[..., Any]


@dataclass(frozen=True)
class Request(Awaited):
    """Send `message` to the node named `to`, and wait at most `timeout_ns` for its response."""

    to: str
    message: Any
    timeout_ns: int | None = None


@dataclass(frozen=True)
class Post(Awaited):
    """Send `message` to the node named `to`, without waiting for a response."""

    to: str
    message: Any


@dataclass(frozen=True)
class Sleep(Awaited):
    """Wait for a time between `low_ns` and `high_ns`."""

    low_ns: int
    high_ns: int


@dataclass(frozen=True)
class Choose(Awaited):
    """Take one of the distinct `options`. `frozen` has their frozen forms, in the same order."""

    frozen: tuple[Frozen, ...] = field(repr=False)
    options: tuple[Any, ...] = field(compare=False)


Asked = Request | Post | Sleep | Choose


def continues_choosing(asked: Asked | None, posted: object, count: int) -> bool:
    """Return whether a step that has made `count` choices also makes the one that is `asked` now.

    `posted` has the one-way messages that the script has sent since the last of them.
    """
    return isinstance(asked, Choose) and not posted and count < _CHOICES_MAX


def sends_with_choices(asked: Asked | None, posted: object) -> bool:
    """Return whether choices that led to `asked` and `posted` are part of the step that sends it.

    Otherwise they are a step of their own, the action `CHOOSE`.
    """
    return isinstance(asked, Request | Post) and not posted


@dataclass(frozen=True)
class TimedOut:
    """The result of a `call` that got no response before its timeout. It is falsy.

    The call is indeterminate (Jepsen's `:info`): it may still take effect, now or later, and it
    stays open in the history. Use `isinstance` to distinguish it from a falsy response.

    It is also the result if a remote method raises `TimeoutError` or `ConnectionError`. It then
    has the attributes `error` and `message`, like `Rejected`.
    """

    def __bool__(self) -> bool:
        return False


@dataclass(frozen=True, eq=False)
class PassedOn(TimedOut):
    """The response of a remote method that passes on a timeout or a lost connection.

    `error` names the exception's class, and `message` is its text. It equals `TimedOut()`.
    """

    error: str
    message: str

    def __eq__(self, other: object) -> bool:
        if isinstance(other, PassedOn):
            return (self.error, self.message) == (other.error, other.message)
        return isinstance(other, TimedOut)

    def __hash__(self) -> int:
        return hash(TimedOut())


# Saved traces show each exception that is sent to a script by this name.
PassedOn.__name__ = "Rejected"


def ending_of(value: Any) -> str:
    """Return the event of the history for a call whose response has `value`."""
    return "abandon" if type(value) is PassedOn else "complete"


def call(to: str, message: Any, timeout: float | None = None) -> Request:
    """Send a request to a node and wait for the response: `value = yield call("server", Read())`.

    A `Script` yields the call, and a coroutine in a `program` or under `spawn` awaits it. The
    result is the value that the node passes to `Host.respond`.

    Args:
        to: The name of the node.
        message: The request.
        timeout: Seconds to wait, by default forever. After a timeout the result is `TimedOut()`,
            and a late response is ignored. A search is untimed, so it fires the timeout at every
            possible step while the call is open.

    Raises:
        ProtocolError: If `timeout` is not a number. A negative one counts as 0.
    """
    if timeout is None:
        return Request(to, message)
    what = f"call(..., timeout={timeout!r})"
    (timeout_ns,) = _nanoseconds((not_negative(timeout),), what, "timeout=2.0")
    return Request(to, message, timeout_ns)


def post(to: str, message: Any) -> Post:
    """Send a one-way `message` to the node named `to`: `yield post("log", Line())`.

    The script continues at once, and the result is None. The receiver has no `Host.operation` to
    respond to, and the message is not recorded in the history.
    """
    return Post(to, message)


def sleep(seconds: float | tuple[float, float]) -> Sleep:
    """Pause a client script: `yield sleep(0.5)`.

    A search is untimed, so the script can wake at any step. The result is None.

    Args:
        seconds: The delay, or a `(low, high)` range to draw it from.

    Raises:
        ProtocolError: If `low` is greater than `high`. A negative delay counts as 0.
    """
    pair = not_negative(seconds if isinstance(seconds, tuple) else (seconds, seconds))
    example = "sleep(0.5) or sleep((0.1, 0.5))"
    times = _nanoseconds(pair, f"sleep({seconds!r})", example)
    if len(times) != 2 or times[0] > times[1]:
        kind = BadArgument if len(times) == 2 else ProtocolError
        raise kind(f"sleep({seconds!r}) is not a range of seconds; write {example}")
    return Sleep(*times)


def choose(options: Iterable[Any]) -> Choose:
    """Make a nondeterministic choice in a client: `server = yield choose(["n1", "n2"])`.

    The result is one of `options`. A search explores each distinct option, and a simulation draws
    one. A coroutine in a `program` or under `spawn` awaits it.

    Choices are part of the step that sends the next request: `invoke c1 -> n2 Read() as call 1
    choosing 'n2'`. If no request follows, they are a step that takes no time, `act c1 choose`.

    Args:
        options: Plain data, such as names, commands, or requests to yield next.

    Raises:
        ProtocolError: If `options` is empty, is a string, or is not a collection of plain data.
    """
    if isinstance(options, str | bytes) or not isinstance(options, Iterable):
        kind = BadArgument if options is None else ProtocolError
        raise kind(
            f"choose({options!r:.60}): give a collection of options, as in choose(['n1', 'n2'])"
        )
    distinct: dict[Frozen, Any] = {}
    for option in listed_in_order(options) if isinstance(options, set | frozenset) else options:
        distinct.setdefault(freeze(option, "an option of choose"), option)
    if not distinct:
        raise BadArgument("choose: nothing to choose from; give at least one option")
    return Choose(tuple(distinct), tuple(distinct.values()))


def not_negative(seconds: Any) -> Any:
    """Return the delay or range `seconds`, with 0 for each negative number."""
    if isinstance(seconds, tuple):
        return tuple(map(not_negative, seconds))
    return 0 if isinstance(seconds, int | float) and seconds < 0 else seconds


def _nanoseconds(seconds: tuple[float, ...], what: str, example: str) -> tuple[int, ...]:
    for each in seconds:
        number = isinstance(each, int | float) and not isinstance(each, bool)
        if not number or not isfinite(each):
            kind = BadArgument if number or each is None else ProtocolError
            raise kind(f"{what}: {each!r} is not a number of seconds; write {example}")
    return tuple(round(each * NS_PER_S) for each in seconds)


@dataclass(frozen=True)
class Operation:
    """Identifies a client's call, so that a node can respond to it later. See `Host.operation`.

    Attributes:
        client: The name of the client.
        number: The number of the call among that client's calls, starting at 1.
    """

    client: str
    number: int

    # Whether the client is a node, whose handler awaits `Host.call`.
    _is_of_node: ClassVar[bool] = False


@dataclass(frozen=True)
class Response:
    """The message that carries `value` back to a client, as the response to its call `number`."""

    number: int
    value: Any


@explained
class Script:
    """A client written as a generator, which yields requests and receives the responses.

    Example::

        def writer(value: int) -> Generator[Any, Any, None]:
            yield call("server", Write(value))
            seen = yield call("server", Read())

        World.of(Server("server"), Script("c1", writer, 1))

    The generator can yield `call`, `post`, `sleep` and `happysim.clients.choose`, and has at most
    one call open at a time. Sending a request and receiving its response are separate steps. The
    calls and responses form `World.history`.

    A search restores a script by running it again, so it must depend only on its arguments and on
    the values that it is sent.

    If the class of a response has a method `__bind__(outbox)`, the generator receives the result of
    that method instead. Requests appended to the list `outbox` are sent one-way in the same step,
    as in `grant.release()`. If such a request is also yielded, it is an ordinary call.

    Args:
        name: The client's unique name.
        function: A generator function. Pass the function, not the result of calling it.
        arguments: The arguments for `function`. They must be plain data.

    Raises:
        ProtocolError: If `function` is not callable, or it makes a request without yielding it.
    """

    def __init__(
        self,
        name: str,
        function: Callable[[*_Arguments], Iterator[object]],
        *arguments: *_Arguments,
    ) -> None:
        if not callable(function):
            what = "a generator" if isinstance(function, Generator) else repr(function)
            raise ProtocolError(
                f"script {name}: {what} is not a generator function; give the function, without "
                "calling it, and its arguments after it: Script(name, function, *arguments)"
            )
        if inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function):
            error = ProtocolError(
                f"script {name}: a script is a generator function; remove `async`, and write "
                "`yield` for `await`, as in `answer = yield call(node, message)`"
            )
            code = getattr(function, "__code__", None)
            raise error if code is None else at_line(error, code, code.co_firstlineno)
        _check_yields(name, function)
        self.name = name
        self.function: ScriptFunction = function
        self.arguments: Frozen = freeze(arguments, f"arguments of script {name}")


class Calls(Script):
    """A client that makes `calls`, pairs of a node and a request, one after the other.

    With a `timeout` in seconds, it goes on to the next call if one is not answered by then.
    """

    def __init__(
        self, name: str, calls: Iterable[tuple[str, Any]], timeout: float | None = None
    ) -> None:
        super().__init__(name, _calling, list(calls), timeout)

    def __repr__(self) -> str:
        calls, timeout = thaw(self.arguments)
        optional = [] if timeout is None else [timeout]
        return call_code("Calls", self.name, calls, *optional)


def _calling(calls: list[tuple[str, Any]], timeout: float | None) -> Iterator[object]:
    for to, message in calls:
        yield call(to, message, timeout)


def _check_yields(name: str, function: ScriptFunction) -> None:
    """Raise `ProtocolError` if the script `function` creates a request without yielding it."""
    code = getattr(function, "__code__", None)
    if isinstance(code, CodeType) and code.co_flags & inspect.CO_GENERATOR:
        known = getattr(function, "__globals__", {})
        makers = (call, post, sleep, choose)
        used = {name for name in code.co_names if any(known.get(name) is each for each in makers)}
        if said := _not_yielded(code, frozenset(used)):
            raise ProtocolError(f"script {name}, {said} does nothing by itself; yield it")


@cache
def _not_yielded(code: CodeType, makers: frozenset[str]) -> str:
    """Return the line and source of the first request that `code` creates and then discards.

    `makers` are the names of the functions that create requests, such as `call`. Return "" if there
    is no such line, or no source.
    """
    for each in (node for definition in definitions_of(code) for node in ast.walk(definition)):
        if isinstance(each, ast.Expr) and isinstance(each.value, ast.Call):
            made = each.value.func
            if isinstance(made, ast.Name) and made.id in makers:
                return f"line {each.lineno}: `{ast.unparse(each)}`"
    return ""


class LiveScript:
    """A running script: `start` it, then pass it the `answer` to each request.

    Both return the next request, which is also in `request`, or None if the script has finished. A
    `Request` is answered with its response or `TimedOut()`, a `Choose` with a thawed option, and a
    `Post` or a `Sleep` with None. `posted` holds the one-way messages sent since the previous
    request. `number` counts the calls from 1, including the current one, like `Operation.number`.

    The script may mutate an answer, so pass it a copy. Its exceptions propagate. `ProtocolError` is
    raised if it yields something other than a request, or if it has caught an error of happysim.
    With a `site`, a request for a wrong receiver raises `BadArgument` at its `yield`.
    """

    # Gives a sleep or a timeout the range of nanoseconds that a timing declares for it.
    delay_of: Callable[[str, int, int], tuple[int, int]] | None = None

    def __init__(self, script: Script, site: Site | None = None) -> None:
        self.script = script
        self._site = site
        self._errors: ErrorLog = ()
        self.request: Asked | None = None
        self.posted: tuple[Request | Post, ...] = ()
        self.number = 0
        self.result: Any = None  # the script's return value
        self._outbox: list[Any] = []
        self._generator: Generator[Any, Any, Any] = script.function(*thaw(script.arguments))
        if not isinstance(self._generator, Generator):
            raise ProtocolError(
                f"script {script.name}: {script.function.__name__} is not a generator function; "
                "write `answer = yield call(node, message)` in it"
            )

    def start(self) -> Asked | None:
        """Run the script up to its first request, and return that request."""
        return self._advance(lambda: next(self._generator))

    def answer(self, value: Any) -> Asked | None:
        """Pass `value` as the answer to the current request, and run to the next one."""
        if isinstance(self.request, Choose):
            # The script gets its own object back, not a copy.
            value = self.request.options[self.request.frozen.index(freeze(value))]
        elif bind := getattr(type(value), "__bind__", None):
            value = bind(value, self._outbox)
        return self._advance(lambda: self._generator.send(value))

    def close(self) -> None:
        """Abandon the script. The effects of its `finally` blocks are not part of the run."""
        # One that yields in a `finally` block is closed once more for each such yield.
        for _ in range(_CLOSINGS_MAX):
            with suppress(Exception):
                self._generator.close()
                return

    def __del__(self, is_finalizing: Callable[[], bool] = sys.is_finalizing) -> None:
        # There is no generator if the constructor raised early, and no globals once Python exits.
        if hasattr(self, "_generator") and not is_finalizing():
            self.close()

    def _log_error(self, error: BaseException, is_returned: bool = False) -> None:
        self._errors = logged(self._errors, LoggedError(error))

    @runs_step("self")
    def _run(self, run: Callable[[], Any]) -> Any:
        """Return what the script yields in `run`. An error that it has caught is raised instead."""
        try:
            asked = run()
            while error := self._bad_receiver(asked):
                asked = self._generator.throw(error)
            return asked
        finally:
            if self._errors:
                log, self._errors = self._errors, ()
                for caught in caught_errors(log, self._site):
                    raise caught

    def _bad_receiver(self, asked: object) -> BadArgument | None:
        if self._site is None or not isinstance(asked, Request | Post):
            return None
        what = f"call {self.number + 1}" if isinstance(asked, Request) else "a message"
        where = f"script {self.script.name}, {what}"
        error = self._site.receiver_error(asked.to, asked.message, where)
        return error if isinstance(error, BadArgument) else None

    def _advance(self, run: Callable[[], Any]) -> Asked | None:
        try:
            asked = self._run(run)
        except StopIteration as ended:
            asked, self.result = None, ended.value
        else:
            self._check(asked, (Request, Post, Sleep, Choose), "yielded")
        posted = [each for each in self._outbox if each is not asked]
        self._outbox.clear()
        for each in posted:
            self._check(each, (Request, Post), "put into the outbox")
        if self.delay_of and isinstance(asked, Sleep):
            asked = Sleep(*self.delay_of("sleep", asked.low_ns, asked.high_ns))
        elif self.delay_of and isinstance(asked, Request) and (ns := asked.timeout_ns) is not None:
            low, high = self.delay_of("timeout", ns, ns)
            asked = Request(asked.to, asked.message, min(max(ns, low), high))
        self.request, self.posted = asked, tuple(posted)
        self.number += isinstance(asked, Request)
        return self.request

    def _check(self, asked: object, kinds: tuple[type, ...], did: str) -> None:
        if not isinstance(asked, kinds):
            raise ProtocolError(
                f"script {self.script.name} {did} a {type(asked).__name__}; yield call(node, "
                "message), post(node, message), sleep(seconds) or choose(options)"
            )
