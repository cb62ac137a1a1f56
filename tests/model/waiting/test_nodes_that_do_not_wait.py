"""A node whose handlers use no `async def` method is left as it is."""

import asyncio
import subprocess
import sys

import pytest

from happysim import Node, World, action
from tests.support.waiting import final


class File:
    def close(self): ...


class Deployed(Node):
    """Has its own names that happysim also uses, and methods for a real event loop."""

    awaiting: int = 0
    call_numbers: tuple = ()

    @action(when=lambda self: not self.awaiting)
    def start(self, host):
        self.awaiting = self.call(host)
        self.file.close()

    def call(self, host):
        return 1

    @property
    def file(self):
        return File()

    async def connect(self, host, port):
        async with asyncio.Lock():
            return await self.close(), host, port

    async def close(self):
        return "closed"


def test_its_own_fields_and_coroutines_keep_working():
    assert Deployed.happysim_fields == ("awaiting", "call_numbers")
    assert final(Deployed("n"))["n"].awaiting == 1
    assert asyncio.run(Deployed("n").connect("localhost", 1)) == ("closed", "localhost", 1)


def test_a_node_that_waits_may_also_have_such_coroutines():
    class Both(Node):
        async def on_start(self, host):
            await host.sleep(1)

        async def serve(self, queue):
            async with asyncio.Lock():
                return queue

    assert World.of(Both("n"))["n"].timers != ()
    assert asyncio.run(Both("n").serve(1)) == 1


def look_up(table):
    return table.get("k")


def begin(node, host):
    host.start(node.work(host))


def test_only_an_attribute_of_the_node_is_a_use_of_its_method():
    class Peer(Node):
        def on_start(self, host):
            table = {"k": host.choose([1])}
            assert table.get("k") == look_up(table)

        async def choose(self, session):
            async with session:
                pass

        get = choose

    class Worker(Node):
        has_worked: bool = False

        def on_start(self, host):
            begin(self, host)

        async def work(self, host):
            self.has_worked = True

    assert Peer.happysim_fields == ()
    assert final(Worker("n"))["n"].has_worked


MODEL = """
import sys
from happysim import Node, World, action

class Counter(Node):
    count: int = 0

    @action
    def add(self, host):
        self.count += 1

    async def serve(self, host, port): ...

World.of(Counter("counter")).step("act counter add")
print(*sorted(name for name in sys.modules if "model.waiting." in name))
"""


@pytest.mark.slow
def test_it_imports_neither_the_compiler_nor_the_scheduler():
    done = subprocess.run([sys.executable, "-c", MODEL], capture_output=True, text=True, check=True)
    assert [name.rpartition(".")[2] for name in done.stdout.split()] == ["host", "methods", "text"]
