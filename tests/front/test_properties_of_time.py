"""An invariant or a goal that reads `world.now` is also checked between the steps of a run."""

from __future__ import annotations

import asyncio

import pytest

from happysim import (
    Node,
    Simulation,
    Timing,
    World,
    always,
    check,
    on,
    program,
    reachable,
    replay_in_time,
    shrink,
    simulated,
)
from happysim.search.schedule import follow
from happysim.search.validation import flaw_of
from tests.support.project import Project
from tests.support.tables import slow_case

NS = 10**9
SIMULATED = {"by": simulated(runs=2, until=20, workers=1)}
TIMED = {"max_worlds": 30}
BOTH = pytest.mark.parametrize("how", [SIMULATED, TIMED], ids=["simulated", "timed"])


class Server(Node):
    delay: float | None
    is_waiting: bool = True

    def on_start(self, host):
        if self.delay is not None:
            host.set_timer("answer", seconds=self.delay)

    @on.timer("answer")
    def answer(self, host):
        self.is_waiting = False


def serving(delay=10, timed=True):
    return World.of(Server("s", delay), timing=Timing() if timed else None)


def answered_before(seconds, **arguments):
    prop = always(serving)(lambda world: not world["s"].is_waiting or world.now_seconds < seconds)
    return prop.over(serving, **arguments)


@BOTH
def test_a_deadline_between_two_steps_is_missed_in_a_wait(how) -> None:
    found = check(answered_before(5, timed=how is TIMED), **how)
    assert [str(each) for each in found.schedule] == ["wait"]
    assert 5 * NS <= found.schedule[0].at < 10 * NS
    shrunk = shrink(found)
    assert [str(each) for each in shrunk.schedule] == ["wait"]
    assert flaw_of(shrunk) is None
    assert replay_in_time(shrunk.of.scenario, shrunk.schedule, shrunk.of).broken


@BOTH
def test_time_goes_on_after_the_last_step(how) -> None:
    (wait,) = check(answered_before(5, delay=None), **how).schedule
    assert wait.at >= 5 * NS


@pytest.mark.slow
@pytest.mark.parametrize("seconds", [10, 0.3, 2 / 3, 400 * 24 * 3600])
def test_a_step_at_the_deadline_is_in_time(seconds) -> None:
    prop = answered_before(seconds, delay=seconds)
    assert check(prop, **TIMED).unknown
    for until in seconds, 2 * seconds:
        assert check(prop, by=simulated(runs=1, until=until, workers=1)).unknown


def test_a_step_by_hand_at_the_deadline_is_in_time() -> None:
    is_down_by_five = always(serving)(lambda world: world.now < 5 * NS or not world["s"].is_up)
    run = Simulation(serving(), properties=[is_down_by_five]).run(5)
    run.crash("s")
    assert run.run(20).finish().broken is None
    assert Simulation(serving(), properties=[is_down_by_five]).run(6).broken is not None


@BOTH
def test_a_goal_is_reached_between_two_steps(how) -> None:
    goal = reachable(serving)(lambda world: world["s"].is_waiting and world.now_seconds > 5)
    assert [str(each) for each in check(goal, **how).schedule] == ["wait"]


def test_a_replay_checks_just_before_each_step() -> None:
    prop, schedule = answered_before(5), Simulation(serving(), trace=True).run(20).schedule
    for run in follow(serving(), schedule, prop), replay_in_time(serving, schedule, prop):
        assert [(str(each), each.at) for each in run.schedule] == [("wait", 10 * NS - 1)]


async def slow():
    await asyncio.sleep(10)


def test_a_program_misses_a_deadline_in_its_sleep() -> None:
    def done_before(seconds):
        return always(lambda: World.of(program("p", slow), timing=Timing()))(
            lambda world: world["p"].is_done or world.now_seconds < seconds
        )

    assert str(shrink(check(done_before(5), **TIMED)).schedule[-1]) == "wait"
    assert check(done_before(10.1), max_worlds=5).unknown


SOURCE = """
from happysim import Node, Timing, World, always, bounded, on, simulated

class Server(Node):
    is_waiting: bool = True

    def on_start(self, host):
        host.set_timer("answer", seconds=10)

    @on.timer("answer")
    def answer(self, host):
        self.is_waiting = False

@bounded({}, unknown_passes=True)
def serving():
    return World.of(Server("s"), timing=Timing())

@always(serving)
def in_time(world):
    return not world["s"].is_waiting or world.now_seconds < 5
"""


def test_the_command_samples_a_timed_property_that_reads_the_time(project: Project) -> None:
    project.write("properties/late.py", SOURCE.format("max_worlds=30").replace("< 5", "< 10"))
    said = project.run("check", "properties/late.py")
    assert said.code == 0
    assert "only sampled, because it reads the" in said.flat


@pytest.mark.parametrize(
    "bounds",
    [slow_case("max_worlds=30"), "by=simulated(runs=2, until=20)"],
)
@pytest.mark.usefixtures("short_replays")
def test_the_commands_draw_save_and_replay_a_wait(project: Project, bounds: str) -> None:
    project.write("properties/late.py", SOURCE.format(bounds))
    trace = str(project.trace("properties/late.py"))
    said = project.run("replay", trace)
    assert "violated in 1 step, as recorded" in said.out
    assert " wait" in project.run("show", trace).out
    project.edit("properties/late.py", ("seconds=10", "seconds=5"))
    assert project.run("replay", trace).code == 0
