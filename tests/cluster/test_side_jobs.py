"""Timed runs and the search for dead states go on in jobs, with one result for any workers."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    always,
    eventual_synchrony,
    eventually,
    explore,
    guided,
    on,
)
from happysim.search.runs import side_jobs
from tests.support.dice import Die
from tests.support.tables import slow_case


@pytest.fixture(autouse=True)
def _only_jobs(monkeypatch):
    for name, work in {"_WORK_ALONE": 0, "_WORK_OWN": 1, "_WORK_MIN": 5000}.items():
        monkeypatch.setattr(side_jobs, name, work)


def timed():
    return World.of(Die("die"), timing=Timing(latency=(0, 0.1)))


class Fragile(Node):
    rolls: tuple = ()

    def on_start(self, host):
        host.set_timer("roll", seconds=1)

    @on.timer("roll")
    def roll(self, host):
        if len(self.rolls) < 3:
            self.rolls += (host.choose(range(6)),)
        host.set_timer("roll", seconds=1)


def fragile():
    return World.of(Fragile("die"), faults=Faults(crashes=1))


def is_ordinary(world):
    return len(world["die"].rolls) == 3 and world["die"].rolls != (5, 4, 3)


RARE = {
    "timed": always(timed)(lambda world: world["die"].rolls[:2] != (5, 4)),
    "stuck": eventually(fragile, fair=eventual_synchrony())(is_ordinary),
}


@pytest.mark.parametrize("name", ["timed", slow_case("stuck")])
def test_a_job_finds_the_same_run_in_any_place(name, monkeypatch):
    taken, next_run = [], side_jobs.SideJobs.next_run
    monkeypatch.setattr(
        side_jobs.SideJobs, "next_run", lambda *given: taken.append(next_run(*given)) or taken[-1]
    )
    prop, results = RARE[name], []
    for place in {"workers": 1}, {"workers": 3}:
        report = explore(prop.scenario, prop, by=guided(runs=10_000, **place))
        results.append((report[prop].schedule, report.runs, report.steps))
        assert taken[-1].found
    assert results[0] == results[1]


@pytest.mark.slow
def test_the_limit_on_runs_is_exact_also_on_an_executor():
    pytest.importorskip("cloudpickle")
    prop = always(timed)(lambda world: len(world["die"].rolls) >= 0)
    alone = explore(timed, prop, by=guided(runs=12, workers=1))
    with ThreadPoolExecutor(1) as pool:
        sent = explore(timed, prop, by=guided(runs=12, executor=pool))
    assert (sent.runs, sent.steps) == (alone.runs, alone.steps) == (12, alone.steps)
