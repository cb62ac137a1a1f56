"""A check keeps its time limit whatever its executor does, and says if that has not worked."""

import operator
import os
import sys
import time
from concurrent.futures import BrokenExecutor, Executor, Future, ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

import pytest

from benchmarks.models.two_phase import managers_agree
from happysim import World, always, bfs, check, explore, guided, reachable, simulated, suites
from happysim.cluster import executor_workers, forked_workers, job_pool
from happysim.cluster.executor_workers import Problem
from happysim.cluster.job_pool import DIED, JobPool
from happysim.runner import seeded_jobs
from happysim.search.guided import guided_search
from tests.search.guided.protocols import dials
from tests.support.dice import Die
from tests.support.few_jobs import end_after_jobs
from tests.support.kernels import needs_native
from tests.support.tables import slow_case

pytest.importorskip("cloudpickle")
needs_fork = pytest.mark.skipif(sys.platform != "linux", reason="needs fork")
# Far more than any of these checks needs on a busy machine, and far less than a wait without end.
SECONDS_MAX = 30


@pytest.fixture(autouse=True)
def impatient(monkeypatch):
    for name in ("_OUTAGE_SECONDS_MIN", "_OUTAGE_SECONDS_MAX", "_SECOND_CHANCE_SECONDS"):
        monkeypatch.setattr(executor_workers, name, 0.05)
    monkeypatch.setattr(executor_workers, "PATIENCE", 0.3)
    for name in ("_LATE_SECONDS", "_LOADING_SECONDS", "PATIENCE"):
        monkeypatch.setattr(job_pool, name, 0.1)
    monkeypatch.setattr(guided_search, "_WORK_ALONE", 0)
    began = time.perf_counter()
    yield
    assert time.perf_counter() - began < SECONDS_MAX


class Failing(Executor):
    """Runs so many `good` tasks at once, and passes the futures of all others to `fail`."""

    _max_workers = 2

    def __init__(self, good=0, fail=lambda future: None):
        self.good, self.fail, self.failed = good, fail, []

    def submit(self, function, *arguments):
        future = Future()
        if self.good:
            self.good -= 1
            future.set_result(function(*arguments))
        else:
            self.failed.append((future, partial(function, *arguments)))
            self.fail(future)
        return future


def shut_down():
    with ThreadPoolExecutor(1) as pool:
        return pool


def breaking():
    return Failing(1, lambda future: future.set_exception(BrokenExecutor()))


def one_die():
    return World.of(Die("die"))


@always(dials)
def never_negative(world):
    return world["d0"].at > -(10**9)


@pytest.mark.parametrize(
    ("make", "problem"),
    [
        slow_case(Failing, Problem.NO_TASK),
        (shut_down, Problem.BROKEN),
        slow_case(breaking, Problem.BROKEN),
    ],
)
def test_this_process_makes_the_runs_that_an_executor_does_not(make, problem, caplog):
    prop = reachable(one_die)(lambda world: False)
    here = explore(one_die, prop, by=simulated(1, 8, until=5.0, workers=1))
    there = explore(one_die, prop, by=simulated(1, 8, until=5.0, executor=make()))
    assert (there.runs, there.steps) == (here.runs, here.steps)
    assert problem.value in caplog.text
    assert there.notes == here.notes


@pytest.mark.slow
def test_a_search_ends_at_its_limit_if_the_executor_stops_answering(caplog):
    for seconds in (1, 5, 25):  # On a busy machine, the time may be up before the outage.
        by = guided(executor=Failing(good=1))
        report = explore(dials, never_negative, by=by, seconds=seconds)
        assert report.stopped == "seconds"
        if Problem.LATE.value in caplog.text:
            break
    assert Problem.LATE.value in caplog.text


@needs_native
def test_a_distributed_search_ends_at_its_limit_too(caplog):
    for seconds in (0.3, 3, 15):  # On a busy machine, the time may be up before the outage.
        verdict = check(managers_agree, by=bfs(executor=Failing(good=3)), seconds=seconds)
        if Problem.LATE.value in caplog.text:
            break
    assert verdict.unknown
    assert Problem.LATE.value in caplog.text


