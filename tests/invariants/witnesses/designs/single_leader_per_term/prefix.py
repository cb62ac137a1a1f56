"""The search starts after the first leader has resigned, while its rival's request is in flight."""

from happysim import Node, World, action, message, on
from happysim.invariants import single_leader_per_term
from tests.invariants.witnesses.leaders import Contender, no_term_has_two_leaders


@message
class Ask:
    term: int


@message
class Answer:
    term: int
    is_granted: bool


class Arbiter(Node):
    term: int = 0

    @on(Ask)
    def decide(self, host, sender, ask):
        is_granted = ask.term > self.term
        self.term = max(self.term, ask.term)
        host.send(sender, Answer(ask.term, is_granted))


class Server(Contender):
    last_term: int = 0
    term: int = 0
    leads: bool = False

    @action(when=lambda self: self.term < self.last_term and not self.leads)
    def campaign(self, host):
        self.term += 1
        self.ghost_note(self.leads, self.term)
        host.send("arbiter", Ask(self.term))

    @on(Answer)
    def learn(self, host, sender, answer):
        if answer.is_granted and answer.term == self.term:
            self.leads = True
        self.ghost_note(self.leads, self.term)

    @action(when=lambda self: self.leads)
    def resign(self, host):
        self.leads = False


def scenario():
    servers = Server("a", last_term=1), Server("b", last_term=2)
    return World.of(Arbiter("arbiter"), *servers).follow(
        "act a campaign",
        "act b campaign",
        "deliver a -> arbiter",
        "deliver arbiter -> a",
        "act a resign",
    )


witness = no_term_has_two_leaders
FORMS = {"fields": lambda: single_leader_per_term(scenario, term="term", leads="leads")}
