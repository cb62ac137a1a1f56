"""The suite of a state-based CRDT that cannot be copied, like one that is written in Rust."""

import hashlib

import pytest

from happysim import check, suites
from happysim.suites.crdts import sample, strategy
from happysim.suites.crdts.execution_runs import ExactRun
from happysim.suites.crdts.executions import Step
from happysim.suites.crdts.replicas import data_type_of
from happysim.suites.crdts.sampler import Mode, Sampler, in_sandbox


class Counter:
    def __init__(self, name):
        self.name = name
        self.counts = {}
        self.opaque = hashlib.sha256()

    def add(self):
        self.counts[self.name] = self.counts.get(self.name, 0) + 1

    def merge(self, other):
        for name, count in other.counts.items():
            self.counts[name] = max(count, self.counts.get(name, 0))

    def value(self):
        return sum(self.counts.values())


class Draining(Counter):
    def merge(self, other):
        super().merge(other)
        other.counts.clear()


def sampler_of(kind):
    scenario = next(iter(suites.state_crdt(kind, updates=kind.add))).scenario
    return Sampler.of(data_type_of(scenario.worlds[""]), 1, [], may_grow=False)


@pytest.mark.slow
def test_a_run_without_copies_merges_a_stale_state():
    sampler = sampler_of(Counter)
    assert sampler.mode is Mode.SHARED
    first = Step(0, 0.0)
    steps = [first, Step(0, 0.0), Step(1, 0.0, source=first)]
    for run in sampler.run(steps), ExactRun(sampler.subject, steps):
        in_sandbox(run.to_end)
        assert run.values() == {0: 2, 1: 1}


def test_a_merge_that_changes_its_argument_gets_exact_runs():
    assert sampler_of(Draining).mode is Mode.EXACT


@pytest.mark.slow
def test_a_proof_that_cannot_end_stops_after_its_first_part(monkeypatch):
    monkeypatch.setattr(strategy, "_FIRST_STATES", 5)
    monkeypatch.setattr(strategy, "_FIRST_WORK", 100_000)
    monkeypatch.setattr(sample, "RUNS", 20)
    verdict = check(next(iter(suites.state_crdt(Counter, updates=Counter.add).associative)))
    assert "no violation in 5 states, nor in 10 random runs" in verdict.reason


def test_a_replica_counts_as_rebuilt_even_if_few_updates_apply():
    class Rare(Counter):
        def add(self, choose):
            if choose(range(10)) == 0:
                super().add()
                return self.name
            return None

        def apply(self, name):
            self.counts[name] = self.counts.get(name, 0) + 1

    scenario = next(iter(suites.op_crdt(Rare, updates=Rare.add))).scenario
    assert Sampler.of(data_type_of(scenario.worlds[""]), 1, [], may_grow=False).is_rebuilt
