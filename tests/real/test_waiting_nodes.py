"""Handlers that wait, and remote methods, on real sockets."""

import asyncio

import pytest

from happysim import Node, Rejected, TimedOut, World, remote, spawn
from happysim.content.freeze import freeze
from happysim.model.waiting.calls import Failure
from happysim.networks import tcp, unordered
from happysim.real.encoding import Encoding
from tests.support.waiting import Store


class Gate(Store):
    """Holds its answers until it is opened."""

    arrived: int = 0
    is_open: bool = False

    async def echo(self, host, value):
        self.arrived += 1
        await host.until(lambda: self.is_open)
        return value

    @remote
    async def expect(self, host, count):
        await host.until(lambda: self.arrived >= count)

    @remote
    def open(self, host):
        self.is_open = True


class Front(Node):
    @remote(raises=KeyError)
    async def add(self, host, *, keys):
        async with host.lock():
            await host.sleep(0.001)
            return sum(await host.gather(*[host.call("s", Store.get(key)) for key in keys]))

    @remote(raises=(ConnectionError, TimeoutError))
    async def relay(self, host, value, timeout=None):
        return await host.call("s", Store.echo(value), timeout=timeout)


def run(main, network):
    async def spawned():
        async with spawn(World.of(Gate("s"), Front("f"), network=network)) as nodes:
            async with asyncio.timeout(60):
                return await main(nodes)

    return asyncio.run(spawned())


@pytest.mark.parametrize("network", [unordered(), tcp()])
def test_results_exceptions_and_timeouts_cross_sockets(network):
    async def main(nodes):
        await nodes.call("s", Store.put("k", 5))
        assert await nodes.call("f", Front.add(keys="kk")) == 10
        assert await nodes.call("f", Front.add(keys="kx")) == Rejected("KeyError", "'x'")
        assert await nodes.call("f", Front.relay(1, timeout=0.01)) == TimedOut()

    run(main, network)


def test_an_answer_from_before_a_restart_serves_no_later_call():
    async def main(nodes):
        old = asyncio.create_task(nodes.call("f", Front.relay("old")))
        await nodes.call("s", Gate.expect(1))
        old.cancel()
        await nodes.crash("f")
        await nodes.restart("f")
        new = asyncio.create_task(nodes.call("f", Front.relay("new")))
        await nodes.call("s", Gate.expect(2))
        await nodes.call("s", Gate.open())
        return await new

    assert run(main, unordered()) == "new"


def test_on_tcp_a_crash_of_the_callee_fails_the_call():
    async def main(nodes):
        relayed = asyncio.create_task(nodes.call("f", Front.relay(1)))
        await nodes.call("s", Gate.expect(1))
        await nodes.crash("s")
        return await relayed

    assert run(main, tcp()).error == "ConnectionError"


def test_only_declared_exceptions_are_decoded():
    failure = freeze(Failure.of(KeyError("k")))
    written = Encoding().written(failure)
    assert Encoding(errors=[LookupError]).read(written) == failure
    with pytest.raises(ValueError, match="not an exception that a remote method declares"):
        Encoding(errors=[OSError]).read(written)


class Walker(Node):
    table: dict = {"a": (1,), "b": (2,)}

    @remote
    def grow(self, host):
        self.table["c"] = (3,)

    @remote(raises=RuntimeError)
    async def walk(self, host):
        for key, value in self.table.items():
            await host.call(self.name, Walker.grow())
            assert value is self.table[key]


def test_a_loop_over_a_dict_that_grows_raises():
    async def main():
        async with spawn(World.of(Walker("w"))) as nodes, asyncio.timeout(60):
            return await nodes.call("w", Walker.walk())

    assert asyncio.run(main()) == Rejected(
        "RuntimeError", "dictionary changed size during iteration"
    )


class Counter(Node):
    total: int = 0

    @remote
    def add(self, host, amount: int, more: tuple[int, ...] = (), note: str = None):  # noqa: RUF013
        self.total += amount + sum(more)
        return self.total


class NextCounter(Node):
    @remote
    def add(self, host, amount, more, note, factor=10):
        return amount * factor


def test_a_node_takes_the_requests_of_a_process_with_another_version_of_its_class():
    async def main():
        async with (
            spawn(NextCounter("s")) as new,
            spawn(Counter("s"), addresses=new.addresses, only=[]) as old,
        ):
            return await old.call("s", Counter.add(2), timeout=10)

    assert asyncio.run(main()) == 20


def test_a_passed_on_timeout_stays_open_in_the_history():
    async def main():
        async with spawn(Gate("s"), Front("f"), history=True) as nodes:
            return await nodes.call("f", Front.relay(1, timeout=0.01)), nodes.history

    answer, history = asyncio.run(main())
    assert answer == TimedOut()
    assert len(history.open) == 1
    assert not history.completed
