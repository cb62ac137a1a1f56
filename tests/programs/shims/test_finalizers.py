"""No finalizer of a run reaches a real server. A child process covers interpreter exit too."""

from __future__ import annotations

import asyncio
import gc
import socket
import subprocess
import sys
import threading
import weakref
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path

import pytest

from happysim import World, always, check, program, simulated
from happysim.sandbox.elf_imports import IS_SUPPORTED
from happysim.sim import simulation
from tests.support.programs import verdict_on

SCRIPT = """
import atexit, gc, socket, sys, time, weakref
from happysim import World, check, program, quiescent

ADDRESS = "127.0.0.1", int(sys.argv[1])
OPEN = socket.create_connection(ADDRESS)

def say(word):
    with socket.create_connection(ADDRESS) as sock:
        sock.sendall(word.encode())

class Lock:
    def __init__(self, word, is_cyclic=False):
        self.word, self.me = word, self if is_cyclic else None
    def release(self):
        if self.word == "open":
            OPEN.sendall(b"open")
        elif self.word == "libpq":
            sys.modules["psycopg"].pq.PGconn.connect_start(b"host=127.0.0.1 port=%d" % ADDRESS[1])
        elif self.word:
            say(self.word)
    __del__ = release

def cleanup():
    try:
        yield
    finally:
        say("generator")

def worker():
    words = ["cycle", "open", *sys.argv[2:]]
    held = [Lock("plain"), *(Lock(each, True) for each in words), Lock("", True)]
    held[-1].generator = cleanup()
    next(held[-1].generator)
    weakref.finalize(held[0], say, "finalize")
    weakref.finalize(Lock, say, "finalize at exit")
    atexit.register(say, "atexit")
    time.sleep(1)
    raise ValueError("the bug")

def world():
    return World.of(program("a", worker), program("b", worker))

if sys.argv[2:]:
    import psycopg
for is_kept in False, True:
    verdict = check(quiescent(world)(lambda world: True))
    assert "the bug" in str(verdict), verdict
    if not is_kept:
        del verdict
        gc.collect()
        say("own code")
        Lock("own finalizer", True)
        gc.collect()
"""


@pytest.mark.slow
def test_only_code_outside_runs_reaches_a_real_server(tmp_path) -> None:
    (tmp_path / "locks.py").write_text(SCRIPT)
    with socket.create_server(("127.0.0.1", 0), backlog=512) as decoy:
        command = [sys.executable, str(tmp_path / "locks.py"), str(decoy.getsockname()[1])]
        command += ["libpq"] * bool(IS_SUPPORTED and find_spec("psycopg"))
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        decoy.setblocking(False)
        received = []
        with suppress(BlockingIOError):
            while True:
                with decoy.accept()[0] as sock:
                    received.append(sock.recv(100))
    assert received == [b"", b"own code", b"own finalizer"], done.stderr
    assert (done.returncode, done.stderr) == (0, "")


def test_a_weakref_finalizer_of_a_live_run_uses_the_emulated_network() -> None:
    def main():
        ours, theirs = socket.socketpair()
        names, owner = [], threading.Event()
        weakref.finalize(owner, lambda: (names.append(socket.gethostname()), ours.send(b"x")))
        del owner
        assert (names, theirs.recv(1)) == (["app"], b"x")

    assert verdict_on(program("app", main)).holds


class Index:
    """Saves itself when it is collected, as a shelf does."""

    def __init__(self, path):
        self.path, self.me = path, self
        self.close()

    def close(self):
        Path(self.path).write_text("of a run")

    __del__ = close


def test_no_finalizer_of_a_run_changes_the_real_file_behind_a_virtual_one(tmp_path) -> None:
    async def main(path):
        index = Index(path)
        await asyncio.sleep(1)
        return index.path

    (real := tmp_path / "index").write_text("real")
    assert verdict_on(program("app", main, str(real))).holds
    gc.collect()
    assert real.read_text() == "real"


@pytest.mark.slow
def test_the_collector_does_not_change_a_simulated_run() -> None:
    class Owner:
        def __del__(self):
            self.app.is_finalized = True

    class App:
        is_finalized = False

        async def run(self):
            owner = Owner()
            owner.app, garbage = self, [owner]
            garbage.append(garbage)
            del garbage
            for _ in range(50):
                await asyncio.sleep(1)
            del owner
            await asyncio.sleep(1)

    prop = always(lambda: World.of(program("app", App())))(lambda w: not w["app"].app.is_finalized)
    before = gc.get_threshold()
    gc.set_threshold(100, 1, 1)
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(simulation, "_GC_THRESHOLD", 100)
            assert not check(prop, by=simulated(until=60, runs=1)).broken
    finally:
        gc.set_threshold(*before)
