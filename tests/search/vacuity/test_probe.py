"""The runs that collect facts, and what a bound lacks beside them."""

from __future__ import annotations

import pytest

from happysim import Node, World, action, on
from happysim.invariants import (
    agreement,
    fencing_monotonic,
    logs_agree,
    mutual_exclusion,
    single_leader_per_term,
)
from happysim.search.stages.bounds import with_history_variables
from happysim.search.vacuity.facts import lacks_of
from happysim.search.vacuity.probe import Probe
from tests.models.ticking import Support, Ticker, at_most, tickers


def lacks_within(prop, bound):
    scenario = with_history_variables(prop.scenario, [prop])
    probe = Probe(scenario, [prop], None)
    outside = probe.run()
    inside = Probe(scenario, probe.contested, bound).run()
    return [lack.text for lack in lacks_of(prop, inside, outside)]


def test_a_bound_lacks_the_handlers_and_the_second_leader_that_runs_reach_without_it():
    prop = single_leader_per_term(tickers, term="term", leads="leads")
    no_second = "no second leader was ever elected"
    idle = ["Ticker.support never ran", "Ticker.win never ran"]
    assert lacks_within(prop, at_most(ticks=2)) == [no_second, *idle]
    assert lacks_within(prop, at_most(term=1)) == [no_second]
    assert lacks_within(prop, at_most(term=3)) == []


class Claimant(Node):
    value: str | None = None

    @action(when=lambda self: self.value is None)
    def claim(self, host):
        self.value = self.name


def claimants(names):
    return World.of(*map(Claimant, names))


@pytest.mark.parametrize(
    ("invariant", "accessors"),
    [
        (agreement, {"decided": "value"}),
        (logs_agree, {"committed": lambda node: list(node.value or "")}),
        (mutual_exclusion, {"holds": lambda node: bool(node.value)}),
        (fencing_monotonic, {"token": "value", "of": Claimant}),
    ],
)
def test_a_second_winner_is_only_missed_if_a_run_has_one(invariant, accessors):
    def is_unclaimed(world):
        return not any(node.value for node in world.nodes())

    alone = lacks_within(invariant(claimants, names="a", **accessors), is_unclaimed)
    assert alone == ["Claimant.claim never ran"]
    assert lacks_within(invariant(claimants, names="ab", **accessors), is_unclaimed)[1:] == alone


class Raising(Ticker):
    @on(Support)
    def win(self, host, sender, support):
        raise ValueError


def test_the_runs_avoid_a_step_that_raises_and_leave_the_cache_of_the_search_alone():
    scenario = mutual_exclusion(tickers, holds="leads", kind=Raising).scenario
    misses = scenario.tables.misses
    facts = Probe(scenario, [], None).run()
    assert {handler.title for handler in facts.handlers} == {"Ticker.tick", "Ticker.support"}
    assert scenario.tables.misses == misses
