"""A pass within the user's bound says which handlers run only beyond it."""

from __future__ import annotations

import pytest

from happysim import Node, World, action, always, bfs, check, dfs, on
from happysim.model.note import EXCLUDED_HANDLERS
from happysim.proofs import state_sets
from happysim.spec.verdict import without_doubts
from tests.models.ticking import TICKS, Campaign, Ticker, at_most, tickers


@pytest.fixture(autouse=True)
def without_the_sample_for_violations(monkeypatch):
    monkeypatch.setattr("happysim.search.stages.beyond_bound._needs_sample", lambda *_: False)


def has_no_negative_term(world):
    return world["a"].term >= 0


def checked(kind=Ticker, **options):
    verdict = check(always(tickers, kind=kind)(has_no_negative_term), **options)
    assert without_doubts(verdict).holds
    return verdict


def doubts_of(verdict):
    return [note.brief for note in verdict.notes if note.is_doubt]


@pytest.mark.slow
@pytest.mark.parametrize("by", [None, bfs(), dfs(), state_sets()], ids=str)
def test_a_bound_without_any_message_is_a_doubt(by):
    assert doubts_of(checked(by=by, within=at_most(ticks=2))) == ["no message is handled"]
    assert not doubts_of(checked(by=by, within=at_most(term=1)))


def test_a_message_whose_delivery_leaves_the_bound_is_not_handled_inside():
    verdict = checked(within=lambda world: world["a"].term <= 1 and world["b"].term == 0)
    assert doubts_of(verdict) == ["no message is handled"]


def test_a_depth_is_a_bound_too():
    assert not doubts_of(checked(max_depth=1))
    assert doubts_of(checked(max_depth=TICKS + 1)) == ["no message is handled"]
    verdict = checked(max_depth=TICKS + 2)
    assert not doubts_of(verdict)
    assert f"Ticker.win never ran within depth {TICKS + 2}, only beyond it" in verdict.notes


def test_a_depth_that_leaves_an_invariant_nothing_to_check_is_a_doubt():
    @always(tickers)
    def leaders_have_terms(world):
        return all(node.term > 0 for node in world.nodes() if node.leads)

    verdict = check(leaders_have_terms, max_depth=TICKS + 2)
    assert doubts_of(verdict) == ["`node.leads` was never true"]


def test_an_invariant_that_takes_steps_of_its_own_is_not_limited_by_the_bound():
    @always(tickers)
    def can_tick(world):
        return world.step("fire a tick")["a"].ticks > 0

    assert not doubts_of(check(can_tick, max_depth=2))


def test_nothing_is_expected_beyond_an_assumption():
    assert not doubts_of(checked(assuming=at_most(ticks=2), within=at_most(ticks=1)))


class Counter(Node):
    term: int = 0

    @action
    def count(self, host):
        self.term += 1

    @action(when=lambda self: self.term > 3)
    def wrap(self, host):
        self.term = 0


@pytest.mark.parametrize("by", [bfs(), state_sets()], ids=str)
def test_another_excluded_handler_is_only_a_note(by):
    prop = always(lambda: World.of(Counter("a")))(has_no_negative_term)
    verdict = check(prop, by=by, within=at_most(term=2))
    assert not doubts_of(verdict)
    (note,) = (note for note in verdict.notes if note.detail == EXCLUDED_HANDLERS)
    assert note.startswith("Counter.wrap never ran")


class Hanging(Ticker):
    @on(Campaign)
    def support(self, host, sender, campaign):
        while True:
            pass


@pytest.mark.slow
def test_a_hang_beyond_the_bound_prevents_a_proof(monkeypatch):
    monkeypatch.setattr("happysim.search.stages.follow_up_limits._CALL_SECONDS", 1.0)
    prop = always(tickers, kind=Hanging)(has_no_negative_term)
    verdict = check(prop, within=at_most(ticks=2))
    assert "the bound excludes ended early" in verdict.reason
