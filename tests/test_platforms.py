"""Behaviour that depends on the operating system. `.ci/installed.py` runs this on each one."""

from __future__ import annotations

import asyncio
import ctypes
import logging
import mmap
import os
import selectors
import shutil
import socket
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import closing
from datetime import datetime
from pathlib import Path
from unittest.mock import Mock

import pytest

from happysim import Node, World, action, always, check, no_deadlock, program
from happysim.cluster.forked_workers import results
from happysim.errors import HappysimError
from happysim.kernel.memory import machine_mib, used_mib
from happysim.sandbox.descriptors import real_files


@pytest.fixture(autouse=True)
def data(tmp_path, monkeypatch):
    """Yield a file in the current folder, and check that the test has changed nothing there."""
    monkeypatch.chdir(tmp_path)
    path = tmp_path / "data.txt"
    path.write_bytes(b"old")
    yield path
    assert list(tmp_path.iterdir()) == [path]
    assert path.read_bytes() == b"old"


def check_program(main):
    return check(no_deadlock(lambda: World.of(program("app", main))))


async def uses_streams():
    async def echo(reader, writer):
        writer.write(await reader.readline())
        writer.close()

    async with await asyncio.start_server(echo, "127.0.0.1", 8000):
        reader, writer = await asyncio.open_connection("localhost", 8000)
        writer.write(b"\n")
        assert await reader.read() == b"\n"
        writer.close()


def uses_sockets_in_threads():
    def send():
        with socket.create_connection(("127.0.0.1", 8000)) as client:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            client.sendall(b"x")

    with socket.create_server(("127.0.0.1", 8000)) as server:
        threading.Thread(target=send).start()
        with server.accept()[0] as accepted:
            assert accepted.recv(1) == b"x"


def uses_a_selector():
    left, right = socket.socketpair()
    with left, right, selectors.DefaultSelector() as selector:
        right.setblocking(False)
        with pytest.raises(BlockingIOError):
            right.recv(1)
        selector.register(right, selectors.EVENT_READ)
        left.send(b"x")
        assert selector.select()


def is_refused():
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", 8000))


def starts_its_own_loop():
    assert asyncio.run(asyncio.to_thread(len, "ab")) == 2


def reads_clocks():
    before = datetime.now().astimezone()
    time.sleep(1)
    assert datetime.now().astimezone() > before
    assert time.localtime().tm_year == before.year


async def reads_files():
    assert [path.name for path in Path().iterdir()] == ["data.txt"]
    assert Path("data.txt").resolve().stat().st_size == 3
    with Path("data.txt").open() as file:
        await asyncio.sleep(1)
        assert file.read() == "old"


def logs():
    Path(os.devnull).write_text("dropped")
    with closing(logging.FileHandler("data.txt", "w")) as handler:
        handler.handle(logging.makeLogRecord({"msg": "dropped"}))


def uses_sqlite_in_memory():
    with closing(sqlite3.connect(":memory:")) as database:
        assert database.execute("select 1").fetchall() == [(1,)]


@pytest.mark.parametrize(
    "main",
    [
        uses_streams,
        uses_sockets_in_threads,
        uses_a_selector,
        is_refused,
        starts_its_own_loop,
        reads_clocks,
        reads_files,
        logs,
        uses_sqlite_in_memory,
    ],
)
def test_a_correct_program_passes(main):
    verdict = check_program(main)
    assert verdict.holds, str(verdict)


def test_an_exception_of_a_program_is_a_failure():
    verdict = check_program(lambda: Path("missing.txt").read_text())
    assert not verdict.holds
    assert "FileNotFoundError" in str(verdict)
    assert "\\" not in str(verdict)


CHANGES = {
    "write": lambda: Path("data.txt").write_text("new"),
    "remove": lambda: Path("data.txt").unlink(),
    "replace": lambda: Path("data.txt").replace("other.txt"),
    "copy": lambda: shutil.copy2("data.txt", "other.txt"),
    "tempfile": lambda: tempfile.NamedTemporaryFile(dir=".").close(),
    "sqlite": lambda: sqlite3.connect("other.db").close(),
}


@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
def test_a_program_changes_its_virtual_disk_or_is_told_that_it_has_none(change):
    def main():
        change()

    if sys.platform == "win32":
        with pytest.raises(HappysimError, match="on Windows, a program can only read files"):
            check_program(main)
    else:
        assert check_program(main).holds


def check_handler(change):
    class Writer(Node):
        @action
        def write(self, host):
            change()

    return check(always(lambda: World.of(Writer("a")))(lambda world: True))


