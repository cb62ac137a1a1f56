"""Adversarial live runs obey their timing, repeat exactly, and find small bugs."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import product
from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    Script,
    Timing,
    World,
    action,
    always,
    durable,
    message,
    on,
    reachable,
)
from happysim.clients import TimedOut, call, choose, sleep
from happysim.errors import ScenarioError
from happysim.model.choice import Choice, Kind
from happysim.networks import causal, duplicating, ordered, unordered
from happysim.sans_io import connect
from happysim.search.schedule import follow
from happysim.search.timing.validation import forbidden_by_timing
from happysim.sim.adversary.runs import LiveRuns
from happysim.spec.property import Property, no_handler_raises
from properties.support.sizes import sized


@message
class Ping:
    hops: int


@message
class Get: ...


class Chatter(Node):
    """Uses every kind of step, and sends many equal messages."""

    steps: int = durable(0)
    is_odd: bool = False

    def on_start(self, host: Host) -> None:
        host.set_timer("tick", seconds=(0.5, 1.0))
        if self.name == "c":
            self.is_odd = host.now_seconds > 1
            host.broadcast(Ping(0))

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        self.steps += 1
        host.broadcast(Ping(host.choose((0, 1))))
        host.set_timer("tick", seconds=(0.5, 1.0))

    @on(Ping)
    def hear(self, host: Host, sender: str, ping: Ping) -> None:
        if ping.hops:
            self.is_odd = host.now % 2 == 1
            host.reply(Ping(0))
            host.set_timer("quiet", sender, seconds=2)

    @on.timer("quiet")
    def quiet(self, host: Host, sender: str) -> None:
        self.is_odd = False

    @on(Get)
    def get(self, host: Host, sender: str, get: Get) -> None:
        host.reply(self.steps)

    @action(when=lambda self: self.is_odd)
    def poke(self, host: Host) -> None:
        self.is_odd = False
        host.send(self.name, Ping(0))


def asker() -> Iterator[Any]:
    for _ in range(3):
        node = yield choose(["a", "b"])
        if isinstance((yield call(node, Get(), timeout=0.7)), TimedOut):
            yield sleep((0.1, 0.4))


NETWORKS = {"unordered": unordered, "ordered": ordered, "duplicating": duplicating}
TIMINGS = {
    "free": Timing(drift=0.1, offset=(-1, 2), timers={"quiet": (1, None)}),
    "lossy": Timing(latency=(0.01, 0.8), drifts={"a": 0.3}, timers={"sleep": (1, 2)}),
    "due": Timing(latency=(0, 0.6), links={("a", "b"): (0.2, 0.2)}, loses=False),
}
FAULTS = {
    "nodes": Faults(crashes=3, down_max=1, crashable=("a", "b"), pauses=3, pause_max=1.5),
    "links": Faults(partitions=2, splits=(("a",),), cuts=3, drops=3, duplicates=3),
    "all": Faults(crashes=2, pauses=2, partitions=3, cuts=2, mends=1, drops=1, duplicates=1),
}


def chat(network: str, timing: str, faults: str) -> World:
    processes = *map(Chatter, "abc"), Script("s", asker)
    return World.of(
        *processes, network=NETWORKS[network](), timing=TIMINGS[timing], faults=FAULTS[faults]
    )


def in_mid_run() -> World:
    nodes, faults = map(Chatter, "abd"), Faults(crashes=1, partitions=1)
    world = World.of(*nodes, network=ordered(), timing=TIMINGS["due"], faults=faults)
    return world.after("fire a tick choosing 0", "crash d", "partition b | a d")


def has_talked(world: World) -> bool:
    return sum(each.steps for each in world.nodes(Chatter)) >= 12


def hits_of(
    prop: Property, runs: int, seed: int = 0, within: Callable[[World], bool] | None = None
) -> Iterator[tuple[Choice, ...]]:
    """Yield the schedule of each hit in `runs` runs, after confirming it on the tables."""
    [world], no_raise = prop.scenario.worlds.values(), no_handler_raises(prop.scenario)
    series = LiveRuns(world, no_raise, seed, within)
    for _ in range(runs):
        for hit, schedule in series.run([prop]).hits.items():
            assert forbidden_by_timing(world, schedule) is None
            assert follow(world, schedule, hit, within=within).wrong is not None
            yield schedule


# A Latin square, so it has each pair of values.
COMBINATIONS = [
    (network, timing, faults)
    for (i, network), (j, timing), (k, faults) in product(
        *map(enumerate, (NETWORKS, TIMINGS, FAULTS))
    )
    if (i + j + k) % 3 == 0
]


@pytest.mark.parametrize(
    ("network", "timing", "faults"), sized([("ordered", "lossy", "links")], COMBINATIONS)
)
def test_every_run_obeys_the_timing(network: str, timing: str, faults: str) -> None:
    goal = reachable(chat)(has_talked).over(chat, network=network, timing=timing, faults=faults)
    assert [*hits_of(goal, sized(4, 15))]


@pytest.mark.slow
def test_a_run_from_mid_run_repairs_the_faults_in_force() -> None:
    kinds = {step.kind for run in hits_of(reachable(in_mid_run)(has_talked), 12) for step in run}
    assert {Kind.HEAL, Kind.RESTART} <= kinds


@pytest.mark.slow
def test_a_seed_determines_the_series() -> None:
    goal = reachable(chat)(has_talked).over(chat, network="ordered", timing="free", faults="all")
    one, same, other = (
        [(str(step), step.at) for run in hits_of(goal, sized(2, 6), seed) for step in run]
        for seed in (1, 1, 2)
    )
    assert one == same != other


def test_a_run_ends_where_within_is_false() -> None:
    goal = reachable(in_mid_run)(has_talked)
    assert not [*hits_of(goal, 12, within=lambda world: not has_talked(world))]


@message
class Grant: ...


class Lender(Node):
    is_lent: bool = False

    @on(Get)
    def lend(self, host: Host, sender: str, get: Get) -> None:
        if not self.is_lent:
            self.is_lent = True
            host.set_timer("lease", seconds=10)
            host.reply(Grant())

    @on.timer("lease")
    def expire(self, host: Host) -> None:
        self.is_lent = False


class Holder(Node):
    """Trusts a lease of 10 seconds for 9, counted from the grant's arrival."""

    holds: bool = False

    @action(when=lambda self: not self.holds)
    def ask(self, host: Host) -> None:
        host.send("lender", Get())

    @on(Grant)
    def hold(self, host: Host, sender: str, grant: Grant) -> None:
        self.holds = True
        host.set_timer("trust", seconds=9)

    @on.timer("trust")
    def stop(self, host: Host) -> None:
        self.holds = False


