"""Trials choose free messages and dead fields, and a choice that is wrong changes no verdict."""

from __future__ import annotations

import pytest

from happysim import Node, World, always, check, message, on
from happysim.proofs import state_sets
from happysim.search.state_sets import local_graph, modes, trials
from tests.support.kernels import needs_native, one_kernel

pytestmark = [one_kernel, needs_native]


@message
class Ask:
    term: int


@message
class Vote:
    term: int
    is_granted: bool


class Member(Node):
    term: int = 0
    role: str = "follower"
    votes: frozenset[str] = frozenset()

    def on_start(self, host):
        host.set_timer("election")

    @on.timer("election")
    def campaign(self, host):
        self.term += 1
        self.role = "candidate"
        self.votes = frozenset({host.name})
        host.broadcast(Ask(self.term))
        host.set_timer("election")

    @on(Ask)
    def vote(self, host, sender, ask):
        is_granted = ask.term > self.term
        self.follow(ask.term)
        host.reply(Vote(self.term, is_granted))

    @on(Vote)
    def count(self, host, sender, vote):
        self.follow(vote.term)
        if vote.term == self.term and vote.is_granted and self.role == "candidate":
            self.votes |= {sender}
            self.role = "leader"

    def follow(self, term):
        if term > self.term:
            self.term = term
            self.role = "follower"


class CountsOldVotesLater(Member):
    """Reads `votes` in a role in which the first terms never read it."""

    def follow(self, term):
        is_confused = self.term == 3 and self.role == "follower" and len(self.votes) == 2
        super().follow(term)
        if is_confused and term == 4:
            self.role = "leader"


def one_leader(world):
    terms = [member.term for member in world.nodes() if member.role == "leader"]
    return len(terms) == len(set(terms))


def last_term_has_a_campaign(world):
    """It is false if a refusal of term 4 arrives that nobody has sent."""
    roles = {member.role for member in world.nodes() if member.term == 4}
    return roles != {"follower"}


def checked(invariant, kind=Member):
    prop = always(lambda: World.of(*map(kind, "abc")))(invariant)
    return check(
        prop,
        by=state_sets(),
        within=lambda world: all(member.term <= 4 for member in world.nodes()),
        beyond_bound=False,
    )


@pytest.fixture
def used(monkeypatch):
    """The modes with free messages, in order. They and their trials get nearly all the work."""
    found = []
    use = modes.Modes.use

    def recording_use(self, free):
        found.append(free)
        use(self, free)

    monkeypatch.setattr(modes.Modes, "use", recording_use)
    monkeypatch.setattr(modes, "_WORK_BEFORE_TRIALS", 1)
    monkeypatch.setattr(trials, "_BOXES_FOR_ANY_KIND", 100)
    monkeypatch.setattr(trials.Trials, "share", 100)
    return found


REFUSAL = (Vote, (bool, False))
GRANT = (Vote, (bool, True))


def test_refusals_become_free_but_not_the_votes_that_the_invariant_needs(used):
    assert checked(one_leader).holds
    assert REFUSAL in used[-1].kinds
    assert GRANT not in used[-1].kinds
    assert set(used[-1].resets) == {0, 1, 2}


def test_a_kind_is_given_up_if_it_raises_a_false_alarm_within_the_wider_bound(used):
    assert checked(last_term_has_a_campaign).holds
    assert any(REFUSAL in mode.kinds for mode in used)
    assert REFUSAL not in used[-1].kinds


def test_a_field_that_only_the_wider_bound_reads_is_not_lost(used):
    assert checked(one_leader, CountsOldVotesLater).broken
    assert used[0].resets


def test_most_deliveries_need_no_handler_call(used, monkeypatch):
    monkeypatch.setattr(local_graph, "_STATES_FOR_MEMO", 0)
    assert checked(one_leader).holds
    graph = used[0].graph
    assert 2 * graph.tables.misses < len(graph._transitions)
