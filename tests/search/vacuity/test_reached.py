"""The runs that collect facts, and what a bound lacks beside them."""

from __future__ import annotations

import pytest

from happysim import Faults, Node, RaftNode, World, action, always, bfs, check, on, portfolio
from happysim.invariants import (
    agreement,
    fencing_monotonic,
    logs_agree,
    mutual_exclusion,
    single_leader_per_term,
)
from happysim.proofs import bounded_proof_of
from happysim.search.stages.bounds import with_history_variables
from happysim.search.vacuity.facts import as_facts, lacks_of
from happysim.search.vacuity.reached import Reached
from happysim.search.vacuity.sample import SAMPLE_WORK, sample
from happysim.testing import verify
from tests.models.ticking import Support, Ticker, at_most, tickers
from tests.support.kernels import one_kernel

WORK = SAMPLE_WORK // 2


def lacks_within(prop, bound):
    scenario = with_history_variables(prop.scenario, [prop])
    outside = sample(Reached([prop]), scenario, [prop], None, work=WORK)
    inside = sample(Reached(), scenario, outside.contested, bound, work=WORK)
    return [lack.text for lack in lacks_of(prop, as_facts(inside.facts), as_facts(outside.facts))]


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


def test_a_handler_that_raises_is_not_reached():
    scenario = mutual_exclusion(tickers, holds="leads", kind=Raising).scenario
    facts = sample(Reached(), scenario, [], None, work=WORK).facts
    assert {handler.title for handler in facts} == {"Ticker.tick", "Ticker.support"}


def test_each_handler_comes_with_a_run_that_ends_in_it():
    scenario = mutual_exclusion(tickers, holds="leads").scenario
    last_steps = {"Ticker.tick": "tick", "Ticker.support": "Campaign", "Ticker.win": "Support"}
    reached = sample(Reached(), scenario, [], None, work=WORK)
    assert {handler.title for handler in reached.facts} == last_steps.keys()
    for handler, path in reached.paths:
        assert tickers().after(*path.schedule) != tickers()
        assert path.schedule[-1].what.startswith(last_steps[handler.title])


def test_an_error_ends_the_sample_with_a_note():
    scenario = mutual_exclusion(tickers, holds="leads").scenario
    reached = sample(Reached(), scenario, [], lambda world: 1 / (1 - world["a"].term) > 0)
    assert "ZeroDivisionError" in reached.notes[0]


@pytest.mark.slow
def test_the_runs_beyond_a_bound_also_show_its_excluded_handlers(monkeypatch):
    monkeypatch.delattr("happysim.search.vacuity.sample.Episode")
    prop = always(tickers)(lambda world: world["a"].term >= 0)
    verdict = check(prop, by=bfs(), within=at_most(ticks=2), max_depth=20)
    assert any("Ticker.win" in note and "widen the bound" in note.answer for note in verdict.notes)


@pytest.mark.slow
@one_kernel
def test_one_term_is_not_offered_for_a_raft_whose_runs_have_a_second_leader():
    def raft():
        servers = [RaftNode(name) for name in ("n0", "n1", "n2")]
        return World.of(*servers, faults=Faults(crashes=1, partitions=1))

    proof = bounded_proof_of(
        verify(single_leader_per_term(raft), by=portfolio(workers=1), budget=8)
    )
    assert proof is None or "current_term <= 1 " not in proof.condition
