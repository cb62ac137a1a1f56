"""The CRDT suites find bugs beyond their exhaustive bound, and accuse no correct class."""

from __future__ import annotations

import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from benchmarks.bugs.crdt_models import BUGGY, CORRECT
from happysim import check, explore, suites
from happysim.model.choice import Kind
from happysim.suites.crdts import sample, strategy
from happysim.suites.crdts.executions import Draws, Shape, random_execution
from happysim.suites.crdts.replicas import data_type_of
from happysim.suites.crdts.sampler import Mode, Sampler
from tests.support import own_crdts as own
from tests.support.commands import commands
from tests.support.tables import slow_case

ROOT = Path(__file__).parents[2]
pytestmark = pytest.mark.usefixtures("small_samples")


@pytest.fixture
def small_samples(monkeypatch):
    monkeypatch.setattr(sample, "RUNS", 250)
    monkeypatch.setattr(sample, "_EXACT_RUNS", 30)


@pytest.fixture
def happysim_command():
    with commands(os.environ | {"PYTHONPATH": str(ROOT)}, 120) as run:
        yield run


def search(suite, **changes):
    members = list(suite)
    scenario = members[0].scenario
    return explore(scenario, *members, by=replace(scenario.bounds.by, **changes))


def violations(report):
    return {prop.name.split("[")[0]: each for prop, each in report.verdicts.items() if each.broken}


def kinds_of(verdict):
    """Return the numbers of updates and of deliveries in a counterexample."""
    kinds = [step.kind for step in verdict.schedule]
    return kinds.count(Kind.ACT), kinds.count(Kind.DELIVER)


class Digit(own.GCounter):
    """Compares counts as text, so that 10 comes before 9."""

    def merge(self, other):
        for name, count in other.counts.items():
            self.counts[name] = max(count, self.counts.get(name, 0), key=str)


class ThreeBits(own.GCounter):
    """Takes over only counts below four."""

    def merge(self, other):
        for name, count in other.counts.items():
            self.counts[name] = max(min(count, 3), self.counts.get(name, 0))


class Crowded(own.GCounter):
    """Takes over the counts of at most three replicas."""

    def merge(self, other):
        for name, count in other.counts.items():
            if name in self.counts or len(self.counts) < 3:
                self.counts[name] = max(count, self.counts.get(name, 0))

    def value(self):
        return self.counts


def counter(kind, **arguments):
    return suites.state_crdt(kind, updates=kind.increment, **arguments)


three_bits = counter(ThreeBits, replicas=2)


@pytest.mark.slow
def test_a_bug_beyond_the_bound_is_shrunk_to_the_fewest_updates_and_merges():
    found = violations(search(three_bits))
    assert kinds_of(found["strong_eventual_consistency"]) == (4, 1)
    assert kinds_of(found["commutative"]) == (4, 0)
    assert "idempotent" not in found
    assert all(each.minimal for each in found.values())


@pytest.mark.slow
def test_a_law_is_sampled_alone_too():
    assert kinds_of(check(three_bits.commutative)) == (4, 0)


@pytest.mark.slow
def test_its_trace_fails_until_the_bug_is_fixed(tmp_path, happysim_command):
    source = """
from happysim import suites
from tests.suites.test_crdt_sample import ThreeBits as Counter
suite = suites.state_crdt(Counter, updates=Counter.increment, replicas=2).converges
"""
    (tmp_path / "bits.py").write_text(source)
    assert happysim_command(tmp_path, ["check", "bits.py", "--save", "traces"])[0] == 1
    (trace,) = tmp_path.rglob("*.trace")
    assert "argument: operations" in trace.read_text()
    assert happysim_command(tmp_path, ["replay", str(trace)])[0] == 1
    (tmp_path / "bits.py").write_text(source.replace("suite =", "del Counter.merge\nsuite ="))
    code, output = happysim_command(tmp_path, ["replay", str(trace)])
    assert code == 0, output
    assert "stale merges" in happysim_command(tmp_path, ["check", "bits.py", "-v"])[1]