@pytest.mark.slow
@pytest.mark.parametrize(("good", "problem"), [(0, Problem.NO_TASK), (1, Problem.LATE)])
def test_a_suite_is_checked_although_the_executor_keeps_its_scenarios(good, problem, caplog):
    verdict = check(suites.phi_accrual(), seconds=0.2, executor=Failing(good))
    assert not verdict.broken
    assert problem.value in caplog.text


@needs_fork
def test_a_long_check_warns_if_only_its_jobs_are_affected(monkeypatch, caplog):
    monkeypatch.setattr(guided_search, "_WORK_ALONE", 10**12)
    monkeypatch.setattr(forked_workers, "can_fork", lambda: True)
    monkeypatch.setattr(seeded_jobs, "_WORK_MIN", 5000)
    end_after_jobs(monkeypatch, 1)
    by = guided(runs=1)
    verdict = check(never_negative, by=by, duration="1h", executor=breaking())
    assert verdict.unknown
    assert Problem.BROKEN.value in caplog.text


@dataclass
class Timed:
    seconds: float

    def __call__(self):
        return self.seconds


def results_of(executor, *jobs, **options):
    pool = JobPool(None, executor, operator.eq, **options)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(forked_workers, "can_fork", lambda: True)
        results = [result for _, result in pool.results(jobs, lambda: None)]
    return results


@needs_fork
@pytest.mark.parametrize(
    ("make", "problem"),
    [
        (Failing, Problem.NO_TASK),
        slow_case(breaking, Problem.BROKEN),
        slow_case(partial(Failing, 1, Future.cancel), Problem.LOSSES),
    ],
)
def test_only_a_job_that_kills_local_workers_has_died(make, problem, caplog):
    pid, died, last = results_of(make(), os.getpid, partial(os._exit, 1), lambda: 3)
    assert (died, last) == (DIED, 3)
    assert pid not in (os.getpid(), None, DIED)
    assert problem.value in caplog.text


@pytest.mark.slow
@needs_fork
def test_a_late_job_is_repeated_here_and_the_executor_gets_no_more(caplog):
    executor = Failing(good=1)
    results = results_of(executor, *[Timed(0.01)] * 5)
    assert results == [0.01] * 5
    assert Problem.LATE.value in caplog.text
    assert len(executor.failed) == executor._max_workers + 1  # And one empty task.


@needs_fork
def test_an_executor_is_used_again_when_it_is_back(monkeypatch):
    def jobs():
        yield os.getpid
        ((probe, call),) = executor.failed
        probe.set_result(call())
        executor.good = 2
        yield int  # The executor may not have been polled again before this one.
        yield os.getpid

    executor = Failing()
    executor._max_workers = 1
    monkeypatch.setattr(forked_workers, "can_fork", lambda: True)
    pool = JobPool(None, executor, operator.eq)
    first, _, last = [result for _, result in pool.results(jobs(), lambda: None)]
    assert first not in (os.getpid(), None)
    assert last is None  # An executor in this process leaves each job to the caller.


@pytest.mark.slow
@needs_fork
def test_a_repeated_job_ends_by_the_deadline():
    (seconds,) = results_of(breaking(), Timed(1000), deadline=time.perf_counter() + 20)
    assert 0 < seconds < 20


def test_a_lost_job_does_not_start_again_after_the_deadline():
    results = results_of(Failing(good=1), Timed(1000), deadline=time.perf_counter() + 0.2)
    assert results == []


@pytest.mark.slow
def test_a_job_that_exits_in_a_new_interpreter_has_died(monkeypatch):
    monkeypatch.setattr(forked_workers, "can_fork", lambda: False)
    pool = JobPool(None, breaking(), operator.eq)
    assert [result for _, result in pool.results([partial(os._exit, 1)], lambda: None)] == [DIED]
