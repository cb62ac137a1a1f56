"""The programs of `server_lock`: contenders that call the user's functions, and a timer."""

import asyncio
import inspect
import time
from collections.abc import Callable, Sequence
from contextlib import nullcontext, suppress
from functools import partial
from types import SimpleNamespace
from typing import Any

from happysim.errors import ScenarioError

# One use of the lock: the seconds that a contender waits before it acquires, works as the holder,
# and then goes on without relying on the lock, before it releases.
Turn = tuple[float, float, float]


def contender(acquire: Any, release: Any, turns: Sequence[Turn], **limits: Any) -> SimpleNamespace:
    """Return the target of a program that takes its `turns` with the lock.

    Its `grant` is the result of `acquire` while it may rely on the lock, and otherwise None.
    `grants` counts them. It is a namespace because objects of happysim's own classes are not
    restored between runs.

    There are four `limits`. `retry` is the longest wait before another attempt. `errors` is the
    number of exceptions that injected faults explain; after more it gives up, because its
    connection may be broken for good. If `slowest` is set, a grant does not count if `acquire` took
    longer, because a driver that waits before a retry can use up a lease. It works in so
    many `slices`, each of which is a chance to crash.
    """
    app = SimpleNamespace(grant=None, acquire=acquire, release=release, turns=(*turns,), **limits)
    app.grants = 0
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
    failures = 0
    for waits, works, overruns in app.turns:
        grant, wait = None, waits
        while not grant:
            await _sleep(app, wait)
            wait, began = min(2 * wait or works, app.retry), app.slowest and time.monotonic()
            try:
                grant = await _call(app, app.acquire)
            except Exception as error:
                if not app.errors or isinstance(error, ScenarioError):
                    raise
                if (failures := failures + 1) > app.errors:
                    return
        app.grants += 1
        app.grant = None if app.slowest and time.monotonic() - began > app.slowest else grant
        for _ in range(app.slices):
            await _sleep(app, works / app.slices)
        app.grant = None
        await _sleep(app, overruns)
        with suppress(Exception) if app.errors or overruns else nullcontext():
            await _call(app, app.release, grant)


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
        with suppress(Exception):
            main(*arguments)

    async def awaited(*arguments: Any) -> None:
        with suppress(Exception):
            await main(*arguments)

    return awaited if inspect.iscoroutinefunction(main) else plain
