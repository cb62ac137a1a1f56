"""Simulated runs of random protocols on `tcp()` are runs of the search, and of each replay."""

from random import Random

import pytest

from benchmarks.quality.sockets.tcp_protocols import logs_of, random_world
from happysim import (
    Faults,
    Network,
    Node,
    Script,
    Simulation,
    Timing,
    World,
    always,
    check,
    durable,
    message,
    on,
    replay_in_time,
    shrink_in_time,
    simulated,
)
from happysim.clients import call
from happysim.faults import Clog, Crash, Degrade, Partition, Pause, Reset, Slow, randomly
from happysim.model.choice import Kind
from happysim.model.latency import uniform_latency
from happysim.model.link import Link
from happysim.model.tcp.notices import PeerClosed
from happysim.networks import Disconnected, tcp
from happysim.search.schedule import follow
from happysim.search.timing.validation import forbidden_by_timing
from happysim.search.validation import flaw_of
from happysim.sim.adversary.runs import LiveRuns
from happysim.sim.single_run import start_of
from happysim.spec.property import no_handler_raises
from happysim.spec.scenario import scenario_of
from happysim.trace.file.record import trace_of
from happysim.trace.timed.guided import guide_of, guided_replay
from properties.support.sizes import sized

SEEDS = range(sized(10, 100))
# As slow as the actions of the protocols, so that faults hit messages in flight.
LINK = Link(uniform_latency(0.05, 0.5), loss=0.1, duplicate=0.1)
PLANS = (
    randomly(Reset(), every=0.7),
    randomly(Crash(), every=1.5, lasting=0.3),
    randomly(Slow(seconds=0.1), every=8, lasting=0.5),
    randomly(Degrade(LINK.with_(loss=0.9)), every=8, lasting=0.5),
    randomly(Pause(), every=3, lasting=0.5),
    randomly(Clog(), every=3, lasting=0.5),
    randomly(Partition(), every=3, lasting=0.5),
)


def world_of(seed):
    return random_world(seed, network=Network("slow", default=LINK, delivery=tcp()))


def after_some_steps(world, seed):
    random = Random(seed)
    for _ in range(4):
        if choices := world.choices():
            world = world.step(random.choice(choices))
    return world


def state_of(world):
    return logs_of(world), sorted(map(repr, world.in_flight))


def assert_agrees_with_search(world, seed, seconds=4):
    """Simulate `world`, compare each state with that of the search, and return the schedule."""
    run = Simulation(world, seed=seed, faults=PLANS, trace=True)
    untimed = start_of(scenario_of(world).loosened(), 0)[1]
    taken = 0
    while run.world.now_seconds < seconds and run.step():
        if len(run.recorder) == taken:
            continue
        for choice in run.schedule[taken:]:
            taken += 1
            if not choice.is_timed:
                untimed = untimed.step(choice)
        assert state_of(run.world) == state_of(untimed), seed
        if run.is_quiescent:
            assert untimed.is_quiescent, seed
    again = replay_in_time(world, run.schedule)
    assert timed_texts(again.schedule) == timed_texts(run.schedule), seed
    assert state_of(again.world) == state_of(run.world), seed
    return run.schedule


def timed_texts(schedule):
    return [(choice.at, str(choice)) for choice in schedule]


def test_a_simulated_run_has_the_states_of_the_search_and_replays_in_time():
    for seed in SEEDS:
        assert_agrees_with_search(world_of(seed), seed)


def test_so_does_a_run_that_starts_in_the_middle():
    for seed in SEEDS:
        assert_agrees_with_search(after_some_steps(world_of(seed), seed), seed)


@message
class Ping:
    hops: int


@message
class Get: ...


