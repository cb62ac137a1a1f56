"""Servers draw terms from a counter. The next version of a server renames its fields."""

from happysim import Faults, Node, World, action, durable, remote
from happysim.invariants import single_leader_per_term
from tests.invariants.witnesses.leaders import Contender, no_term_has_two_leaders


class Counter(Node):
    last: int = 0

    @remote
    def advance(self, host, expected):
        if expected != self.last:
            return False
        self.last += 1
        return True


class ServerV1(Contender):
    term: int = durable(0)
    leads: bool = False

    @action(when=lambda self: self.term == 0)
    async def campaign(self, host):
        self.term = 1
        self.leads = await host.call("counter", Counter.advance(0))
        self.ghost_note(self.leads, self.term)


class ServerV2(Contender):
    epoch: int = durable(0)
    is_primary: bool = False

    @classmethod
    def migrate(cls, fields):
        return {"epoch": fields.get("term", 0)}

    @action(when=lambda self: self.epoch < 2)
    async def campaign(self, host):
        self.is_primary = False
        self.epoch += 1
        self.ghost_note(self.is_primary, self.epoch)
        if await host.call("counter", Counter.advance(self.epoch - 1)):
            self.is_primary = True
        self.ghost_note(self.is_primary, self.epoch)


def scenario():
    faults = Faults(crashes=1, crashable=("b",), upgrades=(("b", ServerV2),))
    return World.of(Counter("counter"), ServerV1("a"), ServerV1("b"), faults=faults)


def term_of(node):
    return node.epoch if hasattr(node, "epoch") else node.term


def leads(node):
    return node.is_primary if hasattr(node, "is_primary") else node.leads


witness = no_term_has_two_leaders
FORMS = {
    "both versions": lambda: single_leader_per_term(
        scenario, term=term_of, leads=leads, of=Contender
    ),
    "old fields": lambda: single_leader_per_term(scenario, term="term", leads="leads"),
    "old class": lambda: single_leader_per_term(scenario, term=term_of, leads=leads, of=ServerV1),
}
