"""Many runs: the same results in the same order, however many processes make them."""

from __future__ import annotations

import io
import os
import signal
import subprocess
import sys
import threading
from pathlib import Path
from typing import Any

import pytest
from rich.console import Console

from happysim import Broken, Property, Unknown, explore, simulated, swarm
from happysim.cluster.forked_workers import results
from happysim.front.reporting.progress import Progress
from happysim.sandbox.forking import can_fork
from happysim.sandbox.signals import ctrl_c_noted
from happysim.sandbox.watchdog import Watchdog
from properties.lock.bugs.single_server import TakesAnyRelease
from properties.lock.simulation import (
    every_worker_gets_done,
    lock_under_load,
    only_time_takes_a_lock_from_its_holder,
)
from properties.support.sizes import sized
from tests.sim.clubs import a_majority_meets, club, nobody_greets_for_ever, nobody_greets_long
from tests.support.tables import slow_case

ROOT = Path(__file__).parents[2]


def outcome_of(workers: int) -> list[Any]:
    """Return everything that a swarm reports about a lock service with a bug."""
    caught: Property = only_time_takes_a_lock_from_its_holder.over(
        lock_under_load, server=TakesAnyRelease
    )
    other = every_worker_gets_done.over(lock_under_load, server=TakesAnyRelease)
    policy = swarm(seed=4, runs=20, until=15.0, workers=workers, arguments={"workers": (1, 2, 3)})
    report = explore(caught.scenario, caught, other, by=policy)
    verdict = report[caught]
    assert isinstance(verdict, Broken)
    assert verdict.schedule is not None
    steps = [f"{choice} at {choice.at}" for choice in verdict.schedule]
    counts = [report.depth, report.handler_calls, report.evaluations]
    return [*steps, verdict.reason, *verdict.notes, str(report[other]), *counts]


@pytest.mark.slow
def test_the_number_of_workers_changes_no_result() -> None:
    alone = outcome_of(1)
    for workers in sized([2], [2, 4]):
        assert outcome_of(workers) == alone


def processes_of(runs: int) -> set[int]:
    """Return the ids of the processes that make `runs` runs with two workers."""
    with results(lambda number: os.getpid(), runs, 2) as found:
        return set(found)


def test_neither_the_watchdog_nor_a_progress_line_prevents_forking() -> None:
    if not can_fork():
        pytest.skip("this process has another thread already, as under pytest-xdist")
    console = Console(file=io.StringIO(), force_terminal=True)
    taken = signal.signal(signal.SIGALRM, lambda number, frame: None)
    try:
        with Progress(console, "title"), Watchdog(60.0, None):
            assert threading.active_count() == 2
            assert len(processes_of(9)) == 2
            assert threading.active_count() == 2
    finally:
        signal.signal(signal.SIGALRM, taken)


@pytest.mark.slow
def test_the_hash_seed_changes_no_result() -> None:
    program = "from tests.sim.test_workers import outcome_of; print(*outcome_of(1), sep='\\n')"
    said = {
        subprocess.run(
            [sys.executable, "-c", program],
            env={**os.environ, "PYTHONHASHSEED": seed, "PYTHONPATH": str(ROOT)},
            cwd=ROOT,
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for seed in sized(("1",), ("0", "1", "2"))
    }
    assert said == {"\n".join(map(str, outcome_of(2))) + "\n"}


@pytest.mark.slow
@pytest.mark.parametrize("workers", [1, 2, 3])
def test_the_first_failure_is_the_last_run(workers: int) -> None:
    policy = simulated(runs=40, until=5.0, workers=workers)
    report = explore(club, nobody_greets_long, nobody_greets_for_ever, by=policy)
    assert report.depth == 1
    assert report[nobody_greets_long].broken
    unknown = report[nobody_greets_for_ever]
    assert isinstance(unknown, Unknown)
    assert (
        unknown.reason
        == "no violation in 1 simulated run; stopped because nobody_greets_long was violated"
    )


@pytest.mark.slow
@pytest.mark.parametrize("workers", [1, 2])
def test_keep_going_reports_the_first_failing_run_of_each_property(workers: int) -> None:
    policy = swarm(runs=9, until=1.0, calm=1.0, workers=workers, keep_going=True, menu=())
    impossible = a_majority_meets.over(club, name="impossible", needed=3)
    again = a_majority_meets.over(club, name="again", needed=3)
    report = explore(impossible.scenario, impossible, again, by=policy)
    assert report.depth == 9
    for prop in (impossible, again):
        verdict = report[prop]
        assert isinstance(verdict, Broken)
        assert verdict.notes[0].startswith("run 0, seed 0")


@pytest.mark.parametrize("workers", [1, slow_case(2)])
def test_an_interrupt_gives_the_verdict_of_the_runs_so_far(workers: int) -> None:
    def interrupt(so_far: Any) -> None:
        if so_far.depth == 3:
            os.kill(os.getpid(), signal.SIGINT)

    policy = simulated(runs=400, until=1.0, workers=workers)
    with ctrl_c_noted():
        report = explore(club, nobody_greets_long, by=policy, progress=interrupt)
    verdict = report[nobody_greets_long]
    assert isinstance(verdict, Unknown)
    assert verdict.reason == "no violation in 3 simulated runs; interrupted"
    assert (report.depth, report.stopped) == (3, "interrupt")


def test_the_exception_of_a_run_is_raised_in_order() -> None:
    def job(number: int) -> int:
        if number == 5:
            raise ZeroDivisionError(f"run {number}")
        return number

    for workers in (1, 2):
        with results(job, 9, workers) as found:
            assert [next(found) for _ in range(5)] == [0, 1, 2, 3, 4]
            with pytest.raises(ZeroDivisionError, match="run 5"):
                next(found)


def test_a_tracer_such_as_coverage_py_sees_every_run() -> None:
    seen, before = [], sys.gettrace()

    def job(number):
        return number

    sys.settrace(lambda frame, event, argument: seen.append(frame.f_code))
    try:
        with results(job, 8, workers=2) as found:
            assert list(found) == list(range(8))
    finally:
        sys.settrace(before)
    assert seen.count(job.__code__) == 8