class Busy(Node):
    """Sends, closes and syncs in any order within a handler, also to itself and to a client."""

    log: tuple = durable(())
    losses: int = durable(0)

    def on_start(self, host):
        host.broadcast(Ping(0))
        host.set_timer("tick", seconds=(0.3, 0.9))

    @on.timer("tick")
    def tick(self, host):
        peer = host.choose("abc")
        host.send(peer, Ping(1))
        host.send(peer, Ping(1))
        if host.choose([False, True]):
            host.disconnect(peer)
            host.send(peer, Ping(0))
        self.note(host, peer)
        host.send("a", Ping(0))
        self.note(host, "a")
        host.set_timer("tick", seconds=(0.3, 0.9))

    @on(Ping)
    def hear(self, host, sender, ping):
        if ping.hops:
            host.reply(Ping(0))
        self.note(host, sender)

    @on(Get)
    def get(self, host, client, request):
        host.reply(self.losses)

    @on(Disconnected)
    def lose(self, host, peer, notice):
        self.losses += not isinstance(notice, PeerClosed)
        if peer > self.name and peer != "client":
            host.send(peer, Ping(0))
        self.note(host, peer)

    def note(self, host, peer):
        self.log = (*self.log[-2:], self.entry(host, peer))
        host.sync()

    def entry(self, host, peer):
        return peer


class BusyCounting(Busy):
    def entry(self, host, peer):
        return peer, host.connection, host.connection_to(peer)


def client():
    for name in "abaa":
        yield call(name, Get(), timeout=0.8)


def busy(counts=False, is_timed=False):
    kind = BusyCounting if counts else Busy
    return World.of(
        *map(kind, "abc"),
        Script("client", client),
        network=Network("slow", default=LINK, delivery=tcp()),
        faults=Faults(crashes=3, resets=4, partitions=1, pauses=2 * is_timed),
        timing=Timing(latency=(0.02, 0.6)) if is_timed else None,
    )


def has_few_losses(world):
    return sum(node.losses for node in world.nodes()) < 4


def few_losses(seed, is_timed):
    return always(busy)(has_few_losses).over(busy, counts=bool(seed % 2), is_timed=is_timed)


@pytest.mark.slow
def test_so_does_a_run_with_clients_and_crashes_inside_handlers():
    steps = []
    for seed in range(sized(4, 30)):
        steps += assert_agrees_with_search(busy(counts=seed % 2), seed)
    assert any(step.crashing for step in steps)


def assert_is_valid_and_repeats(broken):
    assert flaw_of(broken) is None
    [world] = broken.of.scenario.given_worlds.values()
    again = guided_replay(world, broken.of, guide_of(trace_of(broken), world), broken.course)
    assert again.wrong is not None
    assert sorted(timed_texts(again.schedule)) == sorted(timed_texts(broken.schedule))


@pytest.mark.slow
@pytest.mark.parametrize("is_timed", [False, True])
@pytest.mark.parametrize("seed", range(sized(1, 4)))
def test_a_counterexample_is_valid_and_repeats_before_and_after_shrinking(seed, is_timed):
    # A guided replay cannot know when a timer became due at a node that was paused or busy.
    plans = [plan for plan in PLANS if not isinstance(plan.fault, Pause | Slow)]
    broken = check(few_losses(seed, is_timed), by=simulated(seed, 1, until=30, faults=plans))
    assert_is_valid_and_repeats(broken)
    shrunk = shrink_in_time(broken)
    assert shrunk.notes == broken.notes
    assert len(shrunk.schedule) < len(broken.schedule)
    assert_is_valid_and_repeats(shrunk)


@pytest.mark.parametrize("seed", range(sized(1, 2)))
def test_the_runs_of_the_timed_adversary_obey_the_timing_and_the_budgets(seed):
    prop = few_losses(seed, is_timed=True)
    [world] = prop.scenario.given_worlds.values()
    series = LiveRuns(world, no_handler_raises(prop.scenario), seed)
    kinds = set()
    for _ in range(sized(25, 80)):
        for schedule in series.run([prop]).hits.values():
            assert forbidden_by_timing(world, schedule) is None
            assert follow(world, schedule, prop).wrong is not None
            kinds.update(step.kind for step in schedule)
    assert {Kind.RESET, Kind.CRASH} <= kinds
