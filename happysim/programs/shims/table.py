"""The table of shims, by the library whose import makes them needed."""

from __future__ import annotations

import importlib
import sys
import weakref
from collections.abc import Callable
from contextlib import suppress
from functools import partial, reduce
from pathlib import Path
from typing import Any

from happysim.model.note import assumption
from happysim.programs.frames import is_aside
from happysim.programs.heap import patches
from happysim.programs.loop import OWN_LOOP
from happysim.programs.net import server_link
from happysim.programs.shims import captures, compression, exits, sockets, threads
from happysim.programs.shims.install import install_shim
from happysim.programs.shims.time_and_random import ProgramSandbox as Around


def _of_processes(around: Around, *args: Any, **how: Any) -> None:
    around.loop.reject("waits on a multiprocessing primitive", "use the equivalent from threading")


def _other_clock(around: Around, *args: Any, **how: Any) -> None:
    around.loop.reject(
        "replaces the clocks of the whole process, as freezegun does",
        "its time is already virtual; sleep to advance it, or patch the function that it calls",
    )


def _own_loop(around: Around, *args: Any, **how: Any) -> None:
    around.loop.reject(*OWN_LOOP)


def _secret_draw(around: Around, real: Any, source: Any, outcomes: int) -> Any:
    """A pick among a few is a choice. A digit or a letter is part of a token."""
    is_few = outcomes < 10 and not is_aside()
    return around.below(outcomes) if is_few else real(source, outcomes)


def _signal(around: Around, real: Any, number: int, handler: Any) -> Any:
    # Skip the shim's frame. `asyncio.run` installs a handler only for Ctrl-C.
    if sys._getframe(2).f_globals.get("__name__") != "asyncio.runners":
        around.loop.add_signal_handler()
    return sys.modules["signal"].SIG_DFL


def _aiosqlite(around: Around, real: Any, connection: Any, *args: Any, **how: Any) -> None:
    real(connection, *args, **how)
    around.at_end.append(partial(_forget_database, weakref.ref(connection)))


def _forget_database(reference: Callable[[], Any]) -> None:
    """Keep the finalizer of a discarded run's connection from warning that it was not closed."""
    if (connection := reference()) is not None:
        connection._connection = None


def _no_jitter(around: Around, real: Any, *args: Any) -> Any:
    """A random lifetime for each connection would be a sampled draw, which rules out `Holds`."""
    around.loop.note(
        assumption(
            "psycopg_pool's lifetimes and retry delays had no random jitter",
            "no jitter in psycopg_pool",
        )
    )
    return args[-3]


def _in_python(path: str, around: Around, real: Any, *args: Any, **how: Any) -> Any:
    """Use aiohttp's class at `path` instead of its compiled one, which cannot be hashed."""
    module, _, name = path.partition(":")
    found = sys.modules.get(f"aiohttp.{module}")
    return getattr(found, name, real)(*args, **how)


def _certificates(around: Around, real: Any) -> str:
    """The real function registers an exit handler in each run, for a global that is then reset."""
    return str(Path(sys.modules["certifi"].__path__[0], "cacert.pem"))


def _package_version(around: Around, real: Any, *args: Any, **how: Any) -> Any:
    is_known = around.loop.config.servers and args == ("redis",)
    return (is_known and server_link.driver_version("redis")) or real(*args, **how)


class _FixedMask:
    """Replaces the generator of WebSocket masks, whose value does not matter to the peer."""

    def getrandbits(self, *bounds: int) -> int:
        return 0

    randrange = getrandbits


def _websocket_writer(around: Around, real: Any, *args: Any, **how: Any) -> None:
    real(*args, **{"random": _FixedMask(), **how})


# By the package whose import makes them needed: `module:function`, and its shim.
_STAND_INS: dict[str, dict[str, Callable[..., Any]]] = {
    "asyncio": {
        **sockets.STAND_INS,
        **captures.STAND_INS,
        **exits.STAND_INS,
        "os:_Environ.__setitem__": patches.change_variable,
        "os:_Environ.__delitem__": patches.change_variable,
        "random:SystemRandom._randbelow": _secret_draw,
        "signal:signal": _signal,
        **threads.STAND_INS,
        "asyncio:set_event_loop_policy": _own_loop,
    },
    "unittest.mock": {
        "unittest.mock:_patch.get_original": patches.mock_patch,
        "unittest.mock:_patch.start": patches.mock_start,
    },
    "pytest": {
        "pytest:MonkeyPatch.setattr": patches.monkeypatch,
        "pytest:MonkeyPatch.delattr": patches.monkeypatch,
        "pytest:MonkeyPatch.setitem": patches.monkeypatch_else,
        "pytest:MonkeyPatch.delitem": patches.monkeypatch_else,
        "pytest:MonkeyPatch.undo": patches.monkeypatch_else,
    },
    "multiprocessing.synchronize": {"multiprocessing.synchronize:Condition.wait": _of_processes},
    "freezegun": {"freezegun.api:_freeze_time.start": _other_clock},
    "time_machine": {"time_machine:travel.start": _other_clock},
    "uvloop": dict.fromkeys(("uvloop:run", "uvloop:install", "uvloop:new_event_loop"), _own_loop),
    "anyio": {
        # They are cancelled in the order of a set, which must not depend on their addresses.
        "anyio._backends._asyncio:CancelScope.__hash__": lambda around, real, scope: 0,
    },
    "aiosqlite": {"aiosqlite.core:Connection.__init__": _aiosqlite},
    "psycopg_pool": {"psycopg_pool.base:BasePool._jitter": _no_jitter},
    "certifi": dict.fromkeys(("certifi:where", "certifi.core:where"), _certificates),
    "redis": {"importlib.metadata:version": _package_version},
    "zlib": compression.STAND_INS,
    "aiohttp": {
        "aiohttp.web_protocol:HttpRequestParser": partial(
            _in_python, "http_parser:HttpRequestParserPy"
        ),
        "aiohttp.client_proto:HttpResponseParser": partial(
            _in_python, "http_parser:HttpResponseParserPy"
        ),
        "aiohttp.http_websocket:WebSocketWriter.__init__": _websocket_writer,
        **{
            f"aiohttp.{module}:{name}": partial(_in_python, f"_websocket.reader_py:{name}")
            for module in ("client", "web_ws")
            for name in ("WebSocketReader", "WebSocketDataQueue")
        },
    },
}


def lead_libraries() -> None:
    """Permanently install the shims for the libraries that have been imported."""
    for package in [each for each in _STAND_INS if each in sys.modules]:
        if package == "asyncio":
            threads.install()
        if package == "aiohttp":
            with suppress(ImportError):  # It is new in aiohttp 3.11.
                importlib.import_module("aiohttp._websocket.reader_py")
        for path, instead in _STAND_INS.pop(package).items():
            module, _, inside = path.partition(":")
            *owners, name = inside.split(".")
            owner = reduce(getattr, owners, importlib.import_module(module))
            # Another version of a library may not have it.
            if hasattr(owner, name):
                install_shim(owner, name, instead)
        if package == "asyncio":
            sockets.install()
