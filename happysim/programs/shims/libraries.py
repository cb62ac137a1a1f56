"""Shims for libraries that create sockets, TLS contexts, threads or database connections."""

from __future__ import annotations

import asyncio
import importlib
import select
import sys
import weakref
from collections.abc import Callable
from contextlib import nullcontext
from contextvars import copy_context
from functools import partial, reduce
from typing import Any

from happysim.programs.frames import is_aside, own_caller
from happysim.programs.heap import patches
from happysim.programs.loop import OWN_LOOP, Loop, settle
from happysim.programs.net import tls
from happysim.programs.net.sockets import Network, Socket
from happysim.programs.net.transports import Wire
from happysim.programs.shims import captures
from happysim.programs.shims.sqlite import Connection, is_busy, noted
from happysim.programs.shims.stand_in import stand_in
from happysim.programs.shims.time_and_random import ProgramSurroundings as Around
from happysim.sandbox.intercept import surrounded

# As long as SQLite waits for a lock by default.
_BUSY_SECONDS = 5.0


def _socket(around: Around, real: Any, kind: type, *args: Any, **how: Any) -> Any:
    if is_aside():
        return real(kind)
    given = dict(zip(("family", "type", "proto", "fileno"), args, strict=False)) | how
    if given.get("fileno") is not None:
        around.loop.refuse("uses a real socket", "let it listen at a port, and connect there")
    return Socket(around.loop.network, given.get("family", -1), given.get("type", -1))


class _Poll:
    """Pools of connections ask so whether one that was idle has ended."""

    def __init__(self, network: Network) -> None:
        self.network, self.asked = network, set[int]()

    def register(self, descriptor: Any, events: int = 0) -> None:
        self.asked.add(descriptor if isinstance(descriptor, int) else descriptor.fileno())

    def poll(self, timeout: float | None = None) -> list[tuple[int, int]]:
        if timeout != 0:
            self.network.loop.refuse("waits in select.poll()", "let it await loop.sock_recv()")
        ready = {each.descriptor for each in self.network.ends.values() if each.is_readable}
        return [(each, select.POLLIN) for each in sorted(ready & self.asked)]


def _no_certificates(around: Around, real: Any, *args: Any, **how: Any) -> None:
    # What a module makes when it is imported may serve real connections later.
    if is_aside():
        real(*args, **how)


def _plain_tls(around: Around, real: Any, context: Any, *args: Any, **how: Any) -> tls.PlainTls:
    around.loop.note(tls.NOTE)
    return tls.PlainTls(*args[:3])


def _own_loop(around: Around, *args: Any, **how: Any) -> None:
    around.loop.refuse(*OWN_LOOP)


def _secret_draw(around: Around, real: Any, source: Any, outcomes: int) -> Any:
    """A pick among a few is a choice. A digit or a letter is part of a token."""
    is_few = outcomes < 10 and not is_aside()
    return around.below(outcomes) if is_few else real(source, outcomes)


def _blocks(around: Around, real: Any, *args: Any, **how: Any) -> Any:
    if not is_aside():
        around.loop.refuse(
            "waits for another thread",
            "a job runs at once and alone; let a coroutine do the waiting",
        )
    return real(*args, **how)


def _signal(around: Around, real: Any, number: int, handler: Any) -> Any:
    around.loop.add_signal_handler()
    return sys.modules["signal"].SIG_DFL


def _database(around: Around, real: Any, database: Any, *args: Any, **how: Any) -> Any:
    folder = around.folder
    path = None if folder is None or database == ":memory:" else folder.real(database)
    if path is None and database != ":memory:":
        return real(database, *args, **how)
    if "factory" in how:
        around.loop.refuse("gives sqlite3.connect() a factory", "let it use a plain connection")
    if folder is not None and path is not None:
        folder.databases.add(path)
    return noted(surrounded(None, partial(Connection, path, *args, **how)))


def _name_of(function: Any) -> str:
    while isinstance(function, partial):
        function = function.func
    return str(getattr(function, "__name__", "a job"))


async def _anyio_job(
    around: Around,
    real: Any,
    function: Any,
    args: Any,
    abandon_on_cancel: bool = False,
    limiter: Any = None,
) -> Any:
    anyio = sys.modules["anyio"]
    await anyio.lowlevel.checkpoint()
    async with limiter or nullcontext():
        with anyio.CancelScope(shield=not abandon_on_cancel):
            job = partial(copy_context().run, function, *args)
            return await around.loop.job(_name_of(function), job)


