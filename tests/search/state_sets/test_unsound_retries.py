"""Designs with a bug at the edges of the lowering for retries, which must not prove them."""

from contextlib import suppress

import pytest

from happysim import (
    Faults,
    Node,
    Operation,
    World,
    action,
    always,
    durable,
    message,
    on,
    remote,
    step_always,
)
from happysim.search.runs.work import SECOND
from happysim.search.state_sets.ladder import Ladder
from happysim.search.state_sets.prover import Prover
from happysim.search.state_sets.retries.lowering import Retries


@message
class Ping: ...


class Pinger(Node):
    is_answered: bool = False

    async def on_start(self, host):
        while not self.is_answered:
            with suppress(TimeoutError):
                await host.call("server", Ping(), timeout=1)
                self.is_answered = True


class Echo(Node):
    @remote
    def echo(self, host) -> None:
        pass


class TornWriter(Node):
    served: int = 0
    debit: bool = durable(False)
    credit: bool = durable(False)
    is_wrong: bool = False

    def on_start(self, host):
        self.is_wrong = self.debit and not self.credit

    @on(Ping)
    async def pay(self, host, sender, ping):
        await host.call("echo", Echo.echo())
        self.served = min(3, self.served + 1)
        if self.served == 3:
            self.debit = True
            host.sync()
            self.credit = True
            host.sync()


class NumberGuesser(Node):
    pings: int = 0

    @on(Ping)
    def ping(self, host, sender, ping):
        self.pings = min(3, self.pings + 1)
        if self.pings == 3:
            host.respond(None, Operation(sender, 3))


class Queue(Node):
    pings: int = 0
    waiters: frozenset[str] = frozenset()
    jobs: list[str] = []
    is_published: bool = False
    winner: str = ""

    @on(Ping)
    async def ping(self, host, sender, ping):
        await host.sleep(1)
        self.pings = min(20, self.pings + 1)

    @remote
    async def take(self, host) -> None:
        if host.sender not in self.waiters:
            self.waiters |= {host.sender}
            await host.until(lambda: self.jobs and self.jobs.pop())
            self.winner = host.sender

    @action(when=lambda self: self.pings == 20 and len(self.waiters) == 2 and not self.is_published)
    def publish(self, host):
        self.is_published = True
        self.jobs.append("job")


class Taker(Node):
    def on_start(self, host):
        host.send("server", Queue.take())


class EarlyWriter(Node):
    is_written: bool = durable(False)

    @on(Ping)
    async def write(self, host, sender, ping):
        self.is_written = True
        host.sync()
        await host.call("echo", Echo.echo())


def early_write():
    faults = Faults(crashes=1, crashable=("server",))
    return World.of(Echo("echo"), EarlyWriter("server"), Pinger("client"), faults=faults)


def crashes_only_between_writes(before, after):
    return after["server"].is_up or before["server"].is_written == after["server"].is_written


def torn_write():
    faults = Faults(crashes=1, crashable=("server",))
    return World.of(Echo("echo"), TornWriter("server"), Pinger("client"), faults=faults)


def guessed_number():
    return World.of(NumberGuesser("server"), Pinger("client"))


def two_takers():
    return World.of(Queue("server"), Pinger("client"), Taker("a"), Taker("b"))


def is_proved_for_any_retries(prop):
    ladder = Ladder(Prover(prop.scenario, [prop], prop.scenario.bounds), Retries())
    while ladder.is_active:
        assert ladder.work < 5 * SECOND
        ladder.take_turn()
    return any(prop in search.proved for search in ladder.searches)


@pytest.mark.parametrize(
    "prop",
    [
        always(torn_write)(lambda world: not world["server"].is_wrong),
        step_always(early_write)(crashes_only_between_writes),
        always(guessed_number)(lambda world: not world["client"].is_answered),
        always(two_takers)(lambda world: world["server"].winner != "a"),
        always(two_takers)(lambda world: world["server"].winner != "b"),
    ],
    ids=[
        "a crash at a sync",
        "the step of that crash",
        "a guessed number",
        "a takes the job",
        "b takes the job",
    ],
)
def test_a_bug_is_not_proved(prop):
    assert not is_proved_for_any_retries(prop)


class Old(Node):
    async def first(self, host):
        await host.sleep(1)

    async def second(self, host):
        await self.first(host)

    @on(Ping)
    async def ping(self, host, sender, ping):
        await self.second(host)


class New(Node):
    @on(Ping)
    async def ping(self, host, sender, ping):
        await host.sleep(1)


def upgraded():
    faults = Faults(crashes=4, crashable=("server",), upgrades=(("server", New),))
    return World.of(Old("server"), Pinger("client"), faults=faults)


def symmetric():
    return World.of(New("server"), Pinger("client"), Pinger("other"), symmetric=("client", "other"))


class TwoWorkers(Node):
    async def on_start(self, host):
        for _ in range(2):
            host.start(self.work(host))

    async def work(self, host):
        while True:
            with suppress(TimeoutError):
                return await host.call("echo", Echo.echo(), timeout=1)
            await host.sleep(1)


class TwoOperations(TwoWorkers, client=True):
    async def on_start(self, host):
        await host.sleep(1)
        await host.gather(self.work_later(host), self.work_later(host))

    async def work_later(self, host):
        await host.sleep((0, 1))
        await self.work(host)


class CountingEcho(Echo):
    count: int = 0

    @remote
    def echo(self, host) -> None:
        self.count = min(20, self.count + 1)


def twins_at_the_start():
    return World.of(CountingEcho("echo"), *map(TwoWorkers, ["client", "second", "third"]))


def client_with_two_runs():
    return World.of(Echo("echo"), TwoOperations("client"))


@pytest.mark.parametrize(
    "scenario", [upgraded, symmetric, twins_at_the_start, client_with_two_runs]
)
def test_a_correct_design_is_proved(scenario):
    assert is_proved_for_any_retries(always(scenario)(lambda world: world["client"].is_up))
