"""The server is private: no driver reaches another one, and nothing of it outlives its process."""

from __future__ import annotations

import os
import select
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from happysim import ProgramError, World, program, redis_server, run_programs
from happysim.front.commands import doctor
from happysim.programs.packets import End
from happysim.programs.server_engine import Request
from happysim.programs.servers import machine, virtual_clock
from happysim.programs.servers.redis import resp
from happysim.programs.servers.redis.engine import Redis
from tests.support.commands import Command, commands
from tests.support.redis import connect, needs_redis, redis

pytestmark = needs_redis


@pytest.fixture
def happysim_command(decoy: str) -> Iterator[Command]:
    with commands(os.environ | {"COLUMNS": "200"}, 120) as run:
        yield run


@pytest.fixture
def decoy(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """The URL of a listener of ours on the loopback, which must get no connection."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"redis://:secret@127.0.0.1:{listener.getsockname()[1]}/5"
        monkeypatch.setenv("REDIS_URL", url)
        yield url
        assert not select.select([listener], [], [], 0)[0]
        assert os.environ["REDIS_URL"] == url


def test_a_driver_reaches_the_worlds_server_whatever_its_url_says(decoy: str, tmp_path) -> None:
    early = redis.Redis.from_url(decoy)
    urls = decoy, decoy.replace("redis:", "rediss:"), f"unix://{tmp_path}/none?db=5"

    def counts():
        found = [early.incr("n"), *(redis.Redis.from_url(each).incr("n") for each in urls)]
        return found, connect().incr("n"), os.environ["REDIS_URL"]

    made = redis_server("db", setup=lambda: early.set("n", 10))
    assert run_programs(made, program("a", counts))["a"] == (
        [11, 12, 13, 14],
        1,
        "redis://db:6379/0",
    )


APP = """
import os, redis
from fastapi import FastAPI, HTTPException

app, store = FastAPI(), redis.Redis.from_url({url!r})
store.set("stock", 1)
assert os.environ["REDIS_URL"] != {url!r}

@app.post("/buy")
def buy():
    if int(store.get("stock")) < 1:
        raise HTTPException(409)
    store.decr("stock")
"""


@pytest.mark.slow
def test_try_gives_an_app_a_private_server_from_its_import_on(
    decoy: str, happysim_command: Command, tmp_path: Path
) -> None:
    pytest.importorskip("fastapi")
    (tmp_path / "stock_app.py").write_text(APP.format(url=decoy))
    code, output = happysim_command(tmp_path, ["try", "stock_app:app", "--redis", "--seconds", "9"])
    assert code == 1, output
    assert output.count("GET stock => 1 (stock_app.py, line 11, in buy)") >= 2, output


TESTS = """
import asyncio, pytest, redis.asyncio

@pytest.fixture(scope="module")
def stock():
    store = redis.Redis.from_url({url!r})
    store.set("n", 5)
    yield
    assert store.getdel("n") == b"5"

async def two(add):
    async with redis.asyncio.Redis.from_url({url!r}) as store:
        await asyncio.gather(add(store), add(store))
        assert await store.get("n") == b"7"

async def racy(store):
    await store.set("n", int(await store.get("n")) + 1)

{mark}
async def test_racy(stock):
    await two(racy)

{mark}
async def test_atomic(stock):
    await two(lambda store: store.incr("n"))
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mark", "flags"),
    [
        ("@pytest.mark.every_order(redis=True, overlaps=0, allows=['teardown:stock'])", []),
        ("", ["--every-order", "--every-order-option=redis=True"]),
    ],
)
def test_every_order_shares_a_private_server_with_fixtures(
    decoy: str, tmp_path: Path, mark: str, flags: list[str]
) -> None:
    (tmp_path / "test_stock.py").write_text(TESTS.format(url=decoy, mark=mark))
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-p",
        "no:hypothesispytest",
        "-p",
        "no:anyio",
        *flags,
    ]
    ended = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert "1 failed, 1 passed" in ended.stdout, ended.stdout
    assert "FAILED test_stock.py::test_racy" in ended.stdout
    assert "SET n 6 => OK" in ended.stdout
    assert "test_stock.py:17" in ended.stdout


