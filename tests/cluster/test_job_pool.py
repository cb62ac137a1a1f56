"""Jobs run in processes of their own, and their results come back in order."""

import operator
import os
import pickle
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from happysim.cluster import forked_workers
from happysim.cluster.job_pool import DIED, Interrupted, JobPool, _run, _Unpickler
from happysim.kernel import processes

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs fork")


def results_of(*jobs, workers=2, tick=lambda: None, **options):
    pool = JobPool(workers, options.pop("executor", None), operator.eq, **options)
    return [result for _, result in pool.results(jobs, tick)]


def after(path, result):
    while not path.exists():
        time.sleep(0.01)
    return result


def test_a_slow_job_keeps_its_place_but_not_the_other_workers(tmp_path):
    flag = tmp_path / "flag"
    jobs = partial(after, flag, "slow"), os.getpid, lambda: flag.touch() or "last"
    slow, pid, last = results_of(*jobs)
    assert (slow, last) == ("slow", "last")
    assert pid != os.getpid()


def test_a_result_refers_to_the_objects_of_its_job():
    def unpicklable():
        return None

    assert results_of(partial(list, (unpicklable, 1))) == [[unpicklable, 1]]


@pytest.mark.parametrize("job", [lambda: 1 / 0, ZeroDivisionError, lambda: lambda: 0])
def test_the_caller_repeats_a_job_whose_exception_or_result_cannot_be_sent(job):
    assert results_of(job, lambda: 2) == [None, 2]


def die_unless(path):
    if not path.exists():
        path.touch()
        os.kill(os.getpid(), signal.SIGKILL)
    return "second try"


@pytest.mark.slow
def test_a_worker_that_dies_costs_only_time(tmp_path):
    jobs = partial(die_unless, tmp_path / "tried"), partial(os._exit, 1), lambda: 3
    assert results_of(*jobs) == ["second try", DIED, 3]


def until_interrupted(path):
    try:
        path.write_text(str(os.getpid()))
        time.sleep(600)
    except KeyboardInterrupt:
        return "so far"
    return "never"


def test_ctrl_c_keeps_the_results_so_far_and_leaves_no_process(tmp_path):
    def tick():
        if path.exists() and path.read_text():
            raise KeyboardInterrupt

    path = tmp_path / "pid"
    with pytest.raises(Interrupted) as raised:
        results_of(partial(until_interrupted, path), tick=tick)
    assert [result for _, result in raised.value.results] == ["so far"]
    with pytest.raises(ProcessLookupError):
        os.kill(int(path.read_text()), 0)


def test_a_process_that_cannot_fork_keeps_its_jobs(monkeypatch):
    monkeypatch.setattr(forked_workers, "can_fork", lambda: False)
    assert results_of(os.getpid, os.getpid) == [None, None]


@pytest.mark.slow
def test_threads_of_this_process_run_no_job():
    pytest.importorskip("cloudpickle")
    with ThreadPoolExecutor(1) as threads:
        assert results_of(os.getpid, workers=None, executor=threads) == [None]


@pytest.mark.slow
def test_a_new_interpreter_is_used_only_if_it_agrees(monkeypatch):
    pytest.importorskip("cloudpickle")
    monkeypatch.setattr(forked_workers, "can_fork", lambda: False)
    monkeypatch.setattr("happysim.cluster.spawned_workers.digests", lambda modules: {})
    assert results_of(partial(abs, -1), partial(abs, -2), may_spawn=True) == [1, 2]
    assert results_of(os.getpid, os.getpid, may_spawn=True) == [os.getpid(), None]


def test_the_workers_of_xdist_share_the_processors(monkeypatch):
    monkeypatch.setattr(processes, "usable_cpus", lambda: 8)
    monkeypatch.setattr(processes, "shared_spare_mib", lambda: 10**6)
    counts = []
    for workers in "", "4", "16":
        monkeypatch.setenv("PYTEST_XDIST_WORKER_COUNT", workers)
        counts.append(processes.processors())
    assert counts == [8, 2, 1]


class SentAsNone:
    def __reduce__(self):
        return type(None), ()


def test_a_part_that_a_worker_gets_as_none_does_not_replace_none():
    parts = [SentAsNone()]
    with ThreadPoolExecutor() as thread:  # In the main thread, a job takes over SIGTERM.
        data = thread.submit(_run, lambda: [None, 1], pickle.loads(pickle.dumps(parts)), 0).result()
    assert _Unpickler(data, parts).load() == [None, 1]


def test_a_job_may_hold_a_container_that_holds_itself():
    ring = {"next": []}
    ring["next"].append(ring)
    assert results_of(partial(len, ring)) == [1]
