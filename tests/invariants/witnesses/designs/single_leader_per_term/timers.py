"""The founder leads from the start. When a leader's time is up, it hands over to the next node."""

from happysim import Faults, World, durable, message, on
from happysim.invariants import single_leader_per_term
from tests.invariants.witnesses.leaders import Contender, no_term_has_two_leaders


@message
class TakeOver:
    term: int


class Server(Contender):
    successor: str = ""
    term: int = durable(0)
    leads: bool = False

    def on_start(self, host):
        if self.name == "a" and self.term == 0:
            self.lead(host, 1)

    def lead(self, host, term):
        self.term = term
        self.leads = True
        self.ghost_note(self.leads, self.term)
        host.set_timer("hand_over")

    @on.timer("hand_over")
    def hand_over(self, host):
        self.leads = False
        if self.term < 3:
            host.send(self.successor, TakeOver(self.term + 1))

    @on(TakeOver)
    def take_over(self, host, sender, offer):
        if offer.term > self.term:
            self.lead(host, offer.term)


def scenario():
    servers = Server("a", successor="b"), Server("b", successor="c"), Server("c", successor="a")
    return World.of(*servers, faults=Faults(crashes=1, duplicates=1))


witness = no_term_has_two_leaders
FORMS = {"fields": lambda: single_leader_per_term(scenario, term="term", leads="leads")}
