"""A simulation takes the steps of a search: an untimed replay ends in the same state."""

from __future__ import annotations

import pytest
from hypothesis import HealthCheck, Phase, event, given, settings
from hypothesis import strategies as st

from happysim import (
    Clog,
    Crash,
    Link,
    Partition,
    Pause,
    Property,
    Simulation,
    World,
    always,
    at,
    constant,
    ordered,
    randomly,
    step_always,
    unordered,
)
from happysim.kernel.switch import VARIABLE
from happysim.model.choice import Kind
from happysim.model.network import Delivery
from happysim.search.schedule import follow
from happysim.sim.nemesis import At
from happysim.sim.scripted import replay_in_time
from happysim.spec.scenario import scenario_of
from properties.support.sizes import sized
from tests.oracles.test_naive_agrees import Case, cases
from tests.sim.models import ticking, wild_run
from tests.support.kernels import needs_native


def run(case: Case, seed: int, *judged: Property) -> Simulation:
    """Return a run with some of the faults that an untimed replay supports."""
    faults = [
        randomly(Crash(), every=3.0, lasting=1.0),
        randomly(Pause(), every=4.0, lasting=1.0),
        randomly(Clog(), every=3.0, lasting=1.0),
        randomly(Partition(), every=4.0, lasting=0.5),
    ]
    return wild_run(case, seed, faults[: seed % 5], judged=judged)


def loosened(world: World) -> World:
    (found,) = scenario_of(world).loosened().given_worlds.values()
    return found


@pytest.mark.slow
@settings(
    max_examples=sized(12, 80),
    suppress_health_check=list(HealthCheck),
    phases=[Phase.explicit, Phase.reuse, Phase.generate, Phase.shrink],
)
@given(cases(), st.integers(0, 1000))
def test_a_run_of_a_random_protocol_is_a_run_of_its_world(case: Case, seed: int) -> None:
    """The fields, the status, the timers and the history all agree."""
    simulation = run(case, seed)
    judged = None if simulation.broken is None else simulation.broken[0]
    found = follow(loosened(case.scenario()), simulation.schedule, judged)
    for kind in sorted({choice.kind.value for choice in found.schedule}):
        event(f"{case.network.kind} {kind}")
    if simulation.broken is not None:
        event("a handler raised")
        assert found.wrong == simulation.broken[1]
        return
    last = found.worlds[-1]
    live = simulation.world
    assert last.history == live.history
    assert [node.is_up for node in last.nodes()] == [node.is_up for node in live.nodes()]
    assert [node.timers for node in last.nodes()] == [node.timers for node in live.nodes()]
    lines = live.lines()
    assert [line for line in last.lines() if line in lines] == lines


_OF_NETWORKS = (Kind.DUPLICATE, Kind.DROP)
SAID = {
    "a field": (always, lambda one, now: now["n1"].state != one),
    "what is up, and timers": (always, lambda one, now: now["n1"].is_up or now["n2"].timers),
    "a step": (step_always, lambda one, was, now: (was["n2"].state, now["n2"].state) != (one, 0)),
    "a step that leaves a field": (
        step_always,
        lambda one, was, now: was["n1"].state != now["n1"].state or now["n2"].state != one,
    ),
    "a step of clients": (
        step_always,
        lambda one, was, now: len(was.history.calls) == len(now.history.calls) <= one,
    ),
}


@pytest.mark.slow
@settings(
    max_examples=sized(6, 30), suppress_health_check=list(HealthCheck), phases=[Phase.generate]
)
@given(cases(), st.integers(0, 1000), st.sampled_from(sorted(SAID)))
def test_a_run_and_its_untimed_replay_get_the_same_verdict(
    case: Case, seed: int, what: str
) -> None:
    """Both fail at the same step, although a simulation skips unchanged properties."""
    sort, says = SAID[what]
    prop = sort(case.scenario)(lambda *worlds: bool(says(case.judged[0], *worlds)))
    simulation = run(case, seed, prop)
    is_broken = simulation.broken is not None and simulation.broken[0] is prop
    event(f"{what}: {is_broken}")
    found = follow(loosened(case.scenario()), simulation.schedule, prop)
    # Duplicates and drops are steps of the network, not of a process.
    steps = [each for each in simulation.schedule if each.kind not in _OF_NETWORKS]
    if found.wrong is None or not found.schedule or found.schedule[-1].kind not in _OF_NETWORKS:
        assert (found.wrong is not None) == is_broken
        assert not is_broken or found.schedule[-1:] == tuple(steps[-1:])


@pytest.mark.slow
@settings(
    max_examples=sized(8, 20), suppress_health_check=list(HealthCheck), phases=[Phase.generate]
)
@given(cases(), st.integers(0, 1000))
def test_the_same_seed_gives_the_same_run(case: Case, seed: int) -> None:
    def timed_steps() -> list[str]:
        return [f"{choice.at} {choice}" for choice in run(case, seed).schedule]

    assert timed_steps() == timed_steps()


@pytest.mark.slow
@needs_native
@settings(
    max_examples=sized(6, 30),
    suppress_health_check=list(HealthCheck),
    phases=[Phase.explicit, Phase.reuse, Phase.generate, Phase.shrink],
)
@given(cases(), st.integers(0, 1000))
def test_both_kernels_take_the_same_steps_at_the_same_times(case: Case, seed: int) -> None:
    runs = []
    for kernel in ("reference", "native"):
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv(VARIABLE, kernel)
            runs.append(run(case, seed))
    one, other = runs
    assert type(one.event_queue.queue) is not type(other.event_queue.queue)
    assert one.schedule == other.schedule
    assert one.world.lines() == other.world.lines()
    assert one.summary() == other.summary()


@pytest.mark.parametrize(
    ("delivery", "faults"),
    [
        # Duplicates are made when a clog is released, outside any step of a node.
        (unordered(), [at(0.5, Clog("source", "n1"), lasting=3.2)]),
        # A partition loses the clogged messages, which must be dropped before later ones arrive.
        (
            ordered(),
            [
                at(0.5, Clog("source", "n1"), lasting=3.0),
                at(2.5, Partition(["source"], ["n1"]), lasting=0.1),
            ],
        ),
    ],
)
def test_drops_and_duplicates_of_clogged_messages_are_recorded_in_order(
    delivery: Delivery, faults: list[At]
) -> None:
    world = ticking(Link(constant(0.01), duplicate=1.0), delivery=delivery)
    simulation = Simulation(world, faults=faults, trace=True).run(10)
    times = [choice.at or 0 for choice in simulation.schedule]
    assert times == sorted(times)
    last = follow(loosened(world), simulation.schedule).worlds[-1]
    assert last["n1"].seen == simulation.world["n1"].seen
    assert replay_in_time(world, simulation.schedule).schedule == simulation.schedule


@pytest.mark.slow
def test_a_duplicate_of_an_initial_message_is_recorded_before_its_delivery() -> None:
    world = ticking(Link(constant(0.01), duplicate=1.0), count=1).after("fire source next")
    simulation = Simulation(world, trace=True).run(10)
    assert follow(loosened(world), simulation.schedule).world["n1"].seen == [1, 1]