def lease(latency: float = 0, drift: float = 0, **faults: Any) -> World:
    timing = Timing(latency=(0, latency), drift=drift)
    nodes = Lender("lender"), Holder("a"), Holder("b")
    return World.of(*nodes, timing=timing, faults=Faults(**faults))


@always(lease)
def one_holder(world: World) -> bool:
    return not all(each.holds for each in world.nodes(Holder))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("safe", "unsafe"),
    [
        ({"latency": 0.9}, {"latency": 1.1}),
        ({"drift": 0.05}, {"drift": 0.06}),  # 9 (1 + drift) = 10 (1 - drift) at 1/19
        ({"pauses": 1, "pause_max": 0.9}, {"pauses": 1, "pause_max": 1.1}),
        ({"crashes": 1, "crashable": ("a",)}, {"crashes": 1}),
    ],
)
def test_a_lease_is_broken_only_beyond_its_margin(
    safe: dict[str, Any], unsafe: dict[str, Any]
) -> None:
    assert not [*hits_of(one_holder.over(lease, **safe), sized(30, 300))]
    assert next(hits_of(one_holder.over(lease, **unsafe), 20_000))


class Poller(Node):
    """Polls its clock, and fails after 200 ticks without a message."""

    heard: float = 0.0
    is_alone: bool = False

    def on_start(self, host: Host) -> None:
        self.tick(host)

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        assert host.now_seconds - self.heard < 20
        host.broadcast(Get())
        host.set_timer("tick", seconds=0.1)

    @on(Get)
    def hear(self, host: Host, sender: str, get: Get) -> None:
        self.heard = host.now_seconds


