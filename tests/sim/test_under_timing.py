"""Simulations, their shrinker and their replay stay within the timing of their world."""

from dataclasses import replace
from fractions import Fraction

import pytest

from happysim import (
    Faults,
    Network,
    Node,
    Script,
    Simulation,
    Timing,
    World,
    always,
    at,
    call,
    check,
    eventually,
    internet_network,
    message,
    on,
    ordered,
    replay_in_time,
    shrink_in_time,
    sleep,
    swarm,
)
from happysim.faults import Pause
from happysim.model.choice import Choice, Kind
from happysim.model.clock import clock_of, is_clock_start
from happysim.search.timing.validation import forbidden_by_timing
from happysim.search.vacuity.observed_runs import faults_of
from happysim.search.validation import forbidden_step
from happysim.sim.single_run import run_once
from happysim.spec.evidence import faults_among
from happysim.spec.scenario import scenario_of
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from properties.support.sizes import sized
from tests.support.tables import slow_case


@message
class Ping:
    number: int


class Pinger(Node):
    sent: int = 0
    heard: int = 0
    gap: int = 0

    def on_start(self, host):
        host.set_timer("ping", seconds=1)

    @on.timer("ping")
    def ping(self, host):
        self.sent += 1
        host.broadcast(Ping(self.sent), ["a", "b"])
        host.set_timer("ping", seconds=1)

    @on(Ping)
    def hear(self, host, sender, ping):
        self.heard += 1
        self.gap = max(self.gap, self.sent - ping.number)


def caller():
    for _ in range(3):
        yield sleep(1)
        yield call("a", Ping(0), timeout=1)


BOUNDED = Timing(
    latency=(0.01, 0.04),
    links={("a", "b"): (0.2, 0.3)},
    drift=0.1,
    offset=(-1, 2),
    timers={"ping": (0.5, 0.7), "sleep": (2, 3), "timeout": (0.2, 0.3)},
    loses=False,
)


def pair(timing=BOUNDED, **options):
    return World.of(Pinger("a"), Pinger("b"), Script("c", caller), timing=timing, **options)


def runs_of(world, by, count):
    knobs = by.drawer(scenario_of(world))
    return [run_once(world, [], knobs(each), trace=True)[0].schedule for each in range(count)]


@pytest.mark.parametrize(
    "network", [None, slow_case(ordered()), slow_case(Network(default=internet_network()))]
)
def test_the_runs_of_a_swarm_are_possible_under_the_timing(network):
    faults = Faults(pauses=2, pause_max=0.5, crashable=("b",))
    world = pair(faults=faults, **{"network": network} if network else {})
    runs = runs_of(world, swarm(until=4), sized(10, 80))
    assert [forbidden_by_timing(world, each) for each in runs] == [None] * len(runs)
    assert any(choice.kind is Kind.PAUSE for each in runs for choice in each)


def test_clocks_are_often_at_the_ends_of_their_ranges():
    runs = [Simulation(pair(), seed=seed, trace=True).schedule for seed in range(30)]
    clocks = [clock_of(e) for run in runs for e in run if e.kind is Kind.CLOCK]
    assert {each.ahead for each in clocks} > {-1, 2}
    assert {1 / (1 + each.drift) for each in clocks} > {Fraction(9, 10), Fraction(11, 10)}


def kinds_in(world, by):
    return {
        choice.kind
        for each in runs_of(world, by, 30)
        for choice in each
        if choice.kind.is_timed or choice.is_fault
    }


@pytest.mark.slow
def test_the_usual_menu_has_only_declared_faults_but_a_given_one_stays():
    quick = Timing(latency=(0, 0.05), loses=False)
    assert not kinds_in(pair(quick), swarm(until=3))
    assert Kind.CRASH in kinds_in(pair(quick, faults=Faults(crashes=1)), swarm(until=3))
    assert Kind.CLOG in kinds_in(pair(Timing()), swarm(until=3))
    assert Kind.PAUSE in kinds_in(pair(quick), swarm(until=3, menu=[("pauses", Pause())]))
    assert Kind.PAUSE in kinds_in(pair(quick), swarm(until=3, faults=[at(1, Pause("a"), 1)]))


class Greeter(Node):
    heard: bool = False

    def on_start(self, host):
        host.broadcast(Ping(0))

    @on(Ping)
    def hear(self, host, sender, ping):
        self.heard = True


@pytest.mark.slow
def test_only_a_declared_loss_breaks_a_liveness_property():
    for drops in (0, 1):
        world = World.of(Greeter("a"), Greeter("b"), timing=Timing(), faults=Faults(drops=drops))
        goal = eventually(lambda world=world: world)(lambda world: world["a"].heard)
        assert check(goal, by=swarm(runs=100, workers=1)).broken == bool(drops)


SETTINGS = {"drift": 0.2}


def drifting():
    timing = Timing(latency=(0.01, 0.04), drift=SETTINGS["drift"], loses=False)
    return World.of(Pinger("a"), Pinger("b"), timing=timing)


@always(drifting)
def keep_pace(world):
    return world["a"].gap < 2


@pytest.mark.slow
def test_a_run_that_needs_drift_is_shrunk_and_replayed_within_the_timing(monkeypatch, request):
    found = check(keep_pace, by=swarm(runs=50, workers=1))
    shrunk = shrink_in_time(found)
    assert not any("shrunk" in each or "discarded" in each for each in shrunk.notes)
    assert len(shrunk.schedule) < len(found.schedule)
    assert forbidden_by_timing(drifting(), shrunk.schedule) is None
    first, *rest = shrunk.schedule
    fast = replace(first, what="starts by 0 s drifting 1")
    assert "outside Timing" in forbidden_step(replace(shrunk, schedule=(fast, *rest))).why
    trace, root = trace_of(shrunk), request.config.rootpath
    assert replay(trace, root).broken
    monkeypatch.setitem(SETTINGS, "drift", 0.001)
    assert not replay(trace, root).broken


def test_a_strict_replay_takes_the_timers_and_the_cuts_of_a_search():
    timing = Timing(timers={"ping": (2, None), "sleep": (3, None)})
    world = pair(timing, faults=Faults(cuts=1, partitions=1))
    steps = {
        "cut a -> b": 0,
        "partition b | a": 1,
        "heal": 2,
        "fire a ping": 50,
        "mend a -> b": 51,
        "deliver a -> b Ping(number=1)": 52,
        "fire c sleep": 53,
        "invoke c -> a Ping(number=0) as call 1": 60,
    }
    schedule = [Choice.parse(text, seconds * 10**9) for text, seconds in steps.items()]
    assert forbidden_by_timing(world, schedule) is None
    assert replay_in_time(world, schedule).world["b"].heard == 1


def test_a_clock_that_the_timing_allows_is_not_an_injected_fault():
    simulation = Simulation(pair(), seed=1, trace=True)
    assert any(map(is_clock_start, simulation.schedule))
    assert faults_among(simulation.struck) == faults_of(simulation.schedule) == frozenset()
