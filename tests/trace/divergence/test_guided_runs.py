"""Guided runs from the middle of a saved run: what a monitor has seen, and what counts as work."""

from __future__ import annotations

import pytest

from benchmarks.harness import ROOT
from benchmarks.planted.half_fixes import HALF_FIXES, saved_trace
from benchmarks.quality.half_fixes import guided_seed
from happysim import (
    Broken,
    Node,
    Register,
    Script,
    World,
    Write,
    action,
    always,
    call,
    check,
    linearizable,
    monitor,
    on,
    replay,
)
from happysim.trace.divergence.guided_runs import GuidedRunsAlong
from happysim.trace.divergence.plan_edits import PLAIN
from happysim.trace.divergence.plan_follower import PlanFollower
from happysim.trace.file.record import trace_of
from happysim.trace.replay import Effort
from happysim.trace.replay import replay as replay_trace

CODE = (3, 1, 4, 1, 5, 9, 2, 6)


class Keypad(Node):
    """Keeps only the last key, so that no state shows how much of the code has been typed."""

    key: int = -1
    presses: int = 0

    @action(over=range(10), when=lambda self, _: self.presses <= len(CODE))
    def press(self, host, key):
        self.key, self.presses = key, self.presses + 1


def door():
    return World.of(Keypad("pad"))


@always(door)
def _short(world):
    return world["pad"].presses < len(CODE)


@monitor(door)
class _stays_shut:
    def __init__(self):
        self.keys = ()

    def __call__(self, world, moved):
        self.keys += (world["pad"].key,)
        return self.keys != (-1, *CODE, 7)


def test_a_monitor_remembers_the_steps_before_the_start_of_a_guided_run() -> None:
    steps = [f"act pad press({key})" for key in CODE]
    verdict = check(_short, by=replay(steps))
    assert isinstance(verdict, Broken)
    trace, (world,) = trace_of(verdict), _stays_shut.scenario.worlds.values()
    follower = PlanFollower(trace, world, None)
    points = follower.follow(follower.first, follower.saved.steps, PLAIN).since()
    found = GuidedRunsAlong(trace, _stays_shut, [follower.first, *points]).run(100_000)
    assert found is not None
    assert [*map(str, found[1].schedule)] == [*steps, "act pad press(7)"]


class Shelf(Node):
    items: int = 0

    @action
    def put(self, host):
        self.items += 1
        if self.items == 4:
            raise OverflowError("the shelf is full")


def shelf():
    return World.of(Shelf("shelf"))


@always(shelf)
def _is_empty(world):
    return world["shelf"].items == 0


def test_an_exception_in_a_guided_run_belongs_to_the_scenario_of_the_trace() -> None:
    trace = trace_of(check(_is_empty, by=replay(["act shelf put"])))
    fixed = always(shelf)(lambda world: world["shelf"].items >= 0)
    first = PlanFollower(trace, fixed.scenario.worlds[""], None).first
    violated, run = GuidedRunsAlong(trace, fixed, [first]).run(10_000)
    assert "the shelf is full" in run.wrong
    assert violated.scenario.worlds == fixed.scenario.worlds


@always(door)
def _looks_ahead(world):
    return all(after["pad"].key < 10 for _, near in world.steps() for _, after in near.steps())


def test_the_steps_that_a_property_takes_count_as_work() -> None:
    verdict = check(_short, by=replay([f"act pad press({key})" for key in CODE]))
    assert isinstance(verdict, Broken)
    trace, (world,) = trace_of(verdict), _looks_ahead.scenario.worlds.values()
    guided = GuidedRunsAlong(trace, _looks_ahead, [PlanFollower(trace, world, None).first])
    before = world.tables.taken
    assert guided.run(10_000) is None
    # Each state costs up to 110 steps, and the last run may end beyond the budget.
    assert 0 < world.tables.taken - before < 3_000


def guided_runs(prop, steps, work):
    """Return how many guided runs `work` pays for, from the states along `steps`."""
    (world,) = prop.scenario.given_worlds.values()
    last = world.follow(*steps)
    verdict = check(always(prop.scenario)(lambda now: now != last), by=replay(steps))
    trace = trace_of(verdict)
    follower = PlanFollower(trace, world, None)
    points = follower.follow(follower.first, follower.saved.steps, PLAIN).since()
    guided = GuidedRunsAlong(trace, prop, [follower.first, *points])
    assert guided.run(work) is None
    return guided.runs


class Log(Node):
    """Appends `width` entries in each step, so its state is small only at the start."""

    width: int = 1
    entries: tuple[int, ...] = ()

    @action(over=range(10), when=lambda self, _: len(self.entries) < 12 * self.width)
    def append(self, host, value):
        self.entries += (value,) * self.width


@pytest.mark.slow
def test_states_that_have_grown_since_the_initial_one_get_fewer_runs() -> None:
    def runs(width):
        prop = always(lambda: World.of(Log("log", width=width)))(lambda world: True)
        return guided_runs(prop, [f"act log append({key})" for key in CODE], 100_000)

    assert 0 < 4 * runs(100) < runs(1)


class Store(Node):
    value: int | None = None

    @on(Write)
    def write(self, host, sender, request):
        self.value = request.value
        host.respond(None)


def writer(value):
    for number in range(3):
        yield call("store", Write(10 * value + number))


def writers():
    return World.of(Store("store"), *(Script(f"w{each}", writer, each) for each in range(3)))


@pytest.mark.slow
def test_a_check_of_the_history_counts_as_more_work_than_one_of_the_state() -> None:
    of_state = always(writers)(lambda world: world["store"].value != -1)
    (world,) = of_state.scenario.given_worlds.values()
    steps = [str(next(iter(world.steps()))[0])]
    runs = [guided_runs(p, steps, 10_000) for p in (linearizable(writers, Register()), of_state)]
    assert 0 < 2 * runs[0] < runs[1]


@pytest.mark.slow
def test_runs_that_have_long_found_new_states_do_not_end_at_the_first_lull() -> None:
    (fix,) = (fix for fix in HALF_FIXES if fix.trace == "paxos/accepted_value_lost_in_a_crash")
    for seed in (1, 2, 3):
        with fix.applied(), guided_seed(seed):
            assert replay_trace(saved_trace(fix.trace), ROOT, Effort.NEARBY).broken
