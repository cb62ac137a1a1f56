"""`check(duration=...)` gives sampled properties jobs with fresh seeds, and one can be repeated."""

import asyncio
import random
import re
import time
from datetime import timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from happysim import (
    Faults,
    Node,
    ScenarioError,
    Timing,
    World,
    action,
    always,
    bfs,
    bounded,
    check,
    eventual_synchrony,
    eventually,
    explore,
    guided,
    on,
    program,
    reachable,
    simulated,
    swarm,
    uniform,
)
from happysim.front.reporting.results import ResultStatus, result_of
from happysim.runner import seeded_jobs
from happysim.runner.long_check import LongCheck, seconds_of
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.seeded_jobs import Job
from happysim.runner.series import Series
from happysim.runner.worker_searches import Search
from happysim.spec.scenario import scenario_of
from happysim.suites import Case, Suite
from properties.support.sizes import sized
from tests.support import dice


@pytest.fixture(autouse=True)
def _small_jobs(monkeypatch):
    sizes = {"_WORK_MIN": 2000, "_RUNS": 20, "_TIMED_STEPS": 100, "_LIVENESS_RUNS": 1}
    for name, size in (sizes | {"_PROGRAM_STATES": 4, "_TIMED_PROGRAM_STEPS": 50}).items():
        monkeypatch.setattr(seeded_jobs, name, size)


def job_of(verdict):
    found = re.search(r"found by job (\d+) with the seed (\d+)", " ".join(verdict.notes))
    return {"job": int(found[1]), "seed": int(found[2])}


@pytest.mark.slow
def test_jobs_find_what_the_sample_misses_with_any_workers_and_alone():
    assert check(dice.no_triple_five).unknown
    first = check(dice.no_triple_five, duration="1h", seed=5, workers=1)
    assert first.broken
    for other in {"duration": 3600, "seed": 5, "workers": 3}, job_of(first):
        again = check(dice.no_triple_five, **other)
        assert (again.schedule, again.notes) == (first.schedule, first.notes)


def test_without_a_seed_each_check_draws_another():
    notes = [check(dice.in_range, duration=0.01).notes for _ in range(2)]
    assert notes[0] != notes[1]


def test_a_proof_gets_no_jobs():
    def still():
        return World.of(Node("idle"), allows=["no-steps"])

    assert check(always(still)(lambda world: world["idle"].is_up), duration="1h").holds


class Counter(Node):
    count: int = 0

    @action
    def up(self, host):
        self.count += 1


def counters():
    return World.of(Counter("a"), Counter("b"))


@pytest.mark.slow
def test_a_suite_gets_jobs_for_each_of_its_scenarios():
    def case(name, most):
        checks = {"low": lambda each: always(each)(lambda world: world["a"].count < most)}
        return Case(name, counters, checks, by=guided(runs=1, workers=1))

    suite = Suite("counters", [case("safe", 10**9), case("late", 30)])
    assert check(suite).unknown
    assert check(suite, duration="1h", seed=1).of.name == "low[late]"


@pytest.mark.slow
def test_jobs_reach_a_rare_state():
    prop = reachable(dice.three_rolls)(lambda world: world["die"].rolls == (5, 5, 5))
    assert len(check(prop, duration="1h", seed=1).schedule) == 3


def series_after(prop, jobs, by=None, **options):
    search = Search(prop.scenario, [prop], by, options)
    series = Series(search, explore(prop.scenario, prop, by=by, **options))
    for job in (Job(search, 1, number) for number in range(1, jobs + 1)):
        series.take(job, job.run())
    return series


@pytest.mark.slow
def test_the_totals_say_whether_new_states_still_turn_up():
    assert not series_after(dice.in_range, 6).totals.has_new_states
    growing = dice.in_range.over(dice.three_rolls)
    assert series_after(growing, 4).totals.has_new_states


async def napping():
    for _ in range(2):
        await asyncio.sleep(random.uniform(1, 2))