def pollers() -> World:
    return World.of(Poller("a"), Poller("b"), timing=Timing())


@pytest.mark.slow
def test_runs_outlast_a_deadline_that_no_timer_shows() -> None:
    assert next(hits_of(always(pollers)(lambda world: True), 50))[-1].at >= 20 * 10**9


class Tenant(Node):
    """Renews in every tick, and gives up after 70 ticks without an answer."""

    heard: float = 0.0
    is_lost: bool = False

    def on_start(self, host: Host) -> None:
        self.tick(host)

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        self.is_lost = host.now_seconds - self.heard > 7
        host.broadcast(Get())
        host.set_timer("tick", seconds=0.1)

    @on(Get)
    def hear(self, host: Host, sender: str, get: Get) -> None:
        self.heard = host.now_seconds

    @action()
    def reset(self, host: Host) -> None:
        self.heard = host.now_seconds


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 1, 2])
def test_a_probe_learns_a_deadline_that_an_action_keeps_putting_off(seed: int) -> None:
    prop = always(lambda: World.of(Tenant("a"), Tenant("b"), timing=Timing()))(lambda world: True)
    series = LiveRuns(prop.scenario.worlds[""], no_handler_raises(prop.scenario), seed)
    while series._runs < 2:  # Rough runs do not count.
        series.run([prop])
    assert any(6.5e9 < each < 7.5e9 for each in series._scales.values())


class Applicant(Tenant):
    """Has a deadline only once an action has made it apply."""

    has_applied: bool = False

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        super().tick(host)
        self.is_lost &= self.has_applied

    @action(when=lambda self: not self.has_applied)
    def reset(self, host: Host) -> None:
        self.has_applied = True


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 1, 2])
def test_a_probe_learns_a_deadline_that_only_an_action_starts(seed: int) -> None:
    nodes = Applicant("a"), Applicant("b")
    prop = always(lambda: World.of(*nodes, timing=Timing()))(lambda world: True)
    series = LiveRuns(prop.scenario.worlds[""], no_handler_raises(prop.scenario), seed)
    while series._runs < 6:  # Rough runs do not count.
        series.run([prop])
    assert any(6.5e9 < each < 7.5e9 for each in series._scales.values())


def chooses_often():
    for _ in range(30):
        if (yield choose(["open", "close"])) == "close":
            return
        yield sleep(0.01)
    raise AssertionError("thirty in a row")


@pytest.mark.slow
def test_some_runs_switch_off_an_option_of_a_client() -> None:
    def world() -> World:
        return World.of(Tenant("a"), Script("c", chooses_often), timing=Timing())

    assert next(hits_of(always(world)(lambda world: True), 100))


class Misaddressed(Node):
    def on_start(self, host: Host) -> None:
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        host.send("a", Get)


def test_the_schedule_of_a_recorded_error_ends_with_its_step() -> None:
    prop = always(lambda: World.of(Misaddressed("a"), timing=Timing()))(lambda world: True)
    scenario = replace(prop.scenario, errors={})
    result = LiveRuns(scenario.worlds[""], no_handler_raises(scenario), 0).run([])
    assert [[each.kind for each in steps] for steps in result.hits.values()] == [[Kind.FIRE]]


class Lamp:
    def __init__(self, name: str) -> None:
        self.is_on, self.outbox = False, []

    def switch(self) -> None:
        self.is_on = not self.is_on


def test_the_flags_of_a_connected_object_distinguish_states() -> None:
    kind = connect(Lamp, outbox="outbox", tick="switch", seconds=1)
    prop = always(lambda: World.of(kind("a"), timing=Timing()))(lambda world: True)
    series = LiveRuns(prop.scenario.worlds[""], no_handler_raises(prop.scenario), 0)
    series.run([prop])
    assert len(series.shapes) == 2


def test_a_causal_network_is_rejected() -> None:
    world = World.of(Lender("lender"), network=causal())
    with pytest.raises(ScenarioError, match="causal"):
        LiveRuns(world, no_handler_raises(one_holder.scenario), 0)
