"""A crash inside a first `on_start` is a further initial state."""

from __future__ import annotations

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    always,
    bfs,
    check,
    durable,
    guided,
    on,
    remote,
    replay,
    simulated,
    state_sets,
    uniform,
)
from happysim.networks import ordered, tcp
from happysim.search.verdict_run import run_of
from happysim.spec.injected_faults import InjectedFaults
from happysim.trace.explanation.explain import explain
from happysim.trace.render.explanation_text import explanation_lines
from happysim.worlds import start_crashes

CRASHED = "start a crashing at sync 1"


class Store(Node):
    is_formatted: bool = durable(False)
    has_root: bool = durable(False)

    def on_start(self, host):
        if not self.is_formatted:
            self.is_formatted = True
            host.sync()
            self.has_root = True
            host.sync()


def stores(names="a", crashes=1, timing=None, symmetric=False, **options):
    faults = Faults(crashes=crashes, **options)
    groups = [list(names)] if symmetric else ()
    return World.of(*map(Store, names), faults=faults, timing=timing, symmetric=groups)


@always(stores)
def has_a_root(world):
    return all(node.has_root for node in world.nodes() if node.is_up)


def test_crashed_starts_get_one_random_run_in_eight():
    worlds = has_a_root.over(stores, names="abc").scenario.worlds
    indexes = start_crashes.weighted_starts(worlds.values())
    assert set(indexes) == set(range(len(worlds)))
    assert 8 * indexes.count(0) == 7 * len(indexes)


@pytest.mark.parametrize("by", [None, bfs(), guided(), uniform(), state_sets()], ids=str)
def test_a_half_formatted_disk_is_found(by):
    verdict = check(has_a_root, by=by)
    assert (verdict.start, *map(str, verdict.schedule)) == (CRASHED, "restart a")
    assert check(has_a_root, by=replay(verdict.schedule, verdict.start)).broken
    assert not check(has_a_root.over(stores, start_crashes=False), by=by).broken


@pytest.mark.parametrize(
    "arguments", [{"timing": Timing(latency=(0, 1))}, {"names": "ab", "symmetric": True}]
)
def test_so_it_is_under_a_timing_or_symmetry(arguments):
    assert "crashing at sync 1" in check(has_a_root.over(stores, **arguments)).start


def test_each_set_of_crashes_within_the_budgets_is_a_state():
    def names(**arguments):
        return list(has_a_root.over(stores, names="ab", **arguments).scenario.worlds)

    single = ["", CRASHED, "start b crashing at sync 1"]
    assert names() == names(crashes=2, down_max=1) == single
    assert names(crashes=2) == [*single, f"{CRASHED}; {single[2]}"]
    assert names(crashable=["a"]) == single[:2]


def test_too_many_prevent_a_proof(monkeypatch):
    monkeypatch.setattr(start_crashes, "STARTS_MAX", 1)
    verdict = check(always(stores, names="ab")(lambda world: True), by=bfs())
    assert "inside their first on_start" in verdict.reason


def test_a_simulation_keeps_its_one_initial_state():
    prop = always(stores)(lambda world: world["a"].has_root)
    assert not check(prop, by=simulated(until=1, runs=4)).broken


def test_the_crash_is_among_the_faults_of_the_run():
    verdict = check(has_a_root)
    run = run_of(verdict)
    assert f"  {CRASHED} (0)" in explanation_lines(explain(verdict, run), run)
    assert InjectedFaults.of(verdict).counts == (("crashes", 1),)


class Greeter(Node):
    def on_start(self, host):
        host.send("a", Greeted.hello(self.name))
        host.send("a", Greeted.goodbye(self.name))
        host.set_timer("again", seconds=1)

    @on.timer("again")
    def again(self, host):
        host.send("a", Greeted.goodbye(self.name))


class Greeted(Store):
    greeters: frozenset[str] = durable(frozenset())
    strangers: frozenset[str] = durable(frozenset())

    @remote
    def hello(self, host, name):
        self.greeters |= {name}

    @remote
    def goodbye(self, host, name):
        if name not in self.greeters:
            self.strangers |= {name}


@pytest.mark.parametrize("network", [ordered(), tcp()], ids=["ordered", "tcp"])
def test_it_may_lose_what_some_other_starts_have_sent(network):
    def greetings():
        faults = Faults(crashes=1, crashable=["a"])
        return World.of(Greeted("a"), Greeter("g"), Greeter("h"), network=network, faults=faults)

    @always(greetings)
    def is_not_half_done(world):
        store = world["a"]
        return store.has_root or (store.strangers, store.greeters) != ({"g"}, {"h"})

    verdict = check(is_not_half_done, by=bfs())
    assert verdict.start == f"start g; {CRASHED}"
    assert check(is_not_half_done, by=replay(verdict.schedule, verdict.start)).broken
