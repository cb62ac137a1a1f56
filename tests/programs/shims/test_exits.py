"""`os._exit`, `os.abort` and SIGKILL end the program that calls them, and nothing else."""

import asyncio
import inspect
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from dataclasses import replace
from os import _exit

import pytest

from happysim import World, always, bfs, check, program, run_programs, simulated, uniform
from properties.support.sizes import sized
from tests.support.programs import verdict_on
from tests.support.tables import slow_case

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="needs SIGKILL and virtual files")


def leave(connection):
    try:
        connection.sendall(b"before")
        _exit(0)
    finally:
        connection.sendall(b" and after")


def connect():
    time.sleep(1)
    return socket.create_connection(("peer", 80))


def in_main():
    leave(connect())


def in_thread():
    threading.Thread(target=in_main).start()
    threading.Event().wait()


async def in_task():
    async def task():
        await asyncio.sleep(1)
        _, writer = await asyncio.open_connection("peer", 80)
        try:
            writer.write(b"before")
            os._exit(0)
        finally:
            writer.write(b" and after")

    await asyncio.gather(task(), asyncio.Event().wait(), return_exceptions=True)


async def in_job():
    await asyncio.gather(asyncio.to_thread(in_main), asyncio.Event().wait())


def peer():
    with socket.create_server(("", 80)) as listener:
        assert listener.accept()[0].makefile("rb").read() == b"before"


@pytest.mark.slow
@pytest.mark.parametrize("main", [in_main, in_thread, in_task, in_job])
@pytest.mark.parametrize(
    "by",
    [
        slow_case(bfs(), id="search"),
        slow_case(uniform(1, runs=2), id="random"),
        pytest.param(simulated(runs=1, until=5, workers=1), id="simulation"),
    ],
)
def test_an_exit_closes_sockets_and_skips_finally_blocks(main, by):
    @always(lambda: World.of(program("app", main), program("peer", peer)))
    def one_runs(world):
        return not (world["app"].is_done and world["peer"].is_done)

    verdict = check(one_runs, by=by)
    assert verdict.broken
    assert verdict.of.name == "one_runs"


@pytest.mark.parametrize("main", [in_thread, in_task])
def test_an_exit_in_a_single_run(main):
    run_programs(program("app", main), program("peer", peer))


def writes(path, call):
    with open(path, "w") as file:  # noqa: PTH123
        try:
            file.write("flushed")
            file.flush()
            file.write(" and buffered")
            os._exit(1) if call == "_exit" else os.abort()
        finally:
            file.flush()


@pytest.mark.slow
@pytest.mark.parametrize("call", ["_exit", "abort"])
def test_an_exit_leaves_the_file_that_a_real_one_does(call, tmp_path):
    source = f"import os\n{inspect.getsource(writes)}writes('real', {call!r})"
    subprocess.run([sys.executable, "-c", source], cwd=tmp_path, check=False)
    expected = (tmp_path / "real").read_bytes()
    folder = tmp_path / "data"
    folder.mkdir()
    app = program("app", writes, folder / "log", call, folder=str(folder))
    vars(app)["happysim_config"] = replace(app.happysim_config, may_exit=True)

    @always(lambda: World.of(app))
    def is_alike(world):
        return not world["app"].is_done or world["app"].files == {"log": expected}

    assert check(is_alike, by=bfs()).holds


FAILURES = {
    "_exit": lambda: os._exit(3),
    "abort": lambda: os.abort(),  # noqa: PLW0108
    "kill": lambda: os.kill(os.getpid(), signal.SIGKILL),
    "raise_signal": lambda: signal.raise_signal(signal.SIGKILL),
    "pthread_kill": lambda: signal.pthread_kill(threading.get_ident(), signal.SIGKILL),
}


@pytest.mark.parametrize("call", sized(["kill"], FAILURES))
def test_a_status_other_than_zero_is_a_violation_at_its_line(call):
    verdict = verdict_on(program("app", FAILURES[call]))
    assert "it ends by SystemExit" in verdict.reason
    assert "test_exits.py, line" in verdict.reason
