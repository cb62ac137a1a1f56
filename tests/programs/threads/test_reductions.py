"""The switch points and choices that a search of threads leaves out cannot change an outcome."""

from __future__ import annotations

import sys
import threading
import time
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor
from contextlib import suppress
from threading import current_thread as myself

import pytest

from happysim import World, bfs, check, no_deadlock, program
from happysim.programs.shims import threads
from happysim.programs.states import fingerprinter
from happysim.programs.states.transition_cache import TransitionCache
from happysim.programs.threads import locks
from happysim.sandbox.stacks import is_iterated_next
from properties.support.sizes import sized
from tests.support.programs import outcomes_of
from tests.support.tables import slow_case


def maps():
    log = []
    with ThreadPoolExecutor(2) as pool:
        for _ in pool.map(log.append, "ab"):
            log.append("-")
    return "".join(log)


def lists_a_map():
    log = []
    with ThreadPoolExecutor(2) as pool:
        return *list(pool.map(lambda each: log.append(each) or len(log), "ab")), *log


def waits_for_one():
    log = []
    with ThreadPoolExecutor(2) as pool:
        first, second = pool.submit(log.append, "a"), pool.submit(log.append, "b")
        log.append("<")
        first.result()
        log.append(">")
        first.exception()
        log.append("." if second.cancel() else "!")
    return "".join(log)


def is_told():
    log, future = [], Future()

    def tell():
        with suppress(Exception):
            future.set_result(1)
        log.append("told")

    threading.Thread(target=tell).start()
    try:
        future.result(0.01)
    except TimeoutError:
        log.append(future.cancel())
    with suppress(CancelledError):
        log.append(future.result())
    return tuple(log)


def times_itself():
    with ThreadPoolExecutor(2) as pool:
        first = pool.submit(time.monotonic)
        time.sleep(0.02)
        second = pool.submit(time.monotonic)
        return round(second.result() - first.result(), 3)


def finishes_meanwhile():
    future, lock = Future(), threading.Lock()
    threading.Thread(target=future.set_result, args=(1,)).start()
    time.sleep(0.01)
    with lock:
        began = time.monotonic()
    future.result()
    return round(time.monotonic() - began, 3)


def explored(monkeypatch, function, options):
    """Return the outcomes of `function`, and how many steps were computed."""
    steps, compute = [], TransitionCache._compute
    with monkeypatch.context() as patch:
        patch.setattr(
            TransitionCache, "_compute", lambda *given: steps.append(1) or compute(*given)
        )
        return outcomes_of(function, **options), len(steps)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("function", "options"),
    [
        (maps, {}),
        (finishes_meanwhile, {"latency": 0.02}),
        *sized([], [(lists_a_map, {}), (is_told, {})]),
        *sized([], [(waits_for_one, {}), (times_itself, {}), (maps, {"latency": (0.01, 0.02)})]),
    ],
)
def test_no_outcome_is_lost(monkeypatch, function, options) -> None:
    outcomes, steps = explored(monkeypatch, function, options)
    monkeypatch.setattr(locks, "is_needless_in_future", lambda *given: False)
    monkeypatch.setattr(fingerprinter, "twins", lambda *given: ())
    monkeypatch.setattr(threads, "jobs_of_map", lambda *given: 0)
    all_outcomes, all_steps = explored(monkeypatch, function, options)
    assert outcomes == all_outcomes
    assert len(outcomes) > 1
    assert (steps < all_steps) == (function is not finishes_meanwhile)


def looks_before_the_results():
    log = []
    with ThreadPoolExecutor(1) as pool:
        results = pool.map(log.append, "a")
        return len(log), *results


def maps_a_growing_list():
    jobs = ["a"]
    with ThreadPoolExecutor(1) as pool:
        return len(list(pool.map(lambda job: job == "a" and jobs.append("b"), jobs)))


@pytest.mark.slow
def test_map_switches_after_its_last_job_if_that_can_be_noticed() -> None:
    assert outcomes_of(looks_before_the_results) == {(0, None), (1, None)}
    assert outcomes_of(maps_a_growing_list) == {1, 2}


def counts_its_workers():
    begun = []
    with ThreadPoolExecutor(2, initializer=begun.append, initargs=(1,)) as pool:
        list(pool.map(str, (1, 2)))
    return len(begun)


@pytest.mark.slow
def test_a_worker_may_end_its_job_before_map_submits_the_next() -> None:
    assert outcomes_of(counts_its_workers) == {1, 2}


def times_its_workers():
    def job(began):
        waited = time.monotonic() - began
        time.sleep(1)
        return round(waited, 3)

    with ThreadPoolExecutor(2) as pool:
        return max(list(pool.map(job, (time.monotonic(),) * 2)))


@pytest.mark.slow
def test_workers_that_begin_in_one_order_do_not_begin_later() -> None:
    assert outcomes_of(times_its_workers) == {0, 0.05}


def test_a_result_that_is_iterated_at_once_is_recognised() -> None:
    found = []

    def values():
        found.append(is_iterated_next(sys._getframe(1)))
        return ()

    for _ in range(20):  # until the interpreter has specialized the calls
        found.clear()
        list(values())
        for _ in values():
            pass
        len(values())
        found.extend(values())
        lazy = (each for each in values())
        assert (found, [*lazy]) == ([True, True, False, False, False], [])


def names_its_worker():
    with ThreadPoolExecutor(2) as pool:
        first = pool.submit(lambda: threading.current_thread().name[-1])
        pool.submit(int)
    return first.result()


@pytest.mark.slow
def test_a_program_that_names_its_workers_gets_each_of_them() -> None:
    assert outcomes_of(names_its_worker) == {"0", "1"}


def names_it_by_an_alias():
    with ThreadPoolExecutor(2) as pool:
        first = pool.submit(lambda: myself().name[-1])
        pool.submit(int)
    assert first.result() == "0"


@pytest.mark.slow
def test_workers_that_were_wrongly_taken_to_be_alike_rule_out_holds() -> None:
    verdict = check(no_deadlock(lambda: World.of(program("main", names_it_by_an_alias))), by=bfs())
    assert not verdict.holds
    assert "not every worker was tried" in str(verdict)


@pytest.mark.parametrize(("module", "is_switch"), [("kombu.utils", False), slow_case("shop", True)])
def test_the_lock_of_a_declared_cache_is_not_a_switch_point(module, is_switch) -> None:
    space = {"__name__": module}
    exec("def look_up(lock):\n    with lock:\n        pass", space)

    def main():
        log, lock = [], threading.Lock()

        def work(name):
            log.append(name)
            space["look_up"](lock)
            log.append(name)

        other = threading.Thread(target=work, args=["b"])
        other.start()
        work("a")
        other.join()
        return "".join(log)

    assert ("abab" in outcomes_of(main)) == is_switch
