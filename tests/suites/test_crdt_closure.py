"""The closure of a CRDT proves exactly what the breadth-first search proves, or suspects more."""

from __future__ import annotations

import random

import pytest

from happysim import bfs, check, explore, suites
from happysim.errors import ScenarioError
from happysim.suites.crdts.closure import Closure
from happysim.suites.crdts.laws import law_of
from happysim.suites.crdts.replicas import data_type_of
from happysim.suites.crdts.sampler import in_sandbox
from happysim.suites.crdts.strategy import CrdtSearch
from properties.support.sizes import sized
from tests.support import own_crdts as own


def table_crdt(seed):
    """Return a class whose state is a set of four bits, and whose merge is union but for a slip."""
    draw = random.Random(seed)
    slips = {(draw.randrange(16), draw.randrange(16)): draw.randrange(16) for _ in range(6)}
    bits = {name: draw.sample([1, 2, 4, 8], 2) for name in "abc"}

    class Table:
        def __init__(self, name):
            self.name, self.value = name, 0

        def update(self):
            first, second = bits[self.name]
            bit = second if self.value & first else first
            self.apply(bit)
            return bit

        def apply(self, bit):
            self.value = slips.get((self.value, bit), self.value | bit)

        def merge(self, other):
            self.apply(other.value)

    return Table


def compare(suite):
    """Return the laws that the closure suspects, and those that the other search finds violated."""
    members = list(suite)
    scenario = members[0].scenario
    closure = Closure(data_type_of(scenario.worlds[""]), map(law_of, members), set())
    while closure.laws and not closure.is_complete:
        in_sandbox(closure.step)
    report = explore(scenario, *members, by=bfs(), beyond_bound=False)
    return closure.suspected, {law_of(each) for each in members if report[each].broken}


KINDS = {
    "states of two": lambda kind: suites.state_crdt(kind, updates=kind.update, replicas=2),
    "states of three": lambda kind: suites.state_crdt(kind, updates=kind.update, operations=2),
    **{
        delivery: lambda kind, delivery=delivery: suites.op_crdt(
            kind, updates=kind.update, delivery=delivery
        )
        for delivery in ("causal", "fifo", "any", "at_least_once")
    },
}


@pytest.mark.parametrize("kind", sized(["states of two"], KINDS))
def test_the_closure_suspects_every_violated_law_and_few_others(kind):
    violated = exact = tried = 0
    for seed in range(sized(5, 20)):
        try:
            suspected, broken = compare(KINDS[kind](table_crdt(seed)))
        except ScenarioError:  # No update changes this class.
            continue
        assert suspected >= broken, seed
        tried += 1
        violated += bool(broken)
        exact += suspected == broken
    assert 0 < violated < tried
    assert exact >= 0.8 * tried


class Coin(own.GCounter):
    """A merge that loses a count for one outcome of a random draw."""

    def merge(self, other):
        if random.randrange(3):
            super().merge(other)


@pytest.mark.parametrize(
    ("kind", "updates", "is_correct"),
    [
        (own.Register, [lambda it: it.set(it.name)], True),
        (own.TiedRegister, [lambda it: it.set(it.name)], False),
        (Coin, [Coin.increment], False),
    ],
)
def test_clocks_and_draws_are_those_of_the_nodes(kind, updates, is_correct):
    suite = suites.state_crdt(kind, updates=updates, replicas=2, operations=2)
    suspected, broken = compare(suite.strong_eventual_consistency)
    assert suspected == broken
    assert bool(broken) != is_correct


class Ticking(own.GCounter):
    """Its Lamport clock advances at each merge, so each path of a state gives another one."""

    clock = 0

    def merge(self, other):
        super().merge(other)
        self.clock = max(self.clock, other.clock) + 1


@pytest.mark.slow
def test_a_clock_that_ticks_at_each_merge_is_proved():
    suite = suites.state_crdt(Ticking, updates=Ticking.increment, operations=2)
    assert check(suite.without("associative"), by=CrdtSearch(runs=1)).holds