@pytest.mark.slow
def test_a_find_beyond_the_users_own_bound_is_a_counterexample():
    prop = counter(ThreeBits, replicas=2, operations=3).converges
    verdict = check(prop)
    assert verdict.broken
    assert any("goes beyond operations=3" in note for note in verdict.notes)

    def has_three_updates(world):
        return len({update for node in world.nodes() for update in node.seen}) <= 3

    assert check(prop, assuming=has_three_updates).holds


@pytest.mark.slow
def test_further_replicas_are_tried_unless_the_user_gave_their_number():
    verdict = check(counter(Crowded).strong_eventual_consistency, max_worlds=10)
    assert kinds_of(verdict)[0] == 4
    assert any("give replicas=3" in note for note in verdict.notes)
    assert not violations(search(counter(Crowded, replicas=3), only_samples=True))


class Slots(own.GCounter):
    def merge(self, other):
        self.counts = {e: max(self.counts.get(e, 0), other.counts.get(e, 0)) for e in "abc"}


class Indexed(own.GCounter):
    def __init__(self, name):
        super().__init__("abc".index(name))


class Bounded(own.GCounter):
    def increment(self):
        if self.value() >= 5:
            raise OverflowError("full")
        super().increment()


class Appending(own.GCounter):
    """Correct, but its state doubles with each merge."""

    def __init__(self, name):
        self.name, self.count, self.log = name, 0, []

    def increment(self):
        self.count += 1
        self.log.append((self.name, self.count))

    def merge(self, other):
        self.log = self.log + other.log

    def value(self):
        return set(self.log)


@pytest.mark.parametrize(
    "kind", [slow_case(Slots), slow_case(Indexed), slow_case(Bounded), Appending]
)
def test_a_class_with_limits_of_its_own_is_not_accused(kind):
    report = search(counter(kind), only_samples=True)
    assert not violations(report)
    assert report.runs == 250
    assert any("OverflowError: full" in note for note in report.notes) == (kind is Bounded)


@pytest.mark.slow
def test_an_exception_in_a_long_run_is_a_violation():
    class Table(own.GCounter):
        def increment(self):
            super().increment()
            self.last = "01234"[self.value()]

    verdict = check(counter(Table, replicas=2))
    assert "IndexError" in verdict.reason
    assert kinds_of(verdict) == (5, 0)


@pytest.mark.slow
def test_a_clean_sample_leaves_holds_with_its_evidence():
    report = search(counter(own.GCounter, replicas=2))
    assert all(each.holds for each in report.verdicts.values())
    assert report.evidence.runs == 250
    assert report.evidence.counts.keys() == {
        "stale merges",
        "repeated merges",
        "24 updates or more",
    }


class Window(own.OpCounter):
    """Ignores an operation that arrives after three later ones of its sender."""

    def __init__(self, name):
        self.name, self.value = name, set()

    def add(self):
        operation = self.name, len(self.value)
        self.apply(operation)
        return operation

    def apply(self, operation):
        if sum(name == operation[0] and at > operation[1] for name, at in self.value) < 3:
            self.value.add(operation)


@pytest.mark.slow
@pytest.mark.parametrize(("delivery", "is_broken"), [("fifo", False), ("any", True)])
def test_the_sample_obeys_the_delivery(delivery, is_broken):
    suite = suites.op_crdt(Window, updates=Window.add, delivery=delivery)
    assert bool(violations(search(suite, only_samples=True))) == is_broken


@pytest.mark.parametrize("delivery", ["causal", "fifo", "any", "at_least_once"])
def test_an_execution_has_all_that_its_delivery_allows_and_no_more(delivery):
    order = ["causal", "fifo", "any", "at_least_once"]
    weakest = 0
    for seed in range(40):
        seen, before = {}, {}
        steps = random_execution(Shape((3, 5), 1, False, delivery), Draws(seed))
        for step in steps:
            known = seen.setdefault(step.replica, set())
            if step.source is None:
                before[step] = set(known)
            elif step.source in known:
                weakest = 3
            elif missing := before[step.source] - known:
                is_own = any(each.replica == step.source.replica for each in missing)
                weakest = max(weakest, 2 if is_own else 1)
            known.add(step.source or step)
        assert all(known == before.keys() for known in seen.values())
    assert order[weakest] == delivery


