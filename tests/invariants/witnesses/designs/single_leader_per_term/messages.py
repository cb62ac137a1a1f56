"""Raft's election in plain messages, for two terms. The third server only votes."""

from happysim import World, action, message, on
from happysim.invariants import single_leader_per_term
from tests.invariants.witnesses.leaders import Contender, no_term_has_two_leaders


@message
class RequestVote:
    term: int


@message
class Vote:
    term: int


class Server(Contender):
    last_term: int = 0
    term: int = 0
    voted_for: str | None = None
    role: str = "follower"

    @action(when=lambda self: self.term < self.last_term)
    def campaign(self, host):
        self.term += 1
        self.voted_for = self.name
        self.role = "candidate"
        self.ghost_note(self.role == "leader", self.term)
        host.broadcast(RequestVote(self.term))

    @on(RequestVote)
    def vote(self, host, sender, request):
        if request.term > self.term:
            self.term = request.term
            self.voted_for = None
            self.role = "follower"
        self.ghost_note(self.role == "leader", self.term)
        if request.term == self.term and self.voted_for is None:
            self.voted_for = sender
            host.send(sender, Vote(self.term))

    @on(Vote)
    def win(self, host, sender, vote):
        if vote.term == self.term and self.role == "candidate":
            self.role = "leader"  # With its own vote, it has two of three.
        self.ghost_note(self.role == "leader", self.term)

    @property
    def is_leader(self):
        return self.role == "leader"  # Not mutated, so that the ghost has the same meaning.


def scenario():
    return World.of(Server("a", last_term=2), Server("b", last_term=1), Server("c", last_term=0))


witness = no_term_has_two_leaders
FORMS = {
    "property": lambda: single_leader_per_term(scenario, term="term", leads="is_leader"),
    "functions": lambda: single_leader_per_term(
        scenario, term=lambda node: node.term, leads=lambda node: node.role == "leader"
    ),
}
