"""Two candidates call three voters, one of which may crash. A leader may resign."""

from happysim import Faults, Node, World, action, durable, remote
from happysim.invariants import single_leader_per_term
from tests.invariants.witnesses.leaders import Contender, no_term_has_two_leaders


class Voter(Node):
    voted_for: str | None = durable(None)

    @remote
    def vote(self, host):
        if self.voted_for is None:
            self.voted_for = host.sender
            host.sync()
        return self.voted_for == host.sender


class Candidate(Contender):
    voters: tuple[str, ...] = ()
    term: int = 0
    leads: bool = False

    async def on_start(self, host):
        self.term += 1
        votes = await host.call_all(self.voters, Voter.vote())
        self.leads = sum(votes.values()) >= 2
        self.ghost_note(self.leads, self.term)

    @action(when=lambda self: self.leads)
    def resign(self, host):
        self.leads = False


def scenario():
    return World.of(
        *map(Voter, "xyz"),
        Candidate("a", voters=("x", "y")),
        Candidate("b", voters=("y", "z")),
        faults=Faults(crashes=1, crashable=("y",), unsynced_loss=True),
    )


witness = no_term_has_two_leaders
FORMS = {
    "fields": lambda: single_leader_per_term(scenario, term="term", leads="leads"),
    "of": lambda: single_leader_per_term(
        scenario, term=lambda node: node.term, leads=lambda node: node.leads, of=Candidate
    ),
}
