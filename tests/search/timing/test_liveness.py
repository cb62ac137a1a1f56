"""Liveness and quiescence in a world with a `Timing`."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    action,
    bfs,
    check,
    eventually,
    eventually_always,
    guided,
    no_deadlock,
    on,
    patient,
    portfolio,
    quiescent,
    recovers,
    remote,
    replay,
    show,
    shrink,
    unlimited,
    weakly_fair,
)
from happysim.search.timing.validation import forbidden_by_timing
from happysim.spec.liveness import counting, dead_states
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay as replay_trace
from tests.models import timed_liveness as models
from tests.models.timed_liveness import asking, calling, election, lending
from tests.support.tables import slow_case

ROOT = Path(__file__).parents[3]
TOO_SLOW = models.is_answered.over(calling, latency=(0.6, 0.7))


@pytest.fixture(autouse=True)
def _short_long_runs(monkeypatch):
    monkeypatch.setattr(dead_states, "_LONG_WORK", 300)
    monkeypatch.setattr(counting, "_WORK_MIN", 300)


def checked(prop, by=None, max_worlds=600):
    verdict = check(prop, by=by or portfolio(workers=1), max_worlds=max_worlds)
    if verdict.broken:
        assert forbidden_by_timing(prop.scenario.worlds[""], verdict.schedule, True) is None
    return verdict


def with_arguments(trace, **arguments):
    return replace(
        trace, prop="tests.models.timed_liveness:is_answered", arguments=(*arguments.items(),)
    )


@pytest.mark.parametrize("reads_clock", [False, True])
def test_a_restart_that_forgets_to_end_the_lease_is_stuck(reads_clock):
    prop = models.is_granted.over(lending, forgets=True, reads_clock=reads_clock)
    short = shrink(checked(prop, guided()), effort_max=5000)
    assert [each.kind.value for each in short.schedule if each.is_fault] == ["crash", "restart"]
    assert "changes nothing" in show(short)
    assert checked(prop, replay(short.schedule)).broken
    assert checked(
        models.is_granted.over(lending, reads_clock=reads_clock), replay(short.schedule)
    ).unknown


def test_a_stall_is_found_in_a_model_that_reads_its_clock():
    assert checked(models.is_granted.over(lending, forgets=True, reads_clock=True)).stall


@pytest.mark.parametrize(("reads_clock", "term"), [(False, 1e6), (True, 5), slow_case(True, 1e6)])
def test_a_lease_that_ends_late_is_not_stuck(reads_clock, term):
    assert checked(
        models.is_granted.over(lending, reads_clock=reads_clock, term=term), guided(), 20
    ).unknown


@pytest.mark.parametrize(
    ("prop", "is_broken"),
    [
        (models.is_answered, False),
        (TOO_SLOW, True),
        (models.is_answered.over(calling, latency=(0, None)), True),
        slow_case(
            models.is_answered.over(calling, latency=(0.06, 0.07), timers={"retry": (0.1, 0.1)}),
            True,
        ),
        slow_case(models.is_answered.over(calling, latency=(0.4, 0.45), timeout=(0.5, 1.5)), False),
        slow_case(models.has_leader, False),
        slow_case(models.has_leader.over(election, timeout=0.2), True),
    ],
)
def test_a_lasso_counts_only_if_it_can_repeat_in_time_without_bad_luck(prop, is_broken):
    verdict = checked(prop, bfs(), 5000)
    assert verdict.cycle if is_broken else "it fails if time is ignored" in verdict.reason


def test_a_patient_timer_does_not_wait_for_a_minimum_latency():
    slow, quick = (
        eventually(calling, fair=patient(), latency=(e, 0.7))(models.is_done) for e in (0.6, 0)
    )
    assert checked(slow, guided()).broken
    assert checked(quick, guided(), 100).unknown
    assert checked(quick).holds


def test_a_message_that_expires_during_a_crash_is_lost():
    verdict = checked(eventually(asking, fair=weakly_fair("restart"), crashes=1)(models.is_done))
    assert "the run can stop here" in verdict.reason
    assert verdict.schedule[-1].at > 10**8
    deadlock = no_deadlock(asking, done=models.is_done, crashes=1)
    assert "outlast a message" in checked(deadlock, bfs()).reason


@pytest.mark.parametrize("stated", [eventually, quiescent])
def test_an_answer_that_comes_too_late_by_the_clock_is_found(stated):
    assert checked(stated(asking, patience=0.15)(models.is_done)).broken
    assert checked(stated(asking, patience=0.25)(models.is_done), max_worlds=100).unknown


class Detector(Node):
    """Its threshold is shorter than the period of the heartbeats."""

    heard_at: float = 0.0
    is_alive: bool = False

    def on_start(self, host):
        host.set_timer("beat", seconds=3)
        host.set_timer("poll", seconds=1)

    @on.timer("beat")
    def beat(self, host):
        self.heard_at = host.now_seconds
        self.is_alive = True
        host.set_timer("beat", seconds=3)

    @on.timer("poll")
    def poll(self, host):
        if self.is_alive and host.now_seconds - self.heard_at > 1.5:
            self.is_alive = False
        host.set_timer("poll", seconds=1)


def test_the_steps_after_a_dead_state_are_drawn_although_they_read_the_clock():
    world = World.of(Detector("d"), timing=Timing())
    found = shrink(checked(eventually_always(world)(lambda world: world["d"].is_alive)))
    assert found.stall.aftermath
    assert "is_alive: True → False" in show(found)


def test_a_recovery_that_ignores_time_proves_nothing():
    assert (
        "time may rule out"
        in checked(recovers(calling, latency=(0.6, 0.7))(models.is_done), bfs()).reason
    )
    assert "use @eventually" in checked(recovers(asking, patience=0.15)(models.is_done)).reason
    assert checked(recovers(asking, latency=None)(models.is_done)).holds


@pytest.mark.parametrize("latency", [(0.6, 0.7), slow_case(None)], ids=["timed", "untimed"])
def test_the_trace_of_a_livelock_passes_once_the_timeout_is_longer(latency):
    trace = trace_of(
        check(models.is_answered.over(calling, latency=latency), by=bfs(), max_worlds=5000)
    )
    assert replay_trace(with_arguments(trace, latency=(0.6, 0.7)), ROOT).broken
    assert not replay_trace(with_arguments(trace, latency=(0.6, 0.7), timeout=2), ROOT).broken


class Starter(Node):
    has_started: bool = False

    @action(when=lambda self: not self.has_started)
    def start(self, host):
        self.has_started = True

    @remote
    async def wait(self, host):
        await host.until(lambda: self.has_started, timeout=1)


def crashing_starters():
    faults = Faults(crashes=unlimited)
    return World.of(Starter("a"), Starter("b"), faults=faults, timing=Timing(latency=(0.1, 0.1)))


def test_a_lasso_may_shrink_to_fewer_steps_than_its_cycle_had():
    verdict = checked(eventually(crashing_starters)(lambda world: False))
    shrunk = shrink(verdict)
    assert verdict.cycle
    assert shrunk.broken
    assert len(shrunk.schedule) <= len(verdict.schedule)
