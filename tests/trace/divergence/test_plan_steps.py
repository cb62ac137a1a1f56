"""A model that keeps its messages in a field is followed like one that sends them."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from happysim import Broken, Node, World, action, always, check, replay
from happysim.trace.divergence import plan_search
from happysim.trace.divergence.plan_search import PlanSearch
from happysim.trace.file.record import trace_of


@dataclass(frozen=True)
class Ask:
    to: str
    term: int


@dataclass(frozen=True)
class Vote:
    by: str
    term: int


@dataclass(frozen=True)
class Ballot:
    voter: str
    term: int


@dataclass(frozen=True)
class Sync:
    by: str
    term: int


def in_flight(*kinds):
    return lambda self: {each for each in self.network if isinstance(each, kinds)}


class Election(Node):
    term: int = 0
    votes: tuple = ()
    network: frozenset = frozenset()

    @action
    def time_out(self, host):
        self.term = self.next_term()
        self.network |= {Ask("a", self.term), Ask("b", self.term)}

    @action(over=in_flight(Ask))
    def ask(self, host, ask):
        self.network = self.network - {ask} | {self.answer(ask)}

    @action(over=in_flight(Sync))
    def sync(self, host, sync):
        self.network = self.network - {sync} | {Vote(sync.by, sync.term)}

    @action(over=in_flight(Vote, Ballot))
    def count(self, host, vote):
        self.network -= {vote}
        voter, term = vars(vote).values()
        self.votes += ((voter, term == self.term),)

    def next_term(self):
        return self.term + 1

    def answer(self, ask):
        return Vote(ask.to, ask.term)


class SkipsTerms(Election):
    """Its first term has the number that the second one had."""

    def next_term(self):
        return self.term + 2


class RenamesItsVotes(SkipsTerms):
    def answer(self, ask):
        return Ballot(ask.to, ask.term)


class SyncsFirst(SkipsTerms):
    def answer(self, ask):
        return Sync(ask.to, ask.term)


SCHEDULE = [
    *["act all time_out"] * 2,
    "act all ask(Ask(to='b', term=2))",
    "act all ask(Ask(to='a', term=1))",
    "act all count(Vote(by='b', term=2))",
    "act all count(Vote(by='a', term=1))",
]


def no_stale_vote(model):
    def election():
        return World.of(model("all"))

    @always(election)
    def holds(world):
        return world["all"].votes != (("b", True), ("a", False))

    return holds


def _election():
    return World.of(Election("all"))


@always(_election)
def _no_stale_vote(world):
    return world["all"].votes != (("b", True), ("a", False))


@pytest.mark.parametrize("model", [SkipsTerms, RenamesItsVotes, SyncsFirst])
def test_an_action_takes_the_message_that_its_cause_now_sends(
    monkeypatch: pytest.MonkeyPatch, model: type
) -> None:
    verdict = check(_no_stale_vote, by=replay(SCHEDULE))
    assert isinstance(verdict, Broken)
    monkeypatch.setattr(plan_search, "_TAIL_STEPS", 0)
    prop = no_stale_vote(model)
    (world,) = prop.scenario.given_worlds.values()
    assert PlanSearch(trace_of(verdict), prop, world, any_failure=True, speed=1.0).follow()
