"""composable-paxos, restarted from the three values that its documentation says to persist."""

from composable_paxos import Nack, PaxosInstance, Promise, Resolution
from python2 import ProposalID

from happysim import suites
from happysim.sans_io import ALL, Timeout, connect


class Instance(PaxosInstance):
    highest_accepted_id = ProposalID(0, "")

    def __init__(self, name, servers, saved):
        super().__init__(name, len(servers) // 2 + 1, *saved or ())

    def prepare(self):
        message = super().prepare()
        message.proposal_id = self.proposal_id = ProposalID(*self.proposal_id)
        return message


def route(message):
    if not isinstance(message, Resolution):
        return message.proposer_uid if isinstance(message, Promise | Nack) else ALL, message


Server = connect(
    Instance,
    receive="receive",
    returns=True,
    route=route,
    timeouts=Timeout("prepare", when=lambda it: not it.final_value),
    durable=lambda it: (it.promised_id, it.accepted_id, it.accepted_value),
)
suite = suites.consensus(Server, submit="propose_value", decided="impl.final_value")
