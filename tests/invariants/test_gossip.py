"""`converges` on replicas that never stop gossiping."""

import random
import time
from dataclasses import replace

import pytest

from happysim import (
    Faults,
    Node,
    World,
    action,
    bfs,
    check,
    duplicating,
    guided,
    message,
    on,
    ordered,
    simulated,
    swarm,
    uniform,
)
from happysim.invariants import converges
from happysim.sans_io import connect
from happysim.trace.minimize import shrink_and_prove
from properties.support.sizes import sized
from tests.support.tables import combinations


@message
class State:
    entry: tuple
    beat: int = 0


@message
class Digest:
    version: tuple


class Replica(Node):
    """Last writer wins. Each replica writes `writes` times, and pushes its state to all others."""

    breaks_ties: bool = True
    writes: int = 1
    entry: tuple = (0, "")

    def on_start(self, host):
        host.set_timer("gossip", seconds=(0.9, 1.1))

    @action(when=lambda self: self.writes)
    def write(self, host):
        self.entry, self.writes = (self.entry[0] + 1, self.name), self.writes - 1

    @on.timer("gossip")
    def on_gossip(self, host):
        self.gossip(host)
        host.set_timer("gossip", seconds=(0.9, 1.1))

    def gossip(self, host):
        host.broadcast(State(self.entry))

    def version(self, entry):
        return entry[: 1 + self.breaks_ties]

    @on(State)
    def merge(self, host, sender, state):
        if self.version(state.entry) > self.version(self.entry):
            self.entry = state.entry


class RandomPeer(Replica):
    def gossip(self, host):
        if host.choose(range(4)) == 3:
            host.send(host.choose(host.peers), State(self.entry))


class Digests(Replica):
    def gossip(self, host):
        host.broadcast(Digest(self.version(self.entry)))

    @on(Digest)
    def compare(self, host, sender, digest):
        if digest.version < self.version(self.entry):
            host.reply(State(self.entry))


class Beating(Replica):
    """Numbers its rounds, so no state repeats."""

    beat: int = 0

    def gossip(self, host):
        self.beat += 1
        host.broadcast(State(self.entry, self.beat))


class Seldom(Beating):
    def gossip(self, host):
        self.beat += 1
        if self.beat % 700 == 0:
            host.broadcast(State(self.entry))


class Ring(Replica):
    def gossip(self, host):
        host.send(min(host.peers, key=lambda it: (it < self.name, it)), State(self.entry))


class Busy(Ring):
    """Writes before each round, so the replicas need not ever be equal."""

    def gossip(self, host):
        self.entry = self.entry[0] + 1, self.name
        super().gossip(host)


class Library:
    def __init__(self, name, peers, send, breaks_ties):
        self.name, self.peers, self.send, self.size = name, peers, send, 1 + breaks_ties
        self.entry, self.due = (0, ""), 0.0

    def tick(self):
        if time.monotonic() >= self.due:
            self.due = time.monotonic() + 0.25
            self.send(random.choice(self.peers), self.entry)

    def write(self):
        self.entry = 1, self.name

    def receive(self, entry):
        if entry[: self.size] > self.entry[: self.size]:
            self.entry = entry


def connected(name, breaks_ties):
    return (Tied, Connected)[breaks_ties](name)


def _connected(breaks_ties):
    def construct(name, peers, send):
        return Library(name, peers, send, breaks_ties)

    class Server(connect(construct, receive="receive", tick="tick")):
        @property
        def entry(self):
            return self.impl.entry

        @action(when=lambda self: not self.entry[0])
        def write(self, host):
            self.call("write")

    return Server


Tied, Connected = _connected(False), _connected(True)


def cluster(kind=Replica, breaks_ties=True, names="ab", **options):
    return World.of(*(kind(name, breaks_ties=breaks_ties) for name in names), **options)


def agree(**arguments):
    return converges(lambda: cluster(**arguments), value="entry")


STYLES = [Replica, RandomPeer, Digests, Beating, Ring, connected]
SUFFIX = "the timers go on, but no later step changes a value"


def suffix_for(kind, proved=SUFFIX):
    """Return the end of the message. There is only evidence if no local state repeats."""
    if kind not in (Beating, connected, "connected"):
        return proved
    evident = "they stay different as long as messages arrive promptly"
    return proved.replace("no later step changes a value", evident)


def cause_of(verdict):
    """Return the steps of `verdict` before the updates stop."""
    return verdict.schedule[: len(verdict.schedule) - verdict.continuation]


@pytest.mark.parametrize("kind", sized([Replica, RandomPeer, Digests, Ring], STYLES))
def test_the_default_strategy_finds_a_tie_that_is_never_broken(kind):
    verdict = check(agree(kind=kind, breaks_ties=False), max_worlds=20_000)
    assert verdict.reason == f"a ends with (1, 'a'), but b with (1, 'b'); {suffix_for(kind)}"
    assert sorted(map(str, cause_of(verdict))) == ["act a write", "act b write"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("by", "network"),
    combinations(
        [bfs(), uniform(runs=200), *sized([], [guided(runs=200), swarm(1, runs=50)])],
        [None, ordered(), duplicating()],
    ),
)
def test_so_do_other_strategies_on_each_network(by, network):
    options = {} if network is None else {"network": network}
    verdict = check(agree(breaks_ties=False, names="abc", **options), by=by)
    assert verdict.reason.endswith(SUFFIX)


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Replica, connected, Beating])
def test_a_simulation_finds_it_and_its_run_shrinks(kind):
    verdict = check(agree(kind=kind, breaks_ties=False), by=simulated(runs=50, until=10))
    assert verdict.reason.endswith(suffix_for(kind))
    assert len(shrink_and_prove(verdict).schedule) < len(verdict.schedule) / 2


class Forgetful(Replica):
    """Sends its write once, and then only heartbeats."""

    has_sent: bool = False

    def gossip(self, host):
        host.broadcast(State((0, "") if self.has_sent or self.writes else self.entry))
        self.has_sent = not self.writes


@pytest.mark.slow
def test_a_message_in_flight_still_counts_and_a_lost_one_does_not():
    assert not check(agree(kind=Forgetful), max_worlds=2000).broken
    verdict = check(agree(kind=Forgetful, faults=Faults(drops=1)), max_worlds=20_000)
    assert verdict.broken
    assert any(str(each).startswith("drop") for each in verdict.schedule)


FAULTS = [
    Faults(drops=2, crashes=1),
    Faults(crashes=1, restarts=0),
    Faults(partitions=1, heals=0),
    Faults(cuts=1, mends=0),
]


def without_a_broken_ring(kind, faults):
    """Let the nodes of a ring restart, because its survivors could not agree."""
    return replace(faults, restarts=faults.crashes) if kind in (Ring, Busy) else faults


@pytest.mark.slow
@pytest.mark.parametrize(
    ("faults", "kind"), combinations(FAULTS, sized([RandomPeer, Ring, Busy], [*STYLES, Busy]))
)
def test_correct_gossip_is_not_accused(kind, faults):
    faults = without_a_broken_ring(kind, faults)
    prop = agree(kind=kind, names="abc", faults=faults)
    assert not check(prop, max_worlds=sized(300, 1500)).broken
    assert not check(prop, by=uniform(runs=sized(2, 8))).broken
    assert not check(prop, by=swarm(1, runs=sized(2, 8), until=5)).broken


@pytest.mark.slow
def test_gossip_once_in_many_rounds_is_not_accused():
    assert not check(agree(kind=Seldom), max_worlds=sized(30, 3000)).broken
    assert not check(agree(kind=Seldom), by=simulated(runs=1, until=20)).broken
