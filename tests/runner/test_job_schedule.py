"""How a long check hands out jobs and takes their results, with a pool and a clock of our own."""

from datetime import timedelta
from math import inf
from types import SimpleNamespace

import pytest

from happysim import Holds, ScenarioError, Unknown, bfs, uniform
from happysim.cluster.errors import ClusterError
from happysim.cluster.job_pool import Interrupted
from happysim.cluster.worker import PATIENCE
from happysim.runner import long_check, running_jobs
from happysim.runner.long_check import LongCheck, progress_text, seconds_of
from happysim.runner.observer import Observer, _NoDisplay
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.running_jobs import RunningJobs
from happysim.runner.seeded_jobs import Job, JobError
from happysim.runner.series import Series
from happysim.sandbox.watchdog import OutOfBudget
from happysim.spec.evidence import Evidence
from tests.runner.results import invariant, report_of, result_of, search_of, violation

A, B = invariant("a"), invariant("b")


class Pool:
    """Ends each job after `seconds` on its own clock, with its entry of `results` or cleanly."""

    size = 1

    def __init__(self):
        self.now, self.seconds, self.pauses = 100.0, 1.0, False
        self.results, self.jobs = {}, []

    def perf_counter(self):
        return self.now

    def results_and_pauses(self, jobs, wait):
        for job in jobs:
            (prop,) = job.search.properties
            self.jobs.append(job)
            assert len(self.jobs) < 50
            if self.pauses:
                yield None
            self.now += self.seconds
            try:
                wait()
            except OutOfBudget as error:
                raise KeyboardInterrupt from error
            result = self.results.get(name_of(job), result_of(Unknown(prop)))
            if isinstance(result, ClusterError):
                raise result
            yield job, result

    @property
    def names(self):
        return [name_of(job) for job in self.jobs]


def name_of(job):
    return f"{job.search.properties[0].name}{job.number}"


@pytest.fixture
def pool(monkeypatch):
    pool = Pool()
    monkeypatch.setattr(long_check, "time", pool)
    monkeypatch.setattr(running_jobs, "time", pool)
    monkeypatch.setattr(LongCheck, "pool", lambda long, every: pool)
    return pool


def undecided(prop, **options):
    return Series(search_of(prop, policy=uniform(), **options), report_of(Unknown(prop)))


def run(long, every, pool):
    """Return the names of the jobs that have ended, with a `!` for news."""
    ended = long.run(every, pool, lambda: None)
    return [name_of(job) + "!" * is_news for _, job, is_news in ended]


@pytest.mark.parametrize(
    ("duration", "seconds"),
    [(0.5, 0.5), ("90", 90), ("1.5m", 90), ("1d1h1m1s", 90_061), (timedelta(minutes=2), 120)],
)
def test_a_duration_has_its_seconds(duration, seconds):
    assert seconds_of(duration) == seconds


@pytest.mark.parametrize("duration", [0, -1, inf, True, "0s", "1h30", "h", "soon", None])
def test_anything_else_is_not_a_duration(duration):
    with pytest.raises(ScenarioError, match="is not a duration"):
        seconds_of(duration)


def test_a_seed_is_drawn_unless_one_is_given_or_a_job_is_repeated(pool, monkeypatch):
    monkeypatch.setattr(long_check, "os", SimpleNamespace(urandom=lambda size: b"\xff" * size))
    assert LongCheck.of("1m", None, None, 2, None) == LongCheck(160, 294_967_295, 2)
    assert LongCheck.of(None, 3, None, None, None) == LongCheck(inf, 1, job=3)
    assert LongCheck.of(5, 3, 0, None, None).seed == 0


def test_the_ordinary_check_gets_half_of_the_time_if_jobs_follow(pool):
    exhaustive, sampled = search_of(A, policy=bfs()), search_of(A, policy=uniform())
    assert LongCheck(160, 1).ordinary_end([exhaustive, sampled]) == 130
    assert LongCheck(160, 1).ordinary_end([exhaustive]) == 160
    assert LongCheck(160, 1, job=2).ordinary_end([sampled]) == 160


def test_the_searches_take_turns_and_share_the_time_that_is_left(pool):
    assert run(LongCheck(104.1, 1), [undecided(A), undecided(B)], pool) == ["a1", "b1", "a2", "b2"]
    assert [job.seconds for job in pool.jobs] == pytest.approx([2.05, 3.1, 1.05, 1.1])
    assert all(job.is_last for job in pool.jobs)


