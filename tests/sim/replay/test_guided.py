"""Guided replay repeats the recorded run if nothing has changed, and else makes a valid one."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Choice,
    Clog,
    Crash,
    Drift,
    Echo,
    Faults,
    FreezeClock,
    Host,
    Jump,
    Link,
    Network,
    Node,
    Partition,
    Pause,
    Skew,
    Slow,
    World,
    action,
    at,
    lognormal,
    message,
    on,
)
from happysim.search.schedule import follow, initial_world
from happysim.sim.loss_recording import LossRecordingSimulation
from happysim.sim.replay.fault_events import ends_of, in_force
from happysim.sim.replay.guide import Guide
from happysim.sim.replay.guided import GuidedSimulation, TooLong
from happysim.spec.scenario import scenario_of
from happysim.trace.timed.guided import trips_of
from properties.support.sizes import sized


@message
class Word:
    number: int


class Talker(Node):
    """Broadcasts a random number at random intervals, and records those that it receives."""

    heard: list[int] = []
    said: int = 0

    def on_start(self, host: Host) -> None:
        host.set_timer("talk", seconds=(0.2, 0.9))

    @on.timer("talk")
    def talk(self, host: Host) -> None:
        self.said += 1
        host.broadcast(Word(host.choose(range(9))))
        host.set_timer("talk", seconds=(0.2, 0.9))

    @on(Word)
    def hear(self, host: Host, sender: str, word: Word) -> None:
        self.heard.append(word.number)


def talk() -> World:
    link = Link(lognormal(0.05, 0.8), loss=0.2, duplicate=0.1)
    return World.of(*map(Talker, ("a", "b", "c")), network=Network("room", default=link))


FAULTS: dict[str, list[Any]] = {
    "none": [],
    "crash": [at(1.05, Crash("a"), lasting=1)],
    "pause": [at(1.05, Pause("a"), lasting=1)],
    "slow": [at(1.05, Slow("a", 0.01), lasting=1)],
    "clog": [at(1.05, Clog("a", "b"), lasting=1)],
    "echo": [at(1.05, Echo("a", "b"), lasting=1)],
    "two cuts": [
        at(1.05, Partition(["a"], ["b", "c"]), lasting=1),
        at(1.5, Partition(["b"], ["a"], one_way=True), lasting=1),
    ],
    "clocks": [
        at(1.05, Drift("a", 0.5), lasting=1),
        at(1.3, Skew("b", 0.2), lasting=1),
        at(1.4, FreezeClock("c"), lasting=1),
        at(2.4, Jump("b", 9, wall=True)),
    ],
}


@pytest.mark.parametrize("name", sized(["crash", "pause", "two cuts", "clocks"], FAULTS))
def test_guided_replay_repeats_an_unchanged_run(name: str) -> None:
    world = initial_world(scenario_of(talk).loosened(), "")
    run = LossRecordingSimulation(world, seed=3, faults=FAULTS[name], trace=True).run(5)
    guide = Guide(run.schedule, trips_of(follow(world, run.schedule)))
    again = GuidedSimulation(world, guide).run(5)
    told = [f"{choice.at} {choice}" for choice in run.schedule]
    now = [f"{choice.at} {choice}" for choice in again.schedule]
    # The latency of an echoed or waiting message is not known exactly.
    same = len(told) if name not in ("pause", "slow", "echo") else 5
    assert len(told) > 40
    assert now[:same] == told[:same]


class Hesitant(Node):
    said: int = 0

    @action()
    def talk(self, host: Host) -> None:
        self.said = host.choose([0]) + host.choose(range(1000))


def test_a_choice_without_an_alternative_uses_up_no_recorded_pick() -> None:
    world = World.of(Hesitant("a"))
    run = LossRecordingSimulation(world, seed=3, trace=True).run(5)
    again = GuidedSimulation(world, Guide(run.schedule)).run(5)
    assert run.schedule
    assert [*map(str, again.schedule)] == [*map(str, run.schedule)]


def test_a_run_without_a_fault_has_none_of_its_effects() -> None:
    world = initial_world(scenario_of(talk).loosened(), "")
    run = LossRecordingSimulation(world, seed=3, faults=FAULTS["clog"], trace=True).run(5)
    well = [each for each in run.schedule if each.kind.value not in ("clog", "release")]
    guide = Guide(well, trips_of(follow(world, run.schedule)))
    again = GuidedSimulation(world, guide).run(5)
    assert max(_travels(run.schedule, world)) > 0.8
    assert max(_travels(again.schedule, world)) < 0.6


def _travels(schedule: Any, world: World) -> list[float]:
    trips = trips_of(follow(world, [each for each in schedule if not each.kind.is_timed]))
    return [(each.came - each.sent) / 1e9 for each in trips if each.came is not None]


def test_the_ends_of_active_faults_are_found() -> None:
    world = initial_world(scenario_of(talk).loosened(), "")
    run = LossRecordingSimulation(world, faults=FAULTS["two cuts"], trace=True).run(5)
    early = [each for each in run.schedule if (each.at or 0) < 1.7e9]
    assert [str(each) for each in in_force(early)] == ["cut a | b c", "cut b -> a"]
    ends = ends_of(in_force(early), run.schedule[len(early) :])
    assert [f"{each} {each.at}" for each in ends] == [
        "mend a | b c 2050000000",
        "mend b -> a 2500000000",
    ]


def test_a_run_that_exceeds_its_step_limit_raises() -> None:
    with pytest.raises(TooLong, match=r"101 steps by"):
        GuidedSimulation(talk(), Guide(()), steps_max=100).run(1000)


class Worker(Node):
    """Has one action, which a timer disables from 0.2 s to `opens` seconds after each start."""

    opens: float = 0.2
    is_open: bool = True
    done: int = 0

    def on_start(self, host: Host) -> None:
        if self.opens > 0.2:
            host.set_timer("close", 0.2)
            host.set_timer("open", self.opens)

    @on.timer("close")
    def close(self, host: Host) -> None:
        self.is_open = False

    @on.timer("open")
    def open(self, host: Host) -> None:
        self.is_open = True

    @action(when=lambda self: self.is_open and not self.done)
    def work(self, host: Host) -> None:
        self.done += 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("opens", "faults"),
    [
        (0.2, [at(0.6, Crash("w"), lasting=1)]),
        (0.2, [at(0.2, Pause("w"), lasting=0.6)]),
        (0.8, []),
    ],
    ids=["crash", "pause", "guard"],
)
def test_an_action_that_was_cancelled_is_taken_only_at_its_recorded_time(
    opens: float, faults: list[Any]
) -> None:
    world = World.of(Worker("w", opens=opens), faults=Faults(crashes=1))
    for seed in range(40):
        run = LossRecordingSimulation(world, seed=seed, faults=faults, trace=True).run(3)
        again = GuidedSimulation(world, Guide(run.schedule), seed=seed + 1).run(3)
        assert [(each.at, str(each)) for each in again.schedule] == [
            (each.at, str(each)) for each in run.schedule
        ]


def test_an_action_that_was_never_recorded_is_taken_within_a_second() -> None:
    pauses = [at(n / 10, Pause("w"), lasting=0.001) for n in range(1, 30)]
    run = LossRecordingSimulation(World.of(Worker("w", done=1)), faults=pauses, trace=True).run(3)
    again = GuidedSimulation(World.of(Worker("w")), Guide(run.schedule)).run(1.0)
    assert again.world["w"].done == 1


class Voter(Node):
    vote: int = 0

    @action(over=[1, 2], when=lambda self: not self.vote)
    def cast(self, host: Host, vote: int) -> None:
        self.vote = vote


@pytest.mark.parametrize("vote", [1, 2])
def test_an_action_at_the_end_of_its_second_comes_before_its_unrecorded_rival(vote: int) -> None:
    schedule = [Choice.parse(f"act v cast({vote})", 10**9)]
    again = GuidedSimulation(World.of(Voter("v")), Guide(schedule)).run(2)
    assert again.world["v"].vote == vote
