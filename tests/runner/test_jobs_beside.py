"""The jobs of a long check run beside an ordinary search that goes on."""

import asyncio
from contextlib import closing
from dataclasses import dataclass, field

import pytest

from happysim import Node, Timing, World, action, always, bfs, bounded, program, uniform
from happysim.runner.long_check import LongCheck
from happysim.runner.observer import Observer
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.runner import Runner, Stage
from happysim.runner.worker_searches import Search
from happysim.spec.scenario import scenario_of


class Dial(Node):
    count: int = 0

    @action
    def up(self, host):
        self.count += 1


@bounded(by=bfs())
def endless():
    return World.of(Dial("a"), Dial("b"), Dial("c"))


class Diary(Node):
    """Unlike a counter, its list cannot be proved for all values."""

    pages: list[int] = []

    @action
    def write(self, host):
        self.pages.append(len(self.pages))


def also_endless():
    return World.of(Diary("a"), Diary("b"), Diary("c"), Diary("d"))


async def count_forever(counts):
    while True:
        await asyncio.sleep(1)
        counts.append(len(counts))


def timed_programs():
    return World.of(program("a", count_forever, []), timing=Timing())


@bounded(by=uniform(runs=1, steps=8), unknown_passes=True)
def sampled():
    return World.of(Dial("a"), Dial("b"))


def is_fine(world):
    return True


def is_below_eight(world):
    return world["a"].count < 8


@dataclass
class Events(Observer):
    """Records the turns and the news of jobs. It is interrupted by the first news."""

    stops: bool = False
    seen: list = field(default_factory=list)

    @property
    def is_interrupted(self):
        return self.stops and "news" in self.seen

    def on_turn(self, queued, report, scenario):
        self.seen.append(f"turn of {queued.scenario}")

    def on_jobs(self, queued, series, job):
        if job is not None:
            self.seen.append("news")


def long_check(going_on, events, **options):
    """Check the endless search `going_on`, and then a sample with a rare bug, for an hour."""
    properties = always(going_on)(is_fine), always(sampled)(is_below_eight)
    queue = [QueuedSearch(Search(p.scenario, [p], None, {}, budget=1e6)) for p in properties]
    runner = Runner(events, workers=1, first=Stage.TO_THE_END, **options)
    runner.long = LongCheck.of("1h", None, 1, 1, None)
    runner.long.seconds_before_jobs = 0.1
    with closing(runner):
        runner.run(queue)
        runner.run_jobs(queue)
    return runner, queue[1].report[properties[1]]


@pytest.mark.slow
@pytest.mark.parametrize(
    "going_on",
    [
        endless,
        also_endless,
        timed_programs,
    ],
)
def test_a_job_finds_a_bug_beside_an_endless_search_and_stops_it(going_on):
    runner, verdict = long_check(going_on, events := Events(), stops_at_violation=True)
    assert events.seen == ["news", f"turn of {scenario_of(going_on)}"]
    assert len(verdict.schedule) >= 8
    assert not runner.is_interrupted


def test_ctrl_c_beside_a_search_keeps_the_results_of_the_jobs():
    runner, verdict = long_check(endless, Events(stops=True))
    assert runner.is_interrupted
    assert verdict.broken
    assert runner.series[-1].totals.jobs >= 1