def test_each_worker_has_all_the_time_and_a_job_has_at_most_its_own_limit(pool):
    pool.size, pool.seconds = 4, 100
    run(LongCheck(400, 1), [undecided(A, seconds=7), undecided(B)], pool)
    assert [(job.seconds, job.is_last) for job in pool.jobs] == [
        (7, False),
        (120, False),
        (7, False),
    ]
    run(LongCheck(450, 1), [undecided(A), undecided(B)], pool)
    assert (pool.jobs[-1].seconds, pool.jobs[-1].is_last) == (50, True)


def test_a_decided_search_gets_no_more_jobs_and_the_last_ends_the_check(pool):
    pool.results = {"a1": result_of(violation(A)), "b3": result_of(violation(B))}
    assert run(LongCheck(inf, 1), [undecided(A), undecided(B)], pool) == ["a1!", "b1", "b2", "b3!"]


def test_an_interrupted_job_counts_and_ends_the_check(pool):
    pool.results, long = {"a2": result_of(Unknown(A), stopped="interrupt")}, LongCheck(inf, 1)
    assert (run(long, [undecided(A)], pool), long.is_interrupted) == (["a1", "a2"], True)


@pytest.mark.parametrize(("late", "ended"), [(PATIENCE, ["a1"]), (PATIENCE + 1, [])])
def test_a_job_that_is_far_too_late_is_given_up_without_an_interrupt(pool, late, ended):
    pool.seconds, long = 1 + late, LongCheck(101, 1)
    assert (run(long, [undecided(A)], pool), long.is_interrupted) == (ended, False)


def test_a_cluster_that_fails_ends_each_open_search_with_its_error(pool):
    error, every = ClusterError("no workers"), [undecided(A), undecided(B)]
    pool.results = {"a1": result_of(violation(A)), "b1": error}
    assert run(LongCheck(inf, 1), every, pool) == ["a1!", "b0!"]
    assert [series.error for series in every] == [None, error]


def test_a_job_that_fails_on_a_worker_is_repeated_here_for_its_traceback(pool, monkeypatch):
    error, limits = ValueError("here too"), []

    def run_here(job, progress):
        limits.append(job.seconds)
        if name_of(job) == "a1":
            raise error
        return result_of(Unknown(B))

    monkeypatch.setattr(Job, "run", run_here)
    pool.results = {"a1": JobError("there"), "b1": None, "b2": JobError("only there")}
    every = [undecided(A), undecided(B)]
    assert run(LongCheck(110, 1), every, pool) == ["a1!", "b1", "b2!"]
    assert every[0].error is error
    assert str(every[1].error) == "job 2 with the seed 1 raised an error: only there"
    assert limits == [5, 8, 7]


def test_one_job_of_each_search_is_repeated_without_workers(pool, monkeypatch):
    monkeypatch.setattr(Job, "run", lambda job, _: result_of(*map(Unknown, job.search.properties)))
    assert run(LongCheck(inf, 1, job=6), [undecided(A), undecided(B)], pool) == ["a6", "b6"]
    assert not pool.jobs


def test_two_results_of_a_job_agree_if_their_reports_do():
    clean, found, error = result_of(Unknown(A)), result_of(violation(A)), JobError("oops")
    pairs = [(clean, clean), (clean, found), (clean, error), (error, clean), (error, error)]
    assert [long_check._agree(*pair) for pair in pairs] == [True, False, False, False, True]


def test_the_progress_adds_up_all_searches(pool):
    every = [undecided(A), undecided(B)]
    assert progress_text(every, inf) == "0 runs, 0 jobs"
    pool.results = {"a1": result_of(Unknown(A), runs=1_000, evidence=Evidence(9, {"crashes": 2}))}
    run(LongCheck(102, 1), every, pool)
    assert (
        progress_text(every, 61.6)
        == "1,010 runs, 2 jobs, 0:01:02 left; crashes 2 (runs observed: 9)"
    )
    assert progress_text([], -5) == "0 runs, 0 jobs, 0:00:00 left"


class Recorder(Observer):
    is_interrupted = False

    def __init__(self):
        self.events = []

    def on_jobs(self, queued, series, job):
        self.events.append(name_of(job) if job else queued.properties[0].name)

    def on_error(self, queued, error):
        self.events.append(str(error))


def queued(prop, has_ended=True, policy=None):
    entry = QueuedSearch(search_of(prop, policy=policy or uniform()))
    entry.report = report_of(Unknown(prop)) if has_ended else None
    return entry


