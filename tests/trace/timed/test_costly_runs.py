"""Shrinking counts what its steps cost, says if it stops at its limit, and can be given more."""

from __future__ import annotations

import pytest

from happysim import Node, Timing, World, always, check, on, show, shrink, simulated
from happysim.sans_io import connect
from happysim.search.shrinking.deadline import TOO_COSTLY
from happysim.search.timing import shrink as under_timing
from happysim.search.timing.plans import Follower
from happysim.spec.run_rules import TIMED
from happysim.trace.timed import shrink as in_time
from happysim.trace.timed.shrink import shrink_in_time

TICKS = 40
STOPPED = "shrinking stopped at its limit of work"


class Ticking:
    """Counts its ticks, beside a table with `size` rows."""

    size = 0

    def __init__(self, name, peers, send):
        self.table = list(range(self.size))
        self.ticks = 0

    def tick(self):
        self.ticks += 1
        print("has ticked")  # noqa: T201

    def receive(self, sender, message):
        pass


class Large(Ticking):
    size = 2_000


def ticked(kind):
    server = connect(kind, receive="receive", tick="tick", seconds=1)
    prop = always(lambda: World.of(server("a", ("b",)), server("b", ("a",))))(
        lambda world: world["a"].impl.ticks < TICKS
    )
    return check(prop, by=simulated(runs=1, until=2 * TICKS))


def test_a_check_draws_a_long_run_of_a_large_object_as_it_is():
    found = ticked(Large)
    quick = shrink_in_time(found, quick=True)
    assert quick.schedule == found.schedule
    assert TOO_COSTLY in quick.notes
    abridged = show(quick)
    assert "the search for what this run needs was cut short" in abridged
    assert "has ticked" not in abridged
    assert "has ticked" in show(quick, fold=False)


@pytest.mark.slow
def test_the_same_run_of_a_small_object_is_shrunk():
    assert TOO_COSTLY not in shrink_in_time(ticked(Ticking), quick=True, seconds=0.1).notes


class Watch(Node):
    ticks: int = 0
    last: float = 0.0

    def on_start(self, host):
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host):
        self.ticks += 1
        self.last = host.now
        host.set_timer("tick", seconds=1)


def watches():
    return World.of(Watch("a"), Watch("b"), timing=Timing(latency=(0, 1)))


@always(watches)
def is_early(world):
    return world["a"].ticks < 55


def test_a_shrinker_runs_a_handler_once_for_each_clock_reading():
    found = check(is_early)
    follower = Follower(is_early.scenario.worlds[""], is_early, TIMED)
    follower.steps.cache_readings()
    clocks, plan = follower.plan_for(found.schedule)
    first = follower.run(clocks, plan, under_timing.Manner())
    calls = follower.steps.calls
    second = follower.run(clocks, plan, under_timing.Manner())
    assert follower.steps.calls == calls
    assert first[-1].moment.states == second[-1].moment.states


@pytest.mark.slow
@pytest.mark.parametrize("is_simulated", [False, True])
def test_a_shrinker_names_its_limit_and_a_patient_one_tries_more(monkeypatch, is_simulated):
    found = check(is_early, by=simulated(runs=1, until=100) if is_simulated else None)
    monkeypatch.setattr(under_timing, "_EFFORT_MAX", 3_000)
    monkeypatch.setattr(in_time, "_EFFORT_MIN", 500)
    owner, name = (in_time.Candidates, "failure") if is_simulated else (Follower, "follow")
    candidates = []
    method = getattr(owner, name)

    def counting(*arguments):
        candidates.append(None)
        return method(*arguments)

    monkeypatch.setattr(owner, name, counting)
    quick = shrink(found, quick=True)
    quick_count = len(candidates)
    shrink(found)
    assert any(STOPPED in note and "happysim shrink" in note for note in quick.notes)
    assert len(candidates) - quick_count > quick_count


def test_the_title_of_a_long_timed_run_counts_its_timers():
    found = check(is_early)
    timers = sum(str(choice).startswith("fire") for choice in found.schedule)
    assert f"steps), {timers} of them timers" in " ".join(show(found).split())
