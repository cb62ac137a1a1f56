"""A project whose handlers, scripts and programs print, and input for the debugger."""

from __future__ import annotations

import io
import pdb
import sys
from collections.abc import Callable

import pytest
from _pytest.debugging import pytestPDB

from tests.support.project import Project

NODES = """
import logging, sys
from happysim import *

log = logging.getLogger("shop")

@message
class Order:
    size: int

class Shop(Node):
    sold: int = durable(0)
    idle: bool = False

    def on_start(self, host):
        print("start", self.sold)

    @on(Order)
    def order(self, host, sender, order):
        extra = host.choose([0, 10])
        self.sold += order.size + extra
        host.sync()
        print("extra", extra, file=sys.stderr)
        log.warning("sold %d", self.sold)
        host.reply(self.sold)

    @action(when=lambda self: not self.idle)
    def rest(self, host):
        print("rest")
        self.idle = True

def buyer():
    print("enter")
    sold = yield call("shop", Order(1))
    print("got", sold)
    yield call("shop", Order(2))

def shop():
    return World.of(Shop("shop"), Script("ann", buyer))

@always(shop)
def small(world):
    limit = 23
    return world["shop"].sold < limit
"""

PROGRAMS = """
import asyncio, logging, threading
from happysim import *

total = 0

async def add(name):
    global total
    seen = total
    print("read", name, seen)
    await asyncio.sleep(1)
    total = seen + 1
    logging.getLogger("sum").warning("wrote %s", name)

async def tasks():
    await asyncio.gather(add("a"), add("b"))
    assert total == 2

def bump(name):
    global total
    seen = total
    print("read", name)
    total = seen + 1

def threads():
    workers = [threading.Thread(target=bump, args=(name,)) for name in "ab"]
    for each in workers: each.start()
    for each in workers: each.join()
    assert total == 2

def of_tasks():
    return World.of(program("p", tasks))

def of_threads():
    return World.of(program("p", threads, preemptions=1))

@always(of_tasks)
def with_tasks(world):
    return True

@always(of_threads)
def with_threads(world):
    return True
"""


@pytest.fixture
def shop(project: Project) -> Project:
    project.write("shop.py", NODES)
    project.write("sums.py", PROGRAMS)
    return project


@pytest.fixture
def typed(monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    """Return a function that types commands for pdb, which is not that of this pytest session."""
    monkeypatch.setenv("HOME", "/nonexistent")  # No .pdbrc.
    monkeypatch.setattr(pdb, "set_trace", pytestPDB._saved[0][0])
    # From Python 3.14 on, it would be reused with the streams of an earlier test.
    monkeypatch.setattr(pdb.Pdb, "_last_pdb_instance", None, raising=False)
    return lambda *lines: monkeypatch.setattr(sys, "stdin", io.StringIO("\n".join([*lines, ""])))
