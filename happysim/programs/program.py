"""`program`: an asyncio program as a process of a world; `recorded`: its calls as a client."""

from __future__ import annotations

import inspect
import math
import os
import pkgutil
import sys
import time
from collections.abc import Awaitable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import count
from typing import Any, TypeVar

from happysim.content.freeze import freeze, thaw
from happysim.errors import FreezeError, ProtocolError
from happysim.model.host import check_immutable, seconds_pair
from happysim.programs.config import EVERYWHERE, US_PER_S, RealClocks, Start
from happysim.programs.heap.fingerprint_rules import tell_parts
from happysim.programs.heap.reachable import is_followed
from happysim.programs.net import asgi
from happysim.programs.schedulers.node import Program
from happysim.programs.shims.file_calls import lead_files
from happysim.programs.shims.libraries import lead_libraries
from happysim.programs.shims.time_and_random import ProgramSurroundings
from happysim.sandbox.cpython import dict_of
from happysim.sandbox.early_bindings import gated
from happysim.sandbox.intercept import here, surrounded, watch
from happysim.sandbox.ownership import Owner, Ownership

__all__ = ["Program", "program", "recorded"]
_T = TypeVar("_T")


def program(  # noqa: PLR0913 - each is a keyword that a user sets alone
    name: str,
    target: Any,
    *arguments: Any,
    latency: float | tuple[float, float] = (0.0, 0.1),
    slow: float | Mapping[str, float] = 0.0,
    cancels: int = 0,
    cuts: int = 0,
    overlaps: float = 1,
    window: int = 256 * 1024,
    folder: str | os.PathLike[str] | None = None,
    daemon: bool = False,
    preemptions: int = 0,
    cancellable: Sequence[str] = (),
    reorder_timers: bool = True,
    real_clocks: bool = False,
    shutdown_after: float | tuple[float, float] | None = None,
) -> Program:
    """Run unmodified asyncio or threaded code as a process. Other programs reach it by `name`.

    `target` is a coroutine function, a plain function, an object with a method `run`, an ASGI app,
    or the name of one of these as "module:name". A program that raises or deadlocks breaks
    `no_handler_raises`.

    Packets and executor jobs take any time within `latency`, in seconds. Sleeps take up to `slow`
    seconds longer than they say: all, or those of some functions, by name. In one run, up to
    `cancels` tasks are cancelled: those that your code created, or those whose task or function
    name is in `cancellable`. Up to `cuts` segments arrive in two parts, and up to `preemptions`
    times a thread is interrupted between two lines. While the program handles one event,
    `overlaps` more may arrive. A writer waits once `window` bytes are unread. Files below `folder`
    are on a virtual disk. A run ends once every program that is not a `daemon` has ended.

    Timers that are due together fire in any order, unless `reorder_timers` is False. The clocks
    start at a fixed time, or with `real_clocks` at the real time of this call. An ASGI app is
    shut down gracefully, as by SIGTERM, after `shutdown_after` seconds.

    Raises `ProtocolError` for an invalid target or option.
    """
    where = f"program {name}"
    if not isinstance(name, str) or not name or not name.isprintable() or set(name) & set(" |~"):
        raise ProtocolError(
            f'program({name!r}, ...): its name comes first, one word such as "shop"'
        )
    target = _imported(target, where) if isinstance(target, str) else target
    main = _main_of(target, arguments, where)
    counts = {"cancels": cancels, "cuts": cuts, "overlaps": overlaps, "window": window}
    counts["preemptions"] = preemptions
    for option, value in counts.items():
        if (type(value) is not int or value < 0) and (option, value) != ("overlaps", math.inf):
            raise ProtocolError(f"{where}: {option}={value!r}; give a whole number of at least 0")
    if isinstance(cancellable, str) or not all(type(each) is str for each in cancellable):
        raise ProtocolError(f'{where}: cancellable={cancellable!r}; give a list, such as ["fetch"]')
    least, most = (round(each * US_PER_S) for each in seconds_pair(latency, f"{where}, latency"))
    slow = slow if isinstance(slow, Mapping) else {EVERYWHERE: slow} if slow else {}
    longer = {
        key: round(seconds_pair(each, f"{where}, slow")[1] * US_PER_S) for key, each in slow.items()
    }
    watch()
    tell_parts()
    lead_libraries()
    lead_files()
    # Plain data is copied, and its sets get an order. Other objects are isolated as globals are.
    with suppress(FreezeError):
        arguments = thaw(freeze(arguments))
    is_app = main is asgi.serve
    if shutdown_after is not None and not is_app:
        raise ProtocolError(f"{where}: shutdown_after= is for an ASGI app; leave it out")
    made = Program(name)  # type: ignore[arg-type]
    vars(made)["happysim_start"] = Start(
        name,
        target,
        main,
        (target, *_shutdown(shutdown_after, where)) if is_app else tuple(map(gated, arguments)),
        is_app,
        (least, most),
        longer,
        cancels,
        cuts,
        overlaps,
        window,
        "" if folder is None else os.path.abspath(folder),  # noqa: PTH100 - it follows no link
        daemon,
        Ownership.of(sys._getframe(1).f_globals.get("__name__"), *_definitions(target)),
        is_plain=not inspect.iscoroutinefunction(main),
        preemptions=preemptions,
        cancellable=tuple(cancellable),
        reorders_timers=reorder_timers,
        real_clocks=surrounded(None, _real_clocks) if real_clocks else None,
    )
    return made