class _Worker:
    """Stands for the thread of a connection of aiosqlite, and its queue: one job after another.

    A job that finds the database locked is tried again whenever one of another connection ends.
    """

    def __init__(self, loop: Loop, waiting: list[_Worker]) -> None:
        self.loop, self.waiting = loop, waiting
        self.jobs: list[tuple[Any, Callable[[], Any], str]] = []
        self.patience: asyncio.TimerHandle | None = None

    def start(self) -> None:
        """No thread is needed."""

    def put_nowait(self, job: tuple[Any, Callable[[], Any]]) -> None:
        if self.loop.is_entered:
            frame = own_caller(self.loop.start.ownership)
            self.jobs.append((*job, "" if frame is None else f" for {frame.f_code.co_name}"))
            if len(self.jobs) == 1:
                self._try()

    def _try(self, is_last: bool = False) -> None:
        future, function, whose = self.jobs[0]
        try:
            result, error = function(), None
        except Exception as raised:  # It is for whoever awaits the job.
            result, error = None, raised
        if is_busy(error) and not is_last:
            if self.patience is None:
                self.waiting.append(self)
                owner = getattr(getattr(function, "func", None), "__self__", None)
                wait = getattr(getattr(owner, "connection", owner), "timeout", _BUSY_SECONDS)
                self.patience = self.loop.call_later(wait, self._try, True)
            return
        if self.patience is not None:
            self.patience.cancel()
            self.patience = None
            self.waiting.remove(self)
        text = f"{_name_of(function)}{whose} ends in its thread"
        self.loop.arrive(text, partial(self._ended, future, result, error))

    def _ended(self, future: Any, result: Any, error: Exception | None) -> None:
        del self.jobs[0]
        if future is not None:
            settle(future, result, error)
        for each in list(self.waiting):
            each._try()
        if self.jobs:
            self._try()


def _aiosqlite(around: Around, real: Any, connection: Any, *args: Any, **how: Any) -> None:
    real(connection, *args, **how)
    connection._tx = connection._thread = _Worker(around.loop, around.locked_out)
    connection.start = connection._tx.start  # Before 0.22 it was a thread itself.
    around.at_end.append(partial(_forget_database, weakref.ref(connection)))


def _forget_database(reference: Callable[[], Any]) -> None:
    if (connection := reference()) is not None:
        connection._connection = None


def _parser_in_python(name: str, around: Around, real: Any, *args: Any, **how: Any) -> Any:
    """That of aiohttp in C has no content to tell."""
    return getattr(sys.modules["aiohttp.http_parser"], name)(*args, **how)


# By the package whose import makes them needed: `module:function`, and what stands in for it.
_STAND_INS: dict[str, dict[str, Callable[..., Any]]] = {
    "asyncio": {
        "socket:socket.__new__": _socket,
        "socket:getaddrinfo": lambda around, real, *args, **how: around.loop.addresses(
            *args, **how
        ),
        "socket:gethostname": lambda around, real: around.loop.start.name,
        "select:poll": lambda around, real: _Poll(around.loop.network),
        **captures.STAND_INS,
        "os:_Environ.__setitem__": patches.change_variable,
        "os:_Environ.__delitem__": patches.change_variable,
        "random:SystemRandom._randbelow": _secret_draw,
        "signal:signal": _signal,
        "ssl:SSLContext.load_cert_chain": _no_certificates,
        "ssl:SSLContext.load_verify_locations": _no_certificates,
        "ssl:SSLContext.set_default_verify_paths": _no_certificates,
        "ssl:SSLContext.wrap_bio": _plain_tls,
        "sqlite3:connect": _database,
        "sqlite3.dbapi2:connect": _database,
        "threading:Condition.wait": _blocks,
        "asyncio:new_event_loop": _own_loop,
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
    "uvloop": dict.fromkeys(("uvloop:run", "uvloop:install", "uvloop:new_event_loop"), _own_loop),
    "anyio": {
        "anyio._backends._asyncio:AsyncIOBackend.run_sync_in_worker_thread": _anyio_job,
        # They are cancelled in the order of a set, which must not hang on their addresses.
        "anyio._backends._asyncio:CancelScope.__hash__": lambda around, real, scope: 0,
    },
    "aiosqlite": {"aiosqlite.core:Connection.__init__": _aiosqlite},
    "aiohttp": {
        "aiohttp.web_protocol:HttpRequestParser": partial(_parser_in_python, "HttpRequestParserPy"),
        "aiohttp.client_proto:HttpResponseParser": partial(
            _parser_in_python, "HttpResponseParserPy"
        ),
    },
}


def _hash_of_writer(writer: Any) -> int:
    """Servers loop over sets of writers: in a program these have one order in all runs."""
    transport = getattr(writer, "_transport", None)
    return hash(transport) if type(transport) is Wire else object.__hash__(writer)


def lead_libraries() -> None:
    """Put in place, once and for good, the stand-ins for the libraries that are imported."""
    for package in [each for each in _STAND_INS if each in sys.modules]:
        if package == "asyncio":
            asyncio.StreamWriter.__hash__ = _hash_of_writer  # type: ignore[assignment, method-assign]
        for path, instead in _STAND_INS.pop(package).items():
            module, _, inside = path.partition(":")
            *owners, name = inside.split(".")
            owner = reduce(getattr, owners, importlib.import_module(module))
            # What another version of a library does instead is refused, as any real thread is.
            if hasattr(owner, name):
                stand_in(owner, name, instead)
