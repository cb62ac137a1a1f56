"""A counterexample of `converges` goes on until the difference is final."""

from dataclasses import replace
from pathlib import Path

import pytest

from happysim import Faults, World, bfs, check, show, shrink, uniform
from happysim.invariants import converges
from happysim.networks import causal, duplicating, ordered, tcp, unordered
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from tests.invariants.test_gossip import Replica, Ring, cause_of
from tests.invariants.test_updates import Eager, agree, ties


def kinds(steps):
    return [step.kind.value for step in steps]


@pytest.mark.parametrize("network", [unordered, ordered, duplicating, tcp, causal])
def test_it_shows_the_deliveries_after_a_mark(network):
    verdict = check(agree(kind=Eager, breaks_ties=False, network=network()), by=bfs())
    assert kinds(verdict.schedule) == ["act", "act", "deliver", "deliver"]
    assert "(in 2 steps, shortest, and 2 more without updates)" in str(verdict)
    before, after = show(verdict, width=120).split("stop here, and messages arrive promptly:")
    assert (before.count("act write"), after.count("State(")) == (2, 2)


def test_a_random_run_shrinks_to_its_cause_and_one_round_of_gossip():
    verdict = shrink(check(ties, by=uniform(runs=1000)))
    assert kinds(verdict.schedule) == ["act", "act", "fire", "deliver", "fire", "deliver"]
    assert verdict.continuation == 4


def test_unnamed_writes_come_before_the_mark():
    verdict = check(agree(None, breaks_ties=False, writes=1), by=bfs())
    assert kinds(cause_of(verdict)) == ["act", "act"]
    assert verdict.shortest


@pytest.mark.parametrize("length", [2, 6])
def test_a_trace_replays_to_its_end_with_or_without_the_continuation(length):
    verdict = check(ties, by=bfs())
    saved = replace(verdict, schedule=verdict.schedule[:length], continuation=length - 2)
    again = replay(loads(dumps(trace_of(saved))), Path(__file__).parents[3])
    assert again.broken
    assert again.as_recorded
    assert (len(again.run.schedule), again.run.continuation) == (length, length - 2)


def test_the_survivors_of_a_ring_differ():
    faults = Faults(crashes=1, restarts=0, crashable=["b"])
    verdict = check(agree(kind=Ring, names="abc", faults=faults), by=bfs(), max_depth=4)
    assert sorted(map(str, cause_of(verdict))) == ["act a write", "crash b"]
    assert verdict.reason.endswith("b stays down")


class Spoiling(Replica):
    def merge(self, host, sender, state):
        if state.entry[0] and self.name == "b":
            self.entry = 9, "b"


def test_it_may_leave_the_bound_but_not_the_assumption():
    def pair():
        return World.of(Spoiling("a"), Spoiling("b", writes=0))

    def is_small(world):
        return world["b"].entry[0] < 9

    prop = converges(pair, value="entry", updates="write")
    assert "b with (9, 'b')" in shrink(check(prop, by=bfs(), within=is_small, max_depth=3)).reason
    assert "`assuming` rules out" in check(prop, by=bfs(), assuming=is_small, max_depth=3).reason
