"""The checker of counterexamples accepts what simulations and the timed shrinker make."""

from __future__ import annotations

import random

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    World,
    action,
    always,
    call,
    check,
    durable,
    message,
    on,
    simulated,
    sleep,
    swarm,
)
from happysim import faults as f
from happysim import networks as n
from happysim.trace.minimize import shrink_and_prove
from properties.support.sizes import sized


@message
class Beat: ...


@message
class Add:
    amount: int


class Peer(Node):
    """Sends equal messages often, so that a delivery does not say which of them has arrived."""

    total: int = durable(0)
    heard: int = 0
    poked: bool = False

    def on_start(self, host):
        host.set_timer("beat", seconds=(0.05, 0.3))

    @on.timer("beat")
    def beat(self, host):
        host.broadcast(Beat())
        host.send(self.name, Beat())
        self.on_start(host)

    @on(Beat)
    def hear(self, host, sender, beat):
        self.heard += sender < self.name

    @on(Add)
    def add(self, host, sender, add):
        self.total += add.amount
        host.send(host.choose(host.peers), Beat())
        host.sync()
        host.respond(self.total)

    @action(when=lambda self: self.heard > 3 and not self.poked)
    def poke(self, host):
        self.poked = True


def adder(to):
    while True:
        yield call(to, Add(1), timeout=0.4)
        yield sleep((0.0, 0.3))


LINKS = [
    n.local_network(),
    n.Link(n.constant(0.05)),
    n.Link(n.uniform_latency(0.01, 0.4)),
    n.Link(n.uniform_latency(0.01, 0.4), loss=0.2, duplicate=0.2, reorder=0.2),
    n.Link(n.constant(0.01), bandwidth_bytes_per_s=4000),
    n.internet_network(),
]
FAULTS = [
    *(f.Crash(), f.Crash("a"), f.Crash(down_max=1), f.Pause(), f.Slow(), f.Wipe(), f.FillDisk()),
    *(f.Skew(), f.Drift(), f.Jump(), f.FreezeClock(), f.LoseUnsynced(), f.SlowDisk()),
    *(f.Partition(), f.Partition(one_way=True), f.Partition(["a"], ["b", "u"]), f.Bridge()),
    *(f.Clog(), f.Clog("u", "a"), f.Swizzle(every=0.2), f.Echo(), f.Echo("a", "b")),
    *(f.Degrade(n.lossy_network(0.5)), f.Degrade(n.slow_network(1.0), "a", "c")),
]


def drawn(seed):
    draw = random.Random(seed)
    delivery = draw.choice([n.unordered(), n.ordered(), n.ordered(), n.duplicating()])
    network = n.Network("room", default=draw.choice(LINKS), delivery=delivery)
    budgets = Faults(crashes=1, unsynced_loss=True, wipes=1, fills=1, drops=draw.choice([0, 1]))
    clients = Script("u", adder, "a"), Script("v", adder, "c")
    world = World.of(*map(Peer, "abc"), *clients, faults=budgets, network=network)
    plans = [
        f.at(draw.randrange(20) / 10, each, lasting=draw.choice([0, 0.3, 1, None]))
        if draw.random() < 0.4
        else f.randomly(each, every=0.7, lasting=0.4, at_work=draw.random() < 0.3)
        for each in draw.sample(FAULTS, draw.randrange(4))
    ]
    make, most = draw.choice([simulated, simulated, swarm]), draw.randrange(3, 12)
    prop = always(world)(lambda now: now["a"].total + now["c"].heard // 4 < most)
    return prop, make(seed, 3, until=8, faults=plans, workers=1)


BATCH = sized(4, 10)


@pytest.mark.slow
@pytest.mark.parametrize("first", range(0, sized(4, 50), BATCH))
def test_no_found_or_shrunk_run_is_rejected(first: int, monkeypatch) -> None:
    monkeypatch.setattr("happysim.trace.timed.shrink._EFFORT_MIN", 1000)
    # A found run that is rejected raises an error.
    found = {
        seed: check(prop, by=by)
        for seed in range(first, first + BATCH)
        for prop, by in [drawn(seed)]
    }
    broken = {seed: each for seed, each in found.items() if each.broken}
    assert len(broken) >= BATCH // 2
    for seed, verdict in broken.items():
        assert not [each for each in shrink_and_prove(verdict).notes if "forbids" in each], seed