@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
def test_a_handler_cannot_change_a_file(change):
    with pytest.raises(HappysimError):
        check_handler(change)


def test_a_handler_cannot_write_to_an_open_file(data):
    with data.open("a") as file, pytest.raises(HappysimError, match=r"file\.write"):
        check_handler(lambda: print("new", file=file, flush=True))


def test_a_handler_cannot_write_to_a_memory_map(data):
    with data.open("r+b") as file:
        mapped = mmap.mmap(file.fileno(), 0)
    with mapped, pytest.raises(HappysimError, match="a memory map"):
        check_handler(lambda: mapped.write(b"new"))


def test_only_files_with_a_name_that_are_open_for_writing_are_guarded(data):
    with data.open("a") as written, data.open() as read, tempfile.TemporaryFile() as unnamed:
        descriptors = {written.fileno(), read.fileno(), unnamed.fileno()}
        assert descriptors & real_files().keys() == {written.fileno()}


def test_open_files_are_found_if_the_system_does_not_list_them(data, monkeypatch):
    with data.open("a") as file, monkeypatch.context() as patch:
        patch.setattr(sys.modules[os.name], "listdir", Mock(side_effect=FileNotFoundError))
        assert file.fileno() in real_files()


def test_a_program_needs_no_private_name_of_ctypes(monkeypatch):
    check_program(is_refused)  # On Linux, the first check loads libraries.
    monkeypatch.delattr(ctypes, "_dlopen", raising=False)
    assert check_program(is_refused).holds


COUNTER = """
from happysim import Node, World, action, always

class Counter(Node):
    count: int = 0

    @action(when=lambda self: self.count < 5)
    def add(self, host):
        self.count += 1

def one():
    return World.of(Counter("a"))

@always(one)
def πλήθος(world):
    return world["a"].count < 2 or "count ≥ 2"
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    "command", ["happysim check", "pytest", pytest.param("pytest -n 1", id="xdist")]
)
def test_a_diagram_can_be_read_in_a_code_page(command, tmp_path_factory):
    folder = tmp_path_factory.mktemp("project")
    (folder / "model.py").write_text(COUNTER, encoding="utf-8-sig", newline="\r\n")
    (folder / "happysim.toml").write_text("# ≥\n", encoding="utf-8-sig", newline="\r\n")
    done = subprocess.run(
        [sys.executable, "-m", *command.split(), "model.py"],
        cwd=folder,
        env=os.environ | {"PYTHONIOENCODING": "cp1252"},
        capture_output=True,
        encoding="cp1252",
        check=False,
    )
    assert done.returncode == 1, done.stdout + done.stderr
    assert "count: 1 -> 2\n" in done.stdout


@pytest.mark.slow
def test_two_workers_run_in_other_processes():
    def job(number):
        return os.getpid()

    with results(job, count=6, workers=2, worthwhile=1, agree=lambda *_: True) as pids:
        assert len(set(pids) - {os.getpid()}) == 2


def test_the_memory_is_known():
    assert 1 < used_mib() < machine_mib() < float("inf")


CACHED_DESIGN = """
import os
from happysim import Node, World, action, always

class Switch(Node):
    is_on: bool = False

    @action
    def turn(self, host):
        self.is_on = {value}

@always(lambda: World.of(Switch("a")))
def stays_off(world):
    return not world["a"].is_on
"""


@pytest.mark.slow
def test_pytest_caches_a_pass_until_its_code_or_data_changes(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cached")
    designs = {"same": "False", "edited": "False", "reading": "os.path.exists('on')"}
    for name, value in designs.items():
        (folder / f"test_{name}.py").write_text(CACHED_DESIGN.format(value=value))
    # Without the variables that turn the cache off, such as those of CI.
    kept = ("PATH", "PYTHON", "SYSTEM", "TEMP", "TMP", "USER", "HOME", "WINE", "LD_")
    environment = {name: text for name, text in os.environ.items() if name.startswith(kept)}

    def session():
        command = [sys.executable, "-m", "pytest", "-v"]
        # Not a pipe, because a service that Wine starts would keep it open.
        with (folder / "output").open("wb") as file:
            subprocess.run(
                command, cwd=folder, env=environment, stdout=file, stderr=file, check=False
            )
        return " ".join((folder / "output").read_text(errors="replace").split())

    assert "test_reading.Switch.turn has used" in session()
    (folder / "test_edited.py").write_text(CACHED_DESIGN.format(value="True"))
    (folder / "on").touch()
    said = session()
    assert "2 failed, 1 passed" in said
    assert "1 cached" in said