class Cells(own.GCounter):
    """Its merge keeps the other's lists, which later updates change."""

    def increment(self):
        self.counts.setdefault(self.name, []).append(1)

    def merge(self, other):
        for name, cell in other.counts.items():
            self.counts[name] = max(self.counts.get(name, []), cell)

    def value(self):
        return sum(map(len, self.counts.values()))


class SetOrder(own.GCounter):
    """Its choices depend on the order of a set."""

    def __init__(self, name):
        self.name, self.value = name, set()

    def increment(self, choose):
        self.value = {*self.value, choose(["", *self.value]) + self.name}

    def merge(self, other):
        self.value = {*self.value, *other.value}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "mode"), [(own.GCounter, Mode.SHARED), (Cells, Mode.COPIED), (SetOrder, Mode.EXACT)]
)
def test_plain_objects_are_used_only_if_they_behave_as_saved_ones(kind, mode):
    scenario = next(iter(counter(kind))).scenario
    assert Sampler.of(data_type_of(scenario.worlds[""]), 1, [], may_grow=True).mode is mode


@pytest.mark.slow
def test_a_proof_that_is_too_large_passes_as_a_sample(monkeypatch):
    monkeypatch.setattr(strategy, "_FIRST_WORK", 1000)
    monkeypatch.setattr(strategy, "_WORK_MAX", 20_000)
    suite = counter(own.GCounter)
    verdict = check(suite.converges)
    assert verdict.unknown
    assert "no violation in any execution of 1 update, nor in 250 random runs" in verdict.reason
    assert check(suite.converges, seconds=100).holds


@pytest.mark.slow
@pytest.mark.parametrize("workers", [1, 2])
def test_a_long_check_goes_on_after_holds(workers, monkeypatch):
    monkeypatch.setattr(sample, "RUNS", 0)
    suite = counter(Digit, replicas=2).converges
    assert check(suite).holds
    verdict = check(suite, duration=60, seed=1, workers=workers)
    assert kinds_of(verdict)[0] == 10
    assert any("found by job" in note for note in verdict.notes)


@pytest.mark.slow
@pytest.mark.parametrize("kind", [own.GCounter, Crowded])
def test_workers_change_no_result(kind, monkeypatch):
    monkeypatch.setattr(sample, "_RUNS_ALONE", 1)
    monkeypatch.setattr(sample, "_JOB", 100)
    one, two = (search(counter(kind).converges, only_samples=True, workers=n) for n in (1, 2))
    assert (one.runs, one.steps, one.evidence) == (two.runs, two.steps, two.evidence)
    assert str([*one.verdicts.values()]) == str([*two.verdicts.values()])


@pytest.mark.slow
def test_the_hash_seed_changes_no_result():
    code = (
        "from tests.suites.test_crdt_sample import *\n"
        "for suite in BUGGY['small_clock'], BUGGY['stops_at_tombstone'], counter(SetOrder):\n"
        "    report = search(suite, only_samples=True, runs=100)\n"
        "    print(report.steps, [each.schedule for each in violations(report).values()])"
    )
    outputs = {
        subprocess.check_output(
            [sys.executable, "-c", code],
            env={**os.environ, "PYTHONHASHSEED": seed},
            cwd=ROOT,
        )
        for seed in "12"
    }
    assert len(outputs) == 1


@pytest.mark.slow
@pytest.mark.parametrize("name", [*CORRECT, *BUGGY])
def test_the_sample_tells_ordinary_crdts_from_their_bugs(name):
    report = search((CORRECT | BUGGY)[name], only_samples=True, runs=1000)
    assert bool(violations(report)) == (name in BUGGY)
