"""The `practical.Node` of essential-paxos, restarted by its `recover`."""

from paxos.practical import Messenger, Node
from python2 import ProposalID

from happysim import suites
from happysim.sans_io import ALL, Timeout, connect


class Instance(Node, Messenger):
    last_accepted_id = ProposalID(0, "")

    def __init__(self, name, servers, saved, send):
        super().__init__(self, name, len(servers) // 2 + 1)
        self.send = send
        self.recover(*saved or (None, None, None))

    def send_prepare(self, proposal):
        self.send(ALL, ("recv_prepare", ProposalID(*proposal)))

    def send_promise(self, to, *promise):
        self.send(to, ("recv_promise", *promise))

    def send_prepare_nack(self, to, *ids):
        self.send(to, ("recv_prepare_nack", *ids))

    def send_accept(self, proposal, value):
        self.send(ALL, ("recv_accept_request", ProposalID(*proposal), value))

    def send_accepted(self, *accepted):
        self.send(ALL, ("recv_accepted", *accepted))


Server = connect(
    Instance,
    receive=lambda it, sender, message: getattr(it, message[0])(sender, *message[1:]),
    after="persisted",
    timeouts=Timeout("prepare", when=lambda it: not it.complete),
    durable=lambda it: (it.promised_id, it.accepted_id, it.accepted_value),
)
suite = suites.consensus(Server, submit="set_proposal", decided="impl.final_value")
