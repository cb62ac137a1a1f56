"""On `tcp()`, a call belongs to the connection of its request."""

import pytest

from happysim import Faults, Node, World, action, message, on, simulated
from happysim.faults import Reset, randomly
from happysim.networks import Disconnected, tcp
from tests.support.waiting import Store, after, endings, settled, verdict

RESETS = {"network": tcp(), "faults": Faults(resets=1)}


@message
class Ping: ...


class Slow(Store):
    connections: tuple = ()

    async def put(self, host, key, value):
        before = host.connection
        await host.sleep(1)
        self.connections += ((before, host.connection),)

    @on(Ping)
    async def ping(self, host, sender, ping):
        await host.sleep(1)
        host.reply(None)


class Client(Node):
    request: object = Store.put("k")
    outcome: str = ""

    async def on_start(self, host):
        try:
            await host.call("s", self.request)
            self.outcome = "answered"
        except ConnectionError:
            self.outcome = "lost"


def test_a_call_whose_connection_ends_raises_and_may_have_taken_effect():
    def read(world):
        return world["c"].outcome, bool(world["s"].values)

    found = endings(read, Client("c"), Store("s"), **RESETS)
    assert found == {("answered", True), ("lost", True), ("lost", False)}


def test_the_handler_for_the_notice_runs_before_the_call_raises():
    class Listener(Client):
        outcome_at_notice: str | None = None

        @on(Disconnected)
        def lose(self, host, peer, notice):
            self.outcome_at_notice = self.outcome

    world = World.of(Listener("c"), Store("s"), **RESETS)
    node = settled(after(world, "reset c s", "s -> c Disconnected"))["c"]
    assert (node.outcome_at_notice, node.outcome) == ("", "lost")


def test_closing_the_connection_fails_the_own_call():
    class Closer(Client):
        @action
        def close(self, host):
            host.disconnect("s")

    world = World.of(Closer("c"), Store("s"), network=tcp())
    assert settled(world.step("act c close"))["c"].outcome == "lost"


def test_call_all_counts_a_lost_connection_as_an_exception():
    class Majority(Node):
        outcome: str = ""

        async def on_start(self, host):
            try:
                self.outcome = "".join(await host.call_all("st", Store.echo(0), quorum=1))
            except ConnectionError:
                self.outcome = "lost"

    def outcomes(resets):
        nodes = Majority("c"), Store("s"), Store("t")
        faults = Faults(resets=resets)
        return endings(lambda world: world["c"].outcome, *nodes, network=tcp(), faults=faults)

    assert (outcomes(1), outcomes(2)) == ({"s", "t"}, {"s", "t", "lost"})


class Unnumbered(Store):
    """Does not read the numbers of connections, which are then used again."""

    async def put(self, host, key, value):
        await host.sleep(1)

    @on(Ping)
    async def ping(self, host, sender, ping):
        await host.sleep(1)
        host.reply(None)


@pytest.mark.parametrize("server", [Slow, Unnumbered])
@pytest.mark.parametrize("message", [Store.put("k"), Ping()])
def test_an_answer_does_not_move_to_a_new_connection(server, message):
    class Retrier(Client):
        async def on_start(self, host):
            await super().on_start(host)
            host.send("s", Store.echo(0))

    world = World.of(Retrier("c", message), server("s"), **RESETS)
    notices = "c -> s Disconnected", "s -> c Disconnected"
    world = after(world, "deliver c -> s", "reset c s", *notices, "echo", "fire s")
    assert world.in_flight == ()


@pytest.mark.parametrize("is_simulated", [False, True])
def test_the_connection_stays_that_of_the_request(is_simulated):
    class Retrier(Client):
        async def on_start(self, host):
            for _ in range(2):
                await super().on_start(host)

    def is_same(world):
        return all(before == later is not None for before, later in world["s"].connections)

    by = simulated(runs=20, until=5, faults=[randomly(Reset(), every=1)]) if is_simulated else None
    assert not verdict(is_same, Retrier("c"), Slow("s"), by=by, **RESETS).broken
