"""A method of the standard library is emulated under any name that it got at import."""

from __future__ import annotations

import random
import socket
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partialmethod
from inspect import unwrap

import pytest

from happysim import World, check, no_deadlock, program
from happysim.sandbox.patching import PATCHES

# `unwrap` gives what an import gets if no check has run before it.
START = unwrap(threading.Thread.start)
JOIN = unwrap(threading.Thread.join)
IS_ALIVE = unwrap(threading.Thread.is_alive)
CALLS = {"submit": unwrap(ThreadPoolExecutor.submit), "result": unwrap(Future.result)}


class Worker(threading.Thread):
    __enter__ = START
    is_running = IS_ALIVE
    alive = property(IS_ALIVE)
    wait = partialmethod(JOIN, timeout=None)

    def __exit__(self, *error):
        self.wait()


class Port(socket.socket):
    take = unwrap(socket.socket.bind)
    address = unwrap(socket.socket.getsockname)


class Dice(random.Random):
    """Shares the function `_randbelow` with `SystemRandom`, of which it is not an alias."""


def in_a_subclass():
    stop = threading.Event()
    worker = Worker(target=stop.wait)
    with worker:
        assert worker.is_running()
        assert worker.alive
        stop.set()
    assert not worker.is_running()


def in_globals_and_defaults(join=JOIN):
    worker = threading.Thread()
    START(worker)
    join(worker)
    assert not IS_ALIVE(worker)


def in_the_class_itself():
    stop = threading.Event()
    worker = threading.Thread(target=stop.wait)
    worker.start()
    assert worker.isAlive()
    stop.set()


def in_a_table():
    with ThreadPoolExecutor(1) as pool:
        assert CALLS["result"](CALLS["submit"](pool, abs, -1)) == 1


def written_in_c():
    with Port(type=socket.SOCK_DGRAM) as port:
        port.take(("127.0.0.1", 0))
        assert port.address() == socket.socket.getsockname(port) == port.getsockname()


def only_shared():
    assert Dice(1).randrange(1000) == Dice(1).randrange(1000)


@pytest.mark.parametrize(
    "main",
    [
        in_a_subclass,
        in_globals_and_defaults,
        in_the_class_itself,
        in_a_table,
        written_in_c,
        only_shared,
    ],
)
def test_correct_code_holds_and_gets_its_functions_back(main, monkeypatch):
    monkeypatch.setattr(threading.Thread, "isAlive", IS_ALIVE, raising=False)
    verdict = check(no_deadlock(lambda: World.of(program("main", main))))
    assert verdict.holds, verdict
    PATCHES.release()
    assert Worker.is_running is threading.Thread.isAlive is unwrap(IS_ALIVE)
    main()
