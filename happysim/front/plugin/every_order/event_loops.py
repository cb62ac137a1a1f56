"""Decides whether the checker's event loop can replace the one that a test suite asks for."""

from __future__ import annotations

import asyncio
import gc
import socket
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from types import FrameType, FunctionType, ModuleType
from typing import Any, NoReturn

import pytest

from happysim.programs.errors import ProgramError
from happysim.programs.shims.threads import loop_for_plugin

_STOCK = (asyncio.SelectorEventLoop, getattr(asyncio, "ProactorEventLoop", None))
# How far from the value of a fixture to look for real I/O, in references and in objects.
_DEPTH, _OBJECTS_MAX = 5, 2000
_REAL = (asyncio.AbstractEventLoop, socket.SocketType)
_SHARED = (type, ModuleType, FunctionType, FrameType, pytest.Config, pytest.FixtureRequest)
_ONLY_ASYNCIO = "only asyncio's event loop is emulated"


def in_place_of(loop: Any, source: str) -> Callable[[], Any] | None:
    """Return a function that gives a run's own event loop the settings of the real `loop`.

    `source` says in errors where `loop` came from. Returns None if `loop` has pending work or is
    patched; its fixture then has to be repeated in each run.
    """
    if type(loop) not in _STOCK:
        kind = f"{type(loop).__module__}.{type(loop).__qualname__}"
        return partial(_reject, f"gets a {kind} from {source}")
    is_patched = any(hasattr(type(loop), name) for name in vars(loop))
    if loop._ready or loop._scheduled or loop._default_executor or is_patched:
        return None
    return partial(_own_loop, loop.get_task_factory(), loop.get_exception_handler())


def _own_loop(task_factory: Any, handler: Any) -> asyncio.AbstractEventLoop:
    loop: asyncio.AbstractEventLoop = loop_for_plugin()
    if task_factory is not None:
        loop.set_task_factory(task_factory)
    if handler is not None:
        loop.set_exception_handler(handler)
    return loop


def _reject(what: str) -> NoReturn:
    loop: Any = loop_for_plugin()
    loop.reject(what, _ONLY_ASYNCIO)
    raise AssertionError("unreachable")


def is_tied_to_real_io(value: Any) -> bool:
    """Return whether `value` is or refers to a real event loop or socket, which no run can use."""
    level = [value]
    for _ in range(_DEPTH):
        if any(issubclass(type(each), _REAL) for each in level):
            return True
        level = [each for each in level if not issubclass(type(each), _SHARED)]
        level = gc.get_referents(*level)[:_OBJECTS_MAX]
    return False


def is_default(**given: Any) -> bool:
    """Return whether the arguments of pytest-asyncio's runner ask for asyncio's own loop."""
    policy = type(given.get("event_loop_policy")).__module__
    return policy.startswith("asyncio.") and given.get("_asyncio_loop_factory") is None


def lazy_runner(**given: Any) -> Iterator[asyncio.Runner]:
    """Replace the runner fixture of pytest-asyncio by one that creates its loop only if used."""
    runner = asyncio.Runner()
    yield runner
    runner.close()


def of_plugins(item: pytest.Function) -> Callable[[], Any] | None:
    """Return a function that applies an async plugin's loop settings for `item` to a run.

    Raises `ProgramError` if the test is meant for Trio or uvloop.
    """
    backend: Any = item.funcargs.get("anyio_backend", "asyncio")
    name, options = (backend, {}) if isinstance(backend, str) else backend
    if item.get_closest_marker("trio"):
        name = "trio"
    if name != "asyncio" or options.get("use_uvloop"):
        name = "uvloop" if name == "asyncio" else name
        raise ProgramError(f"{item.originalname} runs on {name}: {_ONLY_ASYNCIO}")
    if factory := options.get("loop_factory"):
        with closing(factory()) as loop:
            return in_place_of(loop, "the options of its backend")
    for key, value in item.funcargs.items():
        if key.endswith("_scoped_runner") and (loop := getattr(value, "_loop", None)):
            return in_place_of(loop, "pytest-asyncio")
    return None