def _shutdown(after: float | tuple[float, float] | None, where: str) -> list[tuple[int, ...]]:
    """Return the argument of `asgi.serve` that says when to shut down, if there is one."""
    if after is None:
        return []
    pair = seconds_pair(after, f"{where}, shutdown_after")
    return [tuple(round(each * US_PER_S) for each in pair)]


def _real_clocks() -> RealClocks:
    """Return the real time, rounded up to a millisecond."""
    readings = time.time_ns(), time.monotonic_ns()  # noqa: TID251 - the user has asked for it
    return RealClocks(*(each + -each % 10**6 for each in readings))


def _definitions(target: Any) -> list[Any]:
    """Return what tells in which packages `target` is defined."""
    if inspect.isroutine(target) or isinstance(target, partial) or _is_local(type(target)):
        return [target]
    # The class of an app is its framework's, so look at the routes and at who holds the object.
    routes = dict_of(dict_of(target).get("router")).get("routes", ())
    endpoints = [each.endpoint for each in routes if hasattr(each, "endpoint")]
    if any(map(_is_local, endpoints)):
        return []
    modules = list(sys.modules.items())
    homes = [name for name, each in modules if id(target) in map(id, [*dict_of(each).values()])]
    others = (getattr(each, "__module__", "") for each in (type(target), *endpoints))
    return homes or [*filter(is_followed, others)]


def _is_local(definition: Any) -> bool:
    return Ownership().of_module(getattr(definition, "__module__", "builtins")) is Owner.USER


def _imported(name: str, where: str) -> Any:
    try:
        return pkgutil.resolve_name(name)
    except (ImportError, AttributeError, ValueError) as error:
        raise ProtocolError(
            f'{where}: {name!r} is not found ({error}); write "module:name", as in "shop:app"'
        ) from None


def _is_app(target: Any) -> bool:
    if inspect.isroutine(target):
        return list(inspect.signature(target).parameters) == ["scope", "receive", "send"]
    is_async = callable(target) and inspect.iscoroutinefunction(type(target).__call__)
    return is_async and len(inspect.signature(target).parameters) == 3


def _main_of(target: Any, arguments: tuple[Any, ...], where: str) -> Any:
    is_async = inspect.iscoroutinefunction(target)
    if not arguments and (is_async or not inspect.isroutine(target)) and _is_app(target):
        asgi.parser()
        return asgi.serve
    is_function = is_async or inspect.isroutine(target) or isinstance(target, partial)
    main: Any = target if is_function else getattr(target, "run", None)
    is_generator = inspect.isgeneratorfunction(main) or inspect.isasyncgenfunction(main)
    if not callable(main) or is_generator:
        if inspect.iscoroutine(target):
            target.close()
        raise ProtocolError(
            f"{where}: {target!r} is not a function, an ASGI app or an object with a method "
            "`run`; give it without calling it: program(name, function, *arguments)"
        )
    try:
        inspect.signature(main, follow_wrapped=False).bind(*arguments)
    except TypeError as error:
        raise ProtocolError(
            f"{where}: {error}; write program(name, function, *arguments)"
        ) from None
    return main


async def recorded(operation: Any, call: Awaitable[_T]) -> _T:
    """Await a call, and record it in the history of clients: `await recorded(Read(), get())`.

    One that raises stays open for ever, for it may still take effect. Outside of a check nothing is
    recorded.
    """
    around = here.surroundings
    if not isinstance(around, ProgramSurroundings):
        return await call
    name = around.loop.start.name
    check_immutable(operation, f"program {name}: the operation")
    lane = next(each for n in count(1) if (each := name + f"/{n}" * (n > 1)) not in around.calls)
    around.calls.add(lane)
    around.records.append(("invoke", lane, operation))
    try:
        result = await call
    except BaseException:
        around.records.append(("abandon", lane, None))
        raise
    finally:
        around.calls.discard(lane)
    check_immutable(result, f"program {name}: the result")
    around.records.append(("complete", lane, result))
    return result