def die(timing=None):
    return World.of(dice.Die("die"), faults=Faults(crashes=1), timing=timing)


def nappers(timing=None):
    return World.of(program("a", napping), program("b", napping), timing=timing)


def is_fine(world):
    return True


ENGINES = {
    "default": (always(die)(is_fine), None),
    "uniform": (always(die)(is_fine), uniform(runs=2, steps=10)),
    "swarm": (always(die)(is_fine), swarm(1, runs=2, until=5)),
    "timed": (always(die, timing=Timing())(lambda world: world.now >= 0), None),
    "stuck": (eventually(die, fair=eventual_synchrony())(lambda w: bool(w["die"].rolls)), None),
    "programs": (always(nappers)(is_fine), None),
    "timed programs": (always(nappers, timing=Timing())(is_fine), None),
}


@pytest.mark.parametrize(
    "name", sized(["default", "uniform", "swarm", "timed", "programs", "timed programs"], ENGINES)
)
def test_every_engine_makes_runs_in_a_job_and_notes_its_states(name):
    prop, by = ENGINES[name]
    series = series_after(prop, 1, by, max_worlds=4 if name == "programs" else 20)
    assert series.is_open
    assert series.totals.runs
    assert series.totals.has_new_states
    assert f"{series.report.runs:,} run" in series.report[prop].reason


@pytest.mark.slow
def test_a_search_without_an_end_leaves_time_for_jobs_and_ends_with_the_duration():
    # The division rules out a proof for all values, which would end the search.
    prop = always(counters)(lambda world: world["a"].count // 2 >= 0)
    began = time.perf_counter()
    assert "the time ran out" not in check(prop, duration=4).reason  # The jobs have replaced that.
    assert time.perf_counter() - began > 3.5
    assert "the time ran out" in check(prop, duration=0.5, by=bfs()).reason


class Spinning(dice.Die):
    @on.timer("roll")
    def roll(self, host):
        super().roll(host)
        while self.rolls == (5, 5):
            pass


@pytest.mark.slow
def test_a_job_that_hangs_is_named_and_does_not_pass():
    @bounded(by=simulated(runs=1, until=2.5), seconds=3, unknown_passes=True)
    def table():
        return World.of(Spinning("die"))

    check_ = LongCheck(time.perf_counter() + 30, 1, workers=1)
    search = Search(scenario_of(table), [prop := always(table)(is_fine)], None, {})
    series = Series(search, QueuedSearch(search).so_far())
    ended = filter(None, check_.run([series], check_.pool([series]), lambda: None))
    assert sum(each.is_news for each in ended) == 1
    result = result_of(prop, series.report)
    assert result.status is ResultStatus.UNDECIDED
    assert re.search(r"job \d+ with the seed 1 did not end: Spinning.roll", result.text)


@pytest.mark.slow
def test_an_error_in_a_job_is_raised_with_its_traceback():
    @bounded(by=dice.three_rolls.happysim_bounds.by)
    def table():
        return World.of(dice.Die("die"))

    prop = always(table)(lambda world: world["die"].rolls != (5, 5, 5) or 1 / 0)
    with pytest.raises(Exception, match="ZeroDivisionError"):
        check(prop, duration="1h", seed=1)


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("90", 90), ("1.5m", 90), ("8h", 28_800), ("1h30m", 5400), (timedelta(days=1), 86_400)],
)
def test_durations(text, seconds):
    assert seconds_of(text) == seconds


@given(st.text("0123456789.hmsd -", max_size=8) | st.sampled_from(["1h30", "1" * 99 + "x", True]))
def test_any_other_text_is_rejected_with_an_example(text):
    if isinstance(text, str) and re.fullmatch(r"(\d+(\.\d+)?[dhms])+|\d+(\.\d+)?", text):
        return
    with pytest.raises(ScenarioError, match="write 90s"):
        seconds_of(text)
