"""Two shards count their terms separately, at one coordinator."""

from happysim import Node, World, remote
from happysim.invariants import single_leader_per_term
from tests.invariants.witnesses.leaders import Contender, no_term_has_two_leaders


class Coordinator(Node):
    terms: dict[str, int] = {"east": 0, "west": 0}

    @remote
    def take_over(self, host, shard, known_term):
        if known_term != self.terms[shard]:
            return False, self.terms[shard]
        self.terms[shard] += 1
        return True, self.terms[shard]


class Server(Contender):
    shard: str = ""
    term: int = 0
    leads: bool = False

    async def on_start(self, host):
        for _ in range(2):
            request = Coordinator.take_over(self.shard, self.term)
            has_won, term = await host.call("coordinator", request)
            self.term = term
            self.leads = has_won
            self.ghost_note(self.leads, (self.shard, self.term))
            if has_won:
                return


class East(Server):
    shard: str = "east"


class West(Server):
    shard: str = "west"


def scenario():
    return World.of(Coordinator("coordinator"), West("w"), East("e1"), East("e2"))


witness = no_term_has_two_leaders
FORMS = {
    "pair": lambda: single_leader_per_term(
        scenario, term=lambda node: (node.shard, node.term), leads="leads", of=Server
    ),
    "each class": lambda: [
        single_leader_per_term(scenario, term="term", leads="leads", of=kind)
        for kind in (West, East)
    ],
}