STARTS = """
import os, select, sys
from happysim.programs.servers.redis.engine import Redis
engine = Redis()
if not os.fork():  # A child that lives on must not keep the server alive.
    sys.stdin.read()
    os._exit(0)
print(engine._server.folder, flush=True)
# Python does not see a signal that comes just before a blocking call, so this wakes regularly.
while not select.select([sys.stdin], [], [], 0.05)[0]:
    pass
"""


def processes_in(folder: Path) -> list[str]:
    found = []
    for each in Path("/proc").glob("[0-9]*"):
        try:
            found += [each.name] * str((each / "cwd").readlink()).startswith(str(folder))
        except OSError:  # It has ended, or belongs to another user.
            continue
    return found


@pytest.mark.slow
@pytest.mark.parametrize("how", ["SIGKILL", "SIGINT"])
def test_the_server_and_its_folder_go_with_the_process(how: str) -> None:
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen([sys.executable, "-c", STARTS], text=True, **pipes) as child:
        folder = Path(child.stdout.readline().strip())
        assert (folder / "socket").is_socket()
        assert processes_in(folder)
        child.send_signal(signal.Signals[how])
        deadline = time.monotonic() + 30
        while (folder.exists() or processes_in(folder)) and time.monotonic() < deadline:
            time.sleep(0.02)
        assert not folder.exists()
        assert not processes_in(folder)


def count():
    return run_programs(redis_server("db"), program("a", lambda: connect().incr("n")))["a"]


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_worker_starts_its_own_server_and_leaves_ours_alone() -> None:
    assert count() == 1
    ours = machine._LIVE[Redis].engine
    assert ours.query(0, "CONFIG", "GET", "port") == ["port", "0"]
    if not (pid := os.fork()):
        is_own = False
        try:
            is_own = count() == 1 and machine._LIVE[Redis].engine is not ours
            machine.stop_servers()
        finally:
            os._exit(not is_own)
    assert os.waitpid(pid, 0)[1] == 0
    assert count() == 1
    assert machine._LIVE[Redis].engine is ours


def test_a_blocked_client_is_gone_even_if_a_forked_worker_holds_its_socket() -> None:
    engine, end = Redis(), End("ann", "db", 6379, 0, True)
    try:
        engine.send(10**15, Request(end, (), resp.encoded("BLPOP", "jobs", 0)))
        with engine._sessions[end].sock.dup():  # as a fork does
            engine.restore(10**15, None)
            engine.query(10**15, "RPUSH", "jobs", "mail")
            assert engine.query(10**15, "LLEN", "jobs") == 1
    finally:
        engine.stop()


def a_world() -> World:
    machine.stop_servers()
    return World.of(redis_server("db"), program("a", connect))


def test_a_missing_server_comes_with_the_way_to_install_it(monkeypatch, tmp_path: Path) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(ProgramError, match="apt-get install redis-server"):
        a_world()
    assert "apt-get install redis-server" in doctor._server(Redis).advice


def test_a_server_on_the_real_clock_is_rejected(monkeypatch, tmp_path: Path) -> None:
    wrapper = tmp_path / "redis-server"
    wrapper.write_text(f'#!/bin/sh\nunset LD_PRELOAD\nexec "{Redis.find()}" "$@"\n')
    wrapper.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    with pytest.raises(ProgramError, match="does not follow virtual time"):
        a_world()


def test_a_platform_without_a_virtual_clock_is_rejected(monkeypatch) -> None:
    monkeypatch.setattr(virtual_clock.platform, "machine", lambda: "riscv64")
    with pytest.raises(ProgramError, match="needs a virtual clock"):
        a_world()


@pytest.mark.slow
@pytest.mark.parametrize("statement", ["import {}", "__import__('importlib').import_module('{}')"])
def test_a_module_that_connects_while_a_program_imports_it_is_rejected(
    decoy: str, statement: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    name, space = f"connects_{len(statement)}", {"__name__": __name__}
    client = f"redis.Redis.from_url({decoy!r}, socket_timeout=0.1)"
    (tmp_path / f"{name}.py").write_text(f"import redis\n{client}.ping()\n")
    monkeypatch.syspath_prepend(tmp_path)
    exec(f"def main():\n    {statement.format(name)}", space)
    with pytest.raises(ProgramError, match=rf"connects to Redis in an import.*{name}.py, line 2"):
        run_programs(redis_server("db"), program("a", space["main"]))