@pytest.mark.parametrize(
    ("stops", "jobs"), [(False, ["a1", "b1", "a2", "b2", "b3"]), (True, ["a1", "b1", "a2"])]
)
def test_the_front_end_hears_of_each_search_and_then_only_of_news(pool, stops, jobs):
    pool.results = {"a2": result_of(violation(A))}
    queue, observer = [queued(A), queued(B), queued(invariant("c"), policy=bfs())], Recorder()
    running = RunningJobs(LongCheck(105, 1), observer, queue, stops)
    running.finish(is_interrupted=False)
    assert (observer.events, pool.names, running.has_stopped) == (
        ["a", "b", "c", "a2"],
        jobs,
        stops,
    )
    assert queue[0].report[A].broken


def test_no_job_starts_after_a_violation_that_ends_all_work(pool):
    queue = [queued(A), queued(B)]
    queue[0].report = report_of(violation(A))
    RunningJobs(LongCheck(105, 1), Recorder(), queue, True).finish(is_interrupted=False)
    assert not pool.jobs


def test_the_error_of_a_job_is_that_of_its_search(pool):
    pool.results, queue, observer = {"a1": ValueError("oops")}, [queued(A)], Recorder()
    RunningJobs(LongCheck(105, 1), observer, queue, False).finish(is_interrupted=False)
    assert (observer.events, queue[0].error) == (["a", "a1", "oops"], pool.results["a1"])


@pytest.mark.parametrize("is_during_jobs", [False, True])
def test_ctrl_c_ends_the_jobs(pool, is_during_jobs):
    long, observer, queue = LongCheck(105, 1), Recorder(), [queued(A)]
    observer.is_interrupted = is_during_jobs
    RunningJobs(long, observer, queue, False).finish(is_interrupted=not is_during_jobs)
    assert (long.is_interrupted, queue[0].report.runs) == (True, 0)


def test_beside_a_search_the_jobs_get_short_looks_and_half_of_the_time(pool):
    pool.seconds = 0.125
    running = RunningJobs(LongCheck(inf, 1), Recorder(), [queued(A, has_ended=False)], False)
    counts = []
    for wait in 0, 0.125, 0.125:
        pool.now += wait
        running.look(_NoDisplay())
        counts.append(len(pool.jobs))
    assert (counts, pool.is_caller_busy) == ([2, 2, 4], True)


def test_a_look_does_not_wait_for_a_job_and_does_not_end_the_ordinary_search(pool):
    pool.pauses, pool.results = True, {"a1": result_of(violation(A))}
    queue, observer = [queued(A, has_ended=False), queued(B, has_ended=False)], Recorder()
    running = RunningJobs(LongCheck(inf, 1), observer, queue, True)
    running.look(_NoDisplay())
    assert (observer.events, running.has_stopped) == ([], False)
    pool.now += 1
    running.look(_NoDisplay())
    assert (observer.events, running.has_stopped, queue[0].is_pending) == (["a1"], True, True)
    running.finish(is_interrupted=False)
    assert (queue[0].report[A].broken, queue[1].report, pool.is_caller_busy) == (True, None, False)


def test_a_search_that_is_proved_or_fails_meanwhile_gets_no_jobs(pool):
    queue = [queued(prop, has_ended=False) for prop in (A, B, invariant("skipped"))]
    queue[2].skip()
    running = RunningJobs(LongCheck(105, 1), Recorder(), queue, False)
    queue[0].report, queue[1].error = report_of(Holds(A)), ValueError()
    running.finish(is_interrupted=False)
    assert (pool.jobs, [series.report[A].holds for series in running.series]) == ([], [True])


def test_the_jobs_that_had_ended_before_ctrl_c_count(pool):
    series, interrupt = undecided(A), Interrupted.__new__(Interrupted)
    interrupt.results = [(Job(series.search, 1, 4), result_of(violation(A)))]

    def interrupted(jobs, wait):
        yield next(jobs), result_of(Unknown(A))
        raise interrupt

    pool.results_and_pauses, long = interrupted, LongCheck(inf, 1)
    assert (run(long, [series], pool), long.is_interrupted) == (["a1", "a4!"], True)


def test_no_running_job_is_awaited_once_all_searches_are_decided(pool):
    results = pool.results_and_pauses
    pool.results_and_pauses = lambda jobs, wait: results([next(jobs), next(jobs)], wait)
    pool.results = {"a1": result_of(violation(A))}
    assert run(LongCheck(inf, 1), [undecided(A)], pool) == ["a1!"]
