"""A run keeps its kind, its constraint and its history from the search to the replay."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from happysim import (
    Broken,
    Faults,
    Node,
    Run,
    Script,
    Timing,
    World,
    action,
    always,
    bounded,
    call,
    check,
    eventual_synchrony,
    eventually,
    guided,
    on,
    quiescent,
    show,
    shrink,
    unfair,
)
from happysim.front.reporting.replay_text import verdict_of
from happysim.networks import tcp
from happysim.objects import Read
from happysim.search.verdict_run import run_of
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay

TIMING = Timing(latency=(0, 0.1))


def replayed(verdict):
    return replay(trace_of(verdict), Path.cwd())


class Door(Node):
    is_unlocked: bool = False
    visits: int = 0

    @action(when=lambda self: not self.is_unlocked)
    def unlock(self, host):
        self.is_unlocked = True

    @action(when=lambda self: self.visits < 2)
    def enter(self, host):
        self.visits += 1


def nobody_breaks_in(world):
    return world["door"].is_unlocked or not world["door"].visits


@bounded(assuming=nobody_breaks_in)
def assumed_house(is_timed=True):
    return World.of(Door("door"), timing=TIMING if is_timed else None)


@bounded(within=nobody_breaks_in)
def bounded_house(is_timed=True):
    return assumed_house(is_timed)


@always(assumed_house)
def one_visit(world):
    return world["door"].visits < 2


one_bounded_visit = one_visit.over(bounded_house)
one_untimed_visit = one_visit.over(bounded_house, is_timed=False)


@pytest.mark.parametrize("prop", [one_visit, one_bounded_visit])
def test_a_loaded_timed_run_is_shrunk_under_the_constraint_of_its_scenario(prop):
    loaded = verdict_of(replayed(check(prop, workers=1)))
    assert [step.what for step in shrink(loaded).schedule] == ["unlock", "enter", "enter"]


@pytest.mark.parametrize("prop", [one_bounded_visit, one_untimed_visit])
def test_a_loaded_run_from_a_check_with_a_wider_bound_can_be_shrunk(prop):
    found = shrink(check(prop, within=lambda world: True, workers=1))
    assert [step.what for step in shrink(verdict_of(replayed(found))).schedule] == ["enter"] * 2


def test_the_rules_of_a_users_own_verdict_come_from_its_steps_and_its_scenario():
    found = check(one_visit, workers=1)
    shrunk = shrink(Broken(one_visit, schedule=found.schedule))
    assert [step.what for step in shrunk.schedule] == ["unlock", "enter", "enter"]
    assert all(step.at is not None for step in shrunk.schedule)


def test_a_user_may_replace_the_steps_of_a_verdict_by_untimed_ones():
    found = check(one_visit, workers=1)
    untimed = tuple(replace(step, at=None) for step in found.schedule)
    assert all(step.at is None for step in shrink(replace(found, schedule=untimed)).schedule)


def test_a_users_own_run_is_drawn_with_its_times():
    run = run_of(check(one_visit, workers=1))
    assert show(Run(run.schedule, run.worlds)) == show(replace(run, wrong=None, judged=None))


class Diary(Node):
    written_at: float | None = None

    @action(when=lambda self: self.written_at is None)
    def write(self, host):
        self.written_at = host.now_seconds


def desk():
    return World.of(Diary("a"), Diary("b"), timing=TIMING, faults=Faults(crashes=1))


@eventually(desk, fair=unfair("write"))
def is_written(world):
    return world["a"].written_at is not None


@quiescent(desk)
def one_stays_blank(world):
    return any(diary.written_at is None for diary in world.nodes())


def test_a_timed_run_without_steps_stays_timed():
    shrunk = shrink(check(is_written, workers=1))
    assert shrunk.schedule == ()
    assert "is_written" in show(shrunk)
    assert replayed(shrunk).as_recorded


def test_timed_runs_reach_quiescence_if_a_handler_reads_its_clock():
    assert check(one_stays_blank, workers=1).broken


class Logger(Node):
    started_at: float = 0.0

    def on_start(self, host):
        self.started_at = host.now_seconds


def test_a_node_whose_restart_would_read_its_clock_does_not_prevent_quiescence():
    world = World.of(Logger("a"), timing=TIMING, faults=Faults(crashes=1))
    is_up = quiescent(world)(lambda world: world["a"].is_up)
    assert check(is_up, by=guided(runs=200), workers=1).broken


class Sensor(Node):
    measured_at: float | None = None

    def on_start(self, host):
        host.set_timer("measure", seconds=1)

    @on.timer("measure")
    def measure(self, host):
        self.measured_at = host.now_seconds

    @on(Read)
    def read(self, host, sender, request):
        host.respond(0)


def reader():
    for _ in range(2):
        yield call("sensor", Read(), timeout=1.0)


def test_timed_runs_without_a_history_are_continued_without_one():
    processes = Sensor("sensor"), Script("reader", reader)
    timing = Timing(latency=(0.1, 0.1))
    world = World.of(*processes, network=tcp(), timing=timing, faults=Faults(resets=1))

    @eventually(world, fair=eventual_synchrony())
    def measures(world):
        return world["sensor"].measured_at is not None

    assert "no violation" in check(measures, by=guided(runs=60), workers=1).reason
