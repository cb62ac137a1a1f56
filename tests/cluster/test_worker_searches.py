"""The scenarios of a suite run on workers, with the verdicts and the traces of one process."""

import os
import sys

import pytest

from happysim import Node, World, action, always, check, guided
from happysim.cluster import forked_workers, job_pool
from happysim.runner import worker_searches
from happysim.suites import Case, Suite

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs fork")


class Counter(Node):
    count: int = 0

    @action
    def up(self, host):
        self.count += 1


def suite(*limits):
    def case(at, most):
        checks = {"low": lambda each: always(each)(lambda world: world["a"].count < most)}
        make = lambda: World.of(Counter("a"), Counter("b"))  # noqa: E731
        return Case(f"case_{at}", make, checks, by=guided(runs=20, workers=1))

    return Suite("counters", [case(*each) for each in enumerate(limits)])


@pytest.fixture
def forks(monkeypatch):
    """The workers that have been forked."""
    made = []

    def counted(*arguments):
        made.append(forked_workers.ForkedWorker(*arguments))
        return made[-1]

    monkeypatch.setattr(job_pool, "ForkedWorker", counted)
    return made


@pytest.fixture
def large(monkeypatch):
    monkeypatch.setattr(worker_searches, "_STEPS_ALONE", 0)


def test_a_small_suite_starts_no_worker(forks, monkeypatch):
    monkeypatch.setattr(worker_searches, "_SECONDS_ALONE", 600)
    assert check(suite(99, 99, 99), workers=2).unknown
    assert not forks


@pytest.mark.slow
def test_the_first_violation_in_order_wins(forks, large):
    members = suite(10**6, 5, 2)
    alone = check(members, workers=1)
    assert not forks
    shared = check(members, workers=3)
    assert len(forks) == 3
    assert shared.of is members["low[case_1]"]
    assert (shared.schedule, shared.notes) == (alone.schedule, alone.notes)


@pytest.mark.parametrize("can_fork", [True, False])
def test_a_patch_is_never_missed(can_fork, forks, large, monkeypatch):
    if not can_fork:
        monkeypatch.setattr(forked_workers, "can_fork", lambda: False)
    checks = {"real": lambda each: always(each)(lambda world: os.path.sep != "patched")}
    cases = [Case(e, lambda: World.of(Counter("a")), checks, guided(runs=1)) for e in "ab"]
    monkeypatch.setattr(os.path, "sep", "patched")
    assert check(Suite("patches", cases), workers=2).broken
    assert bool(forks) == can_fork
