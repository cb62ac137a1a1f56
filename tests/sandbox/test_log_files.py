"""A check neither creates, truncates nor rotates the real files of log handlers."""

import asyncio
import logging
import os
from logging.handlers import RotatingFileHandler, TimedRotatingFileHandler, WatchedFileHandler
from pathlib import Path

import pytest

from happysim import (
    Faults,
    Node,
    World,
    action,
    adopt,
    always,
    check,
    no_deadlock,
    program,
    show,
    shrink,
    simulated,
)
from happysim.sans_io import connect

LOG = logging.getLogger(__name__)
OLD = {"app.log": "yesterday\n", "app.log.1": "last week\n"}


class Protected(logging.FileHandler):
    def _open(self):
        stream = super()._open()
        Path(self.baseFilename).chmod(0o600)
        return stream


def rotated():
    handler = RotatingFileHandler("app.log", maxBytes=4, backupCount=1)
    handler.doRollover()
    return handler


HANDLERS = {
    "truncating": lambda: logging.FileHandler("app.log", "w"),
    "appending": lambda: logging.FileHandler("app.log"),
    "new": lambda: logging.FileHandler("new.log"),
    "delayed": lambda: logging.FileHandler("app.log", "w", delay=True),
    "rotated": rotated,
    "timed": lambda: TimedRotatingFileHandler("new.log", "S", backupCount=1),
    "watched": lambda: WatchedFileHandler("new.log"),
}
EACH_HANDLER = pytest.mark.parametrize("kind", HANDLERS)


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, text in OLD.items():
        (tmp_path / name).write_text(text)


def files():
    return {path.name: path.read_text() for path in Path().iterdir() if path.is_file()}


def log_once(handler):
    LOG.addHandler(handler)
    LOG.warning("a payment")
    LOG.removeHandler(handler)
    handler.close()


class Logs(Node):
    kind: str = ""
    is_done: bool = False

    @action()
    def log(self, host):
        if self.kind:
            log_once(HANDLERS[self.kind]())
        else:
            LOG.warning("a payment")
        self.is_done = True


class Server:
    def __init__(self, name="", peers=(), send=None):
        log_once(HANDLERS["truncating"]())

    def receive(self, sender, message): ...


def fine(*nodes, **options):
    return always(lambda: World.of(*(make() for make in nodes), **options))(lambda world: True)


@EACH_HANDLER
def test_the_handler_of_a_node_has_no_real_file(kind):
    assert check(fine(lambda: Logs("n", kind))).holds
    assert files() == OLD


@pytest.mark.slow
@pytest.mark.parametrize("by", [None, simulated(until=1)])
def test_nor_has_that_of_a_connected_or_an_adopted_object(by):
    class Holder(Node):
        held: Server

    connected = connect(Server, receive="receive", timeouts=[])
    prop = fine(lambda: connected("a"), lambda: Holder("b", adopt(Server)))
    assert not check(prop, by=by).broken
    assert files() == OLD


@pytest.mark.slow
@EACH_HANDLER
def test_a_program_has_its_log_file_on_its_virtual_disk(kind):
    async def main():
        handler = HANDLERS[kind]()
        if kind == "truncating":
            assert handler.stream.seek(0, os.SEEK_END) == 0
        await asyncio.gather(asyncio.sleep(1), asyncio.sleep(1))
        log_once(handler)
        assert Path(handler.baseFilename).exists()
        if kind == "rotated":
            assert Path("app.log.1").read_text() == OLD["app.log"]

    assert check(no_deadlock(lambda: World.of(program("p", main)))).holds
    assert files() == OLD


@pytest.mark.slow
@pytest.mark.parametrize("make", [*HANDLERS.values(), lambda: Protected("app.log", "w")])
def test_a_counterexample_with_crashes_leaves_the_log_files_alone(make):
    async def main():
        log_once(make())
        await asyncio.sleep(1)
        raise ValueError("planted")

    def scenario():
        return World.of(program("p", main), program("q", main), faults=Faults(crashes=1))

    assert "planted" in show(shrink(check(no_deadlock(scenario))))
    assert files() == OLD


@pytest.mark.parametrize(
    "make", [HANDLERS["delayed"], lambda: RotatingFileHandler("app.log", "a", 4, 1)]
)
def test_a_handler_from_before_the_check_only_appends(make, monkeypatch):
    monkeypatch.setattr(LOG, "handlers", [make()])
    assert check(fine(lambda: Logs("n"))).holds
    LOG.handlers[0].close()
    assert files()["app.log"].startswith("yesterday\na payment\n")
    assert files()["app.log.1"] == OLD["app.log.1"]


def test_a_world_that_allows_files_has_real_logs():
    assert check(fine(lambda: Logs("n", "truncating"), allows=["files"])).holds
    assert files()["app.log"] == "a payment\n"


@pytest.mark.slow
def test_a_handler_for_a_device_is_left_alone():
    def main():
        log_once(logging.FileHandler(os.devnull, "w"))

    assert check(no_deadlock(lambda: World.of(program("p", main)))).holds
