"""Random crashes fall inside handlers if that has a new outcome, and such runs replay."""

from __future__ import annotations

from dataclasses import replace
from itertools import product
from pathlib import Path
from typing import Any

import pytest

from happysim import (
    Choice,
    Crash,
    Disk,
    Faults,
    Host,
    Node,
    Simulation,
    World,
    at,
    check,
    durable,
    on,
    randomly,
    replay_in_time,
    shrink_in_time,
    swarm,
)
from happysim.search.schedule import follow
from happysim.sim.replay.guide import Guide
from happysim.sim.replay.guided import GuidedSimulation
from happysim.sim.runtime.event_queue import NS
from happysim.spec.scenario import scenario_of
from happysim.spec.verdict import Course
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay
from happysim.trace.timed.guided import trips_of
from happysim.trace.timed.variations import Variation
from properties.support.sizes import sized
from tests.oracles.test_naive_agrees import torn_handlers
from tests.support.crash_points import (
    NETWORKS,
    Announcer,
    AtomicBank,
    bank,
    money_stays,
    news,
    news_is_on_disk,
)
from tests.support.tables import slow_case

CRASHES = randomly(Crash(), every=2.0, lasting=0.2)


def timed(simulation: Simulation) -> list[tuple[int | None, str]]:
    return [(choice.at, str(choice)) for choice in simulation.schedule]


def crashes_inside(world: World, fault: Any = CRASHES) -> set[str]:
    runs = (Simulation(world, seed=n, faults=[fault], trace=True).run(3.0) for n in range(60))
    return {choice.crashing for run in runs for choice in run.schedule} - {""}


@pytest.mark.parametrize(
    "prop", [money_stays, slow_case(news_is_on_disk)], ids=lambda prop: prop.name
)
def test_a_swarm_finds_a_crash_inside_a_handler_and_its_trace_replays(
    prop: Any, tmp_path: Path
) -> None:
    verdict = shrink_in_time(check(prop, by=swarm(1, runs=2000, until=5)))
    assert [bool(choice.crashing) for choice in verdict.schedule if choice.is_fault] == [True]
    assert replay(read(save(trace_of(verdict), tmp_path)), Path.cwd()).broken


@pytest.mark.slow
def test_only_crashes_with_a_new_outcome_fall_inside_a_handler() -> None:
    assert crashes_inside(bank()) == {"at sync 1"}
    assert crashes_inside(bank(AtomicBank)) == set()
    assert crashes_inside(news(Announcer)) == set()


def test_a_broadcast_is_partial_if_the_world_allows_it() -> None:
    left_out = {f"at return without send {each}" for each in ("1", "2", "1, 2")}
    fault = randomly(Crash("s"), every=2.0, lasting=0.2)
    assert crashes_inside(news(Announcer, partial_sends=1), fault) == left_out


@pytest.mark.slow
def test_a_crash_at_a_given_time_does_not_come_early() -> None:
    assert crashes_inside(bank(), at(2.0, Crash("bank"))) == set()


class BetweenHandlers(Crash):
    interrupts = False


@pytest.mark.slow
@pytest.mark.parametrize("network", [*NETWORKS][:: sized(3, 1)])
def test_a_run_without_new_outcomes_is_not_changed_by_looking_for_them(network: str) -> None:
    for seed in range(20):
        one, other = (
            Simulation(
                news(Announcer, network),
                seed=seed,
                faults=[randomly(crash(), every=0.5, lasting=0.1)],
                trace=True,
            ).run(3.0)
            for crash in (Crash, BetweenHandlers)
        )
        assert timed(one) == timed(other)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("disk", "network"),
    [*product([Disk(loses_unsynced=True, tears=True), Disk()], NETWORKS)][:: sized(2, 1)],
    ids=str,
)
def test_a_search_and_both_replays_take_the_same_steps(network: str, disk: Disk) -> None:
    faults = Faults(crashes=1, unsynced_loss=True, tears=1, partial_sends=1)
    case = torn_handlers(NETWORKS[network]())._replace(faults=faults)
    [loose] = scenario_of(case.scenario).loosened().given_worlds.values()
    kinds = set()
    for seed in range(sized(25, 40)):
        plans = [replace(CRASHES, every=1.0)]
        run = Simulation(case.scenario(), seed=seed, faults=plans, disks=disk, trace=True).run(4.0)
        kinds |= {choice.kind.value for choice in run.schedule if choice.crashing}
        lines = run.world.lines()
        followed = follow(loose, run.schedule)
        assert [line for line in followed.world.lines() if line in lines] == lines
        assert replay_in_time(case.scenario, run.schedule).world.lines() == lines
        if network == "duplicating":
            continue  # This schedule has no send times for duplicates, so a guided run differs.
        guide = Guide(run.schedule, trips_of(followed))
        again = GuidedSimulation(case.scenario(), guide).run(4.0)
        inside = [each for each in timed(run) if " crashing " in each[1]]
        assert [each for each in timed(again) if " crashing " in each[1]][:1] == inside[:1]
    assert kinds >= {"act", "deliver", "restart"}


class Punctual(Node):
    seconds: float = 1.0
    left: int = durable(1)
    right: int = durable(0)

    def on_start(self, host: Host) -> None:
        if self.left:
            host.set_timer("move", self.seconds)

    @on.timer("move")
    def move(self, host: Host) -> None:
        self.left -= 1
        host.sync()
        self.right += 1
        host.sync()


def test_a_variation_finds_the_handler_after_its_time_has_changed() -> None:
    def moves_at(seconds: float) -> World:
        return World.of(Punctual("bank", seconds=seconds), faults=Faults(crashes=1))

    steps = ("fire bank move crashing at sync 1", 1 * NS), ("restart bank", 2 * NS)
    recorded = Guide([Choice.parse(text, at) for text, at in steps])
    variation = Variation(recorded, Course(5 * NS), 0, may_move_faults=True)
    again = GuidedSimulation(moves_at(1.5), variation).run(5.0)
    assert timed(again) == [(at + NS // 2, text) for text, at in steps]
