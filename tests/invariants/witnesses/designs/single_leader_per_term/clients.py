"""Clients take the lead from a coordinator, and keep it in a record. Any node may crash."""

from dataclasses import dataclass

from happysim import Faults, Node, World, action, durable, on, remote
from happysim.invariants import single_leader_per_term
from tests.invariants.witnesses.leaders import Contender, no_term_has_two_leaders


@dataclass
class Status:
    epoch: int = 0
    is_master: bool = False


class Coordinator(Node):
    epoch: int = durable(0)
    is_taken: bool = False

    @remote
    def claim(self, host):
        if self.is_taken:
            return None
        self.is_taken = True
        self.epoch += 1
        host.set_timer("lease")
        return self.epoch

    @on.timer("lease")
    def expire(self, host):
        self.is_taken = False


class Worker(Contender, client=True):
    status: Status = Status()
    requests_left: int = durable(1)

    @action(when=lambda self: self.requests_left > 0)
    async def ask(self, host):
        self.requests_left -= 1
        epoch = await host.call("coordinator", Coordinator.claim())
        if epoch is not None:
            self.status.epoch = epoch
            self.status.is_master = True
        self.ghost_note(self.status.is_master, self.status.epoch)


def scenario():
    return World.of(Coordinator("coordinator"), Worker("a"), Worker("b"), faults=Faults(crashes=1))


witness = no_term_has_two_leaders
FORMS = {
    "paths": lambda: single_leader_per_term(
        scenario, term="status.epoch", leads="status.is_master"
    ),
}
