"""`program`: an asyncio program as a process of a world; `recorded`: its calls as a client."""

from __future__ import annotations

import inspect
import math
import os
import pkgutil
import sys
from collections.abc import Awaitable, Mapping
from contextlib import suppress
from functools import partial
from itertools import count
from typing import Any, TypeVar

from happysim.content.freeze import freeze, thaw
from happysim.errors import FreezeError, ProtocolError
from happysim.model.host import check_immutable, seconds_pair
from happysim.programs.config import EVERYWHERE, US_PER_S, Start
from happysim.programs.heap.fingerprint_rules import tell_parts
from happysim.programs.heap.reachable import is_followed
from happysim.programs.net import asgi
from happysim.programs.schedulers.node import Program
from happysim.programs.shims.file_calls import lead_files
from happysim.programs.shims.libraries import lead_libraries
from happysim.programs.shims.time_and_random import ProgramSurroundings
from happysim.sandbox.cpython import dict_of
from happysim.sandbox.early_bindings import gated
from happysim.sandbox.intercept import here, watch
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
) -> Program:
    """A process that runs code of asyncio as it is. Other programs reach it by its name.

    `target` is a coroutine function, an object with an async `run`, an ASGI app, or the name of
    one of these as "module:name". A program that raises, or waits for ever, breaks
    `no_handler_raises`.

    What is on its way to it takes any time within `latency`, in seconds. Its sleeps take up to
    `slow` seconds longer than they say: all, or those of some functions, by name. In one run up to
    `cancels` of its tasks are cancelled where they wait, and `cuts` segments reach it in two parts.
    Before it has done all that one event has set off, `overlaps` more may reach it.
    A writer waits once `window` bytes are unread. Files below `folder` lie on a disk of its own.
    A run ends once all programs have ended that are no `daemon`.

    Raises `ProtocolError` for a target or an option that is none of these.
    """
    where = f"program {name}"
    if not isinstance(name, str) or not name or not name.isprintable() or set(name) & set(" |~"):
        raise ProtocolError(
            f'program({name!r}, ...): its name comes first, one word such as "shop"'
        )
    target = _imported(target, where) if isinstance(target, str) else target
    main = _main_of(target, arguments, where)
    counts = {"cancels": cancels, "cuts": cuts, "overlaps": overlaps, "window": window}
    for option, value in counts.items():
        if (type(value) is not int or value < 0) and (option, value) != ("overlaps", math.inf):
            raise ProtocolError(f"{where}: {option}={value!r}; give a whole number of at least 0")
    least, most = (round(each * US_PER_S) for each in seconds_pair(latency, f"{where}, latency"))
    slow = slow if isinstance(slow, Mapping) else {EVERYWHERE: slow} if slow else {}
    longer = {
        key: round(seconds_pair(each, f"{where}, slow")[1] * US_PER_S) for key, each in slow.items()
    }
    watch()
    tell_parts()
    lead_libraries()
    if folder is not None:
        lead_files()
    # Plain data is copied, and its sets get an order. Other objects are isolated as globals are.
    with suppress(FreezeError):
        arguments = thaw(freeze(arguments))
    is_app = main is asgi.serve
    made = Program(name)  # type: ignore[arg-type]
    vars(made)["happysim_start"] = Start(
        name,
        target,
        main,
        (target,) if is_app else tuple(map(gated, arguments)),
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
    )
    return made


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
    main: Any = target if is_async else getattr(target, "run", None)
    if not inspect.iscoroutinefunction(main):
        if inspect.iscoroutine(target):
            target.close()
        raise ProtocolError(
            f"{where}: {target!r} is no coroutine function, ASGI app or object with an async "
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
