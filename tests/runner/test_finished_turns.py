"""A finished search frees its tables, although its report is kept."""

from __future__ import annotations

import weakref

import pytest

from happysim import Node, World, always
from happysim.runner import finished_turns, runner
from happysim.runner.observer import Observer
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.worker_searches import Search


class Idle(Node):
    count: int = 0


class TablesObserver(Observer):
    def on_turn(self, queued, report, scenario):
        self.tables = weakref.ref(report.scenario.tables)


@pytest.fixture
def memory(monkeypatch):
    """A list whose only item is the memory use that the runner sees."""
    used = [100]
    monkeypatch.setattr(finished_turns, "used_mib", lambda: used[0])
    monkeypatch.setattr(runner, "collect_if_grown", finished_turns._Collector().collect_if_grown)
    return used


def search(observer):
    prop = always(lambda: World.of(Idle("a")))(lambda world: world["a"].count == 0)
    queued = QueuedSearch(Search(prop.scenario.collecting_errors(), [prop], None, {}))
    runner.Runner(observer).run([queued])
    return queued.report


def test_a_large_search_frees_its_tables(memory):
    memory[0] += 100
    observer = TablesObserver()
    report = search(observer)
    assert observer.tables() is None
    assert report.complete


def test_a_small_search_costs_no_full_collection(memory, monkeypatch):
    monkeypatch.setattr(finished_turns, "release_garbage", pytest.fail)
    memory[0] += 1
    assert search(Observer()).complete
