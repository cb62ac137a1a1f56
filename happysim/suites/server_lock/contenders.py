"""The programs of `server_lock`: contenders that call the user's functions, and a timer."""

import asyncio
import inspect
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from types import SimpleNamespace
from typing import Any, NamedTuple

from happysim.errors import ScenarioError
from happysim.programs.net import calls
from happysim.programs.uncaught import note_set_aside
from happysim.sandbox.intercept import here

# One use of the lock: the seconds that a contender waits before it acquires, works as the holder,
# and then goes on without relying on the lock, before it releases.
Turn = tuple[float, float, float]
# How often a worker starts again while its server is not up. Each wait is twice the last.
_STARTS = 8


class Limits(NamedTuple):
    """How a contender retries, and when it relies on the lock. Times are in seconds.

    Attributes:
        retry: The longest wait before another attempt.
        errors: The number of exceptions that the scenario explains. After more it gives up, because
            its connection may be broken for good.
        slowest: If set, a grant does not count if `acquire` took longer, because a driver that
            waits before a retry can use up a lease.
        slices: It works in so many parts, each of which is a chance to crash.
        startup: Until `acquire` has returned once, it may raise for this long, because the server
            may not be up yet.
        cues: The contenders that it wakes when it gets the lock for the last time.
        awaits_cue: Whether its turns begin only when another contender wakes it.
    """

    retry: float
    errors: float
    slowest: float
    slices: int
    startup: float
    cues: tuple[str, ...]
    awaits_cue: bool


def contender(acquire: Any, release: Any, turns: Sequence[Turn], limits: Limits) -> SimpleNamespace:
    """Return the target of a program that takes its `turns` with the lock.

    Its `grant` is the result of `acquire` while it may rely on the lock, and otherwise None.
    `grants` counts them. It is a namespace because objects of happysim's own classes are not
    restored between runs.
    """
    app = SimpleNamespace(acquire=acquire, release=release, turns=(*turns,), **limits._asdict())
    app.grant, app.grants, app.lingers = None, 0, False
    app.is_async = any(map(inspect.iscoroutinefunction, (acquire, release)))
    app.run = partial(_contend if app.is_async else _without_loop, app)
    return app


def _without_loop(app: SimpleNamespace) -> None:
    with suppress(StopIteration):
        _contend(app).send(None)  # Nothing suspends it.


async def _call(app: SimpleNamespace, function: Callable[..., Any], *arguments: Any) -> Any:
    is_awaitable = inspect.isawaitable(result := function(*arguments))
    if is_awaitable and not app.is_async:
        raise ScenarioError("suites.server_lock: write acquire= or release= with `async def`")
    return await result if is_awaitable else result


async def _sleep(app: SimpleNamespace, seconds: float) -> None:
    if seconds:
        await _call(app, asyncio.sleep if app.is_async else time.sleep, seconds)


async def _contend(app: SimpleNamespace) -> None:
    if app.awaits_cue:
        cue = asyncio.Event() if app.is_async else threading.Event()
        calls.serve(lambda method: cue.set())
        await _call(app, cue.wait)
    await _take_turns(app)
    # The process waits for such threads, which the client library may never end.
    app.lingers = sum(not thread.daemon for thread in threading.enumerate()) > 1


async def _take_turns(app: SimpleNamespace) -> None:
    failures, startup = 0, app.startup
    for waits, works, overruns in app.turns:
        grant, wait = None, waits
        while not grant:
            await _sleep(app, wait)
            wait, began = min(2 * wait or works, app.retry), app.slowest and time.monotonic()
            try:
                grant, startup = await _call(app, app.acquire), 0
            except Exception as error:
                if isinstance(error, ScenarioError) or not (app.errors or startup > 0):
                    raise
                _note(error, "was raised by acquire=, and taken for a failed attempt")
                if startup > 0:
                    startup -= wait
                elif (failures := failures + 1) > app.errors:
                    return
        app.grants += 1
        app.grant = None if app.slowest and time.monotonic() - began > app.slowest else grant
        if app.grants == len(app.turns):
            for name in app.cues:
                calls.send(name, "begin")
        for _ in range(app.slices):
            await _sleep(app, works / app.slices)
        app.grant = None
        await _sleep(app, overruns)
        try:
            await _call(app, app.release, grant)
        except Exception as error:
            if not (app.errors or overruns):
                raise
            _note(error, "was raised by release=, and ignored")


def _note(error: Exception, fate: str) -> None:
    sandbox: Any = here.sandbox
    if not sandbox.loop.is_over:
        note_set_aside(sandbox.loop.config, error, fate)


def timer(*spans: float) -> SimpleNamespace:
    """Return the target of a program that sleeps for each of `spans`, and counts those `passed`."""
    app = SimpleNamespace(passed=0)
    app.run = partial(_count, app, spans)
    return app


async def _count(app: SimpleNamespace, spans: tuple[float, ...]) -> None:
    for each in spans:
        await asyncio.sleep(each)
        app.passed += 1


def until_error(main: Callable[..., Any]) -> Callable[..., Any]:
    """Return a worker's `main` such that an exception ends its process, and is not a violation."""

    def plain(*arguments: Any) -> None:
        try:
            main(*arguments)
        except Exception as error:
            _note(error, "ended a worker")

    async def awaited(*arguments: Any) -> None:
        try:
            await main(*arguments)
        except Exception as error:
            _note(error, "ended a worker")

    return awaited if inspect.iscoroutinefunction(main) else plain


def until_connected(
    main: Callable[..., Any], errors: type[OSError], startup: float
) -> Callable[..., Any]:
    """Return a worker's `main` such that it starts again while its server is not up yet.

    That is after an exception that one of `errors` has caused, for up to `startup` seconds.
    """
    waits = [startup / 2**halvings for halvings in range(_STARTS, 0, -1)]

    def plain(*arguments: Any) -> Any:
        for wait in waits:
            with _suppress_caused_by(errors):
                return main(*arguments)
            time.sleep(wait)
        return main(*arguments)

    async def awaited(*arguments: Any) -> Any:
        for wait in waits:
            with _suppress_caused_by(errors):
                return await main(*arguments)
            await asyncio.sleep(wait)
        return await main(*arguments)

    return awaited if inspect.iscoroutinefunction(main) else plain


@contextmanager
def _suppress_caused_by(errors: type[OSError]) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        if not _is_caused_by(error, errors):
            raise
        _note(error, "ended a worker, which was started again")


def _is_caused_by(error: BaseException | None, errors: type[OSError]) -> bool:
    if error is None or isinstance(error, errors):
        return error is not None
    causes = error.exceptions if isinstance(error, BaseExceptionGroup) else ()
    return any(_is_caused_by(e, errors) for e in (error.__cause__ or error.__context__, *causes))
