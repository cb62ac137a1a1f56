"""The command and pytest make the second search, in processes without `conftest.py`."""

import re
import subprocess
import sys

PROGRAMS = """
import asyncio, os, random, threading
from contextlib import closing
from pathlib import Path

stock = {"pears": 1}

def sell():
    if stock["pears"] > 0:
        stock["pears"] -= 1

def races():
    thread = threading.Thread(target=sell)
    thread.start()
    sell()
    thread.join()
    assert stock["pears"] == 0

async def reads():
    async def serve(reader, writer):
        writer.write(b"hi")
        writer.close()

    async with await asyncio.start_server(serve, "localhost", 80):
        reader, writer = await asyncio.open_connection("localhost", 80)
        with closing(writer):
            assert await reader.read(2) == b"hi"

NAMES = {"ann", "bob"}

async def greets_all():
    for name in NAMES:
        await asyncio.sleep(1)
"""

PROPERTIES = """
from happysim import Faults, World, always, bfs, bounded, no_deadlock, program
from happysim.sans_io import Timeout, connect

async def saves():
    assert Path("vault/ann").exists() == Path("vault/bob").exists()
    Path("vault/ann").touch()
    Path("vault/bob").touch()
    await asyncio.sleep(1)

async def renames():
    assert Path("vault/ann").exists() or not Path("vault/log").read_text()
    Path("vault/ann").touch()
    with open("vault/log", "w") as log:
        log.write("made")
        log.flush()
        os.fsync(log.fileno())
    await asyncio.sleep(1)

def alone(main, faults=Faults(), folder=None):
    return World.of(program("p", main, latency=0, overlaps=0, folder=folder), faults=faults)

def racing(): return alone(races)
def reading(): return alone(reads)
def saving(): return alone(saves, Faults(crashes=1), "vault")
def renaming(): return alone(renames, Faults(crashes=1, unsynced_loss=True), "vault")

@bounded(by=bfs())
def greeting(): return alone(greets_all)

preemption = no_deadlock(racing, name="preemption")
partial_read = no_deadlock(reading, name="partial_read")
file_change = no_deadlock(saving, name="file_change")
undone_name = no_deadlock(renaming, name="undone_name")
any_order = no_deadlock(greeting, name="any_order")

class Member:
    def __init__(self, draws):
        self.draws, self.names, self.chosen, self.outbox = draws, set(NAMES), None, []

    def receive(self, message): ...

    def choose(self):
        self.chosen = random.random() < 0.001 if self.draws else next(iter(self.names))

def pair(draws):
    choose = Timeout("choose", when=lambda member: member.chosen is None)
    node = connect(lambda _: Member(draws), receive="receive", outbox="outbox", timeouts=[choose])
    return World.of(node("a"), node("b"))

def agree(world):
    return len({node.impl.chosen for node in world.nodes()} - {None}) <= 1

@always(pair, draws=True)
def large_draw(world): return agree(world)

@always(pair, draws=False)
def set_of_object(world): return agree(world)
"""

TESTS = """
import pytest

pytestmark = pytest.mark.every_order

def test_preemption(): races()
async def test_partial_read(): await reads()
async def test_any_order(): await greets_all()
"""


def test_the_command_tries_each_kind_of_finer_step(tmp_path):
    (tmp_path / "shop.py").write_text(PROGRAMS + PROPERTIES)
    (tmp_path / "vault").mkdir()
    (tmp_path / "vault/log").touch()
    command = [sys.executable, "-m", "happysim", "check", "shop.py", "--workers", "1"]
    output = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert "6 failed, 0 inconclusive; 1 sampled" in output.stdout, output.stdout
    assert re.search(r"any_order +sampled", output.stdout)


def test_a_marked_test_tries_each_kind_of_finer_step(pytester):
    pytester.makepyfile(PROGRAMS + TESTS)
    result = pytester.runpytest_subprocess("-v")
    result.assert_outcomes(failed=2, passed=1)
    result.stdout.fnmatch_lines(["  test_any_order*sampled*", "    not all orders of a set*"])
