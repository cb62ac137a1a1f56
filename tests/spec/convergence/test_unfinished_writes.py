"""A writer that `updates=` stops in the middle of a write is not accused. A real bug still is."""

from contextlib import suppress

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    TimedOut,
    World,
    bfs,
    call,
    check,
    message,
    on,
    remote,
    simulated,
    sleep,
)
from happysim.invariants import converges


class Store(Node):
    value: int = 0

    @remote
    def put(self, host, value):
        self.value = max(self.value, value)


def verdict_of(nodes, updates, drops=0, by=None):
    def scenario():
        return World.of(*nodes, faults=Faults(drops=drops))

    prop = converges(scenario, value="value", updates=updates, of=Store)
    return check(prop, by=by or bfs(), workers=1, max_worlds=500)


def is_unfinished(verdict):
    return verdict.unknown and any("in the middle of a write" in it for it in verdict.doubts)


class Retrying(Store):
    attempts: int = 2

    async def on_start(self, host):
        await self.write(host)

    async def write(self, host):
        self.value = 1
        for _ in range(self.attempts):
            with suppress(TimeoutError):
                return await host.call("b", Store.put(1), timeout=1)
            await host.sleep(1)
        return None


class BackingOff(Retrying):
    async def write(self, host):
        self.value = 1
        for _ in range(self.attempts):
            with suppress(TimeoutError):
                return await host.call("b", Store.put(1), timeout=1)
            await self.back_off(host)
        return None

    async def back_off(self, host):
        await host.sleep(1)


def test_a_sleep_between_two_attempts_is_a_doubt_that_a_helper_method_answers():
    assert is_unfinished(verdict_of([Retrying("a"), Store("b")], "write", drops=1))
    assert verdict_of([BackingOff("a"), Store("b")], "write", drops=1).holds


def test_too_few_attempts_are_a_bug():
    assert verdict_of([Retrying("a"), Store("b")], "write", drops=2).broken


class Periodic(Store):
    async def on_start(self, host):
        while True:
            self.value += 1
            host.send("b", Store.put(self.value))
            await host.sleep(1)


def test_a_sleep_between_two_writes_is_where_the_writer_stops():
    assert verdict_of([Periodic("a"), Store("b")], "on_start", drops=1).broken


class Replicating(Node):
    targets: str = "ab"

    async def on_start(self, host):
        for value in 1, 2:
            for name in self.targets:
                await host.call(name, Store.put(value))


class Declared(Replicating, client=True):
    pass


def replicate(targets):
    for value in 1, 2:
        for name in targets:
            yield call(name, Store.put(value))


CLIENTS = {
    "node": lambda targets: Replicating("user", targets=targets),
    "declared": lambda targets: Declared("user", targets=targets),
    "script": lambda targets: Script("user", replicate, targets),
}


@pytest.mark.parametrize("updates", ["user", Store.put])
@pytest.mark.parametrize("client", CLIENTS)
def test_a_client_between_its_replicas_is_not_accused_unless_it_skips_one(client, updates):
    nodes = [Store("a"), Store("b"), CLIENTS[client]("ab")]
    assert is_unfinished(verdict_of(nodes, updates))
    assert not verdict_of(nodes, updates, by=simulated(runs=3, until=5)).broken
    assert verdict_of([*nodes, Store("c")], updates).broken


class Forwarding(Store):
    @remote
    async def write(self, host):
        self.value = 1
        await host.call("b", Store.put(1))


class Insisting(Node):
    async def on_start(self, host):
        for _ in range(2):
            try:
                return await host.call("a", Forwarding.write(), timeout=1)
            except TimeoutError:
                await host.sleep(1)
        return None


@pytest.mark.parametrize("updates", ["user", Forwarding.write])
def test_nor_is_a_client_between_its_attempts(updates):
    nodes = [Forwarding("a"), Store("b"), Insisting("user")]
    assert is_unfinished(verdict_of(nodes, updates, drops=1))


class Reporting(Forwarding):
    @remote
    async def try_write(self, host):
        self.value = 1
        try:
            await host.call("b", Store.put(1), timeout=1)
        except TimeoutError:
            return False
        return True


class Hasty(Reporting):
    """Answers before the backup has the write, so no retry makes up for a loss."""

    async def write(self, host):
        self.value = 1
        host.send("b", Store.put(1))

    async def try_write(self, host):
        await self.write(host)
        return True


def retry_after_a_timeout():
    for _ in range(2):
        response = yield call("a", Forwarding.write(), timeout=1)
        if not isinstance(response, TimedOut):
            return
        yield sleep(1)


def retry_after_a_denial():
    while not (yield call("a", Reporting.try_write())):
        pass


class DeclaredInsisting(Insisting, client=True):
    pass


class SleepingFirst(Node):
    async def on_start(self, host):
        for _ in range(2):
            await host.sleep(1)
            with suppress(TimeoutError):
                return await host.call("a", Forwarding.write(), timeout=1)
        return None


class Polling(Node, client=True):
    async def on_start(self, host):
        while not await host.call("a", Reporting.try_write()):
            pass


RETRYING = {
    "script": lambda: Script("user", retry_after_a_timeout),
    "denied script": lambda: Script("user", retry_after_a_denial),
    "declared": lambda: DeclaredInsisting("user"),
    "one sleep": lambda: SleepingFirst("user"),
    "denied node": lambda: Polling("user"),
}


@pytest.mark.parametrize("updates", ["user", (Forwarding.write, Reporting.try_write)])
@pytest.mark.parametrize("client", RETRYING)
def test_a_client_that_repeats_a_failed_request_is_not_accused(client, updates):
    user = RETRYING[client]()
    assert is_unfinished(verdict_of([Reporting("a"), Store("b"), user], updates, drops=1))
    assert verdict_of([Hasty("a"), Store("b"), user], updates, drops=1).broken


@message
class Write:
    pass


@message
class Done:
    pass


class Link(Store):
    is_hasty: bool = False

    @on(Write)
    def write(self, host, sender, write):
        self.value = 1
        if self.name == "a":
            host.send("b", write)
        if self.name == "b" or self.is_hasty:
            host.send("user", Done())


class Ticking(Node):
    is_done: bool = False

    def on_start(self, host):
        self.tick(host)

    @on.timer("tick")
    def tick(self, host):
        host.set_timer("tick")
        if not self.is_done:
            host.send("a", Write())

    @on(Done)
    def finish(self, host, sender, done):
        self.is_done = True


def test_nor_is_one_whose_timer_repeats_it():
    others = [Link("b"), Ticking("user")]
    assert is_unfinished(verdict_of([Link("a"), *others], "user", drops=1))
    assert verdict_of([Link("a", is_hasty=True), *others], "user", drops=1).broken
