"""The Raft of OxideDB, on its storage engine in memory.

It makes blocking calls from threads. Each such function runs twice here: until it has sent its
request, and again when the response is there. A restart ends all calls.
"""

import threading
from types import SimpleNamespace
from unittest.mock import patch

from oxidedb.raft import EngineRaftStorage, MemoryRaftNode, NodeState, node
from oxidedb.storage import MemoryEngine

from happysim import Faults, suites
from happysim.sans_io import Timeout, connect


class NoThreads:
    Lock, RLock, Condition = threading.Lock, threading.RLock, threading.Condition

    def Thread(**options):
        return SimpleNamespace(start=tuple)


class Raft(MemoryRaftNode):
    def __init__(self, name, peers, saved, send):
        engine, boots = saved or (MemoryEngine(), 0)
        self.disk, self.send, self.lines, self.response = (engine, boots + 1), send, [], None
        machine = SimpleNamespace(apply=self.lines.append)
        client = SimpleNamespace(request_vote=self.call, append_entries=self.call)
        storage = EngineRaftStorage(engine=engine)
        with patch.object(node, "threading", NoThreads):
            super().__init__(
                name, peers, machine, storage=storage, network_client=client, snapshot_interval=0
            )
        self._rpc_pool = self

    def submit(self, function, *arguments):
        self.caller, self.response = (self.disk[1], function.__name__, arguments), None
        function(*arguments)
        del self.caller

    def call(self, peer, request):
        if self.response is None:
            self.send(peer, (request, self.caller))
        return self.response

    def receive(self, sender, message):
        body, (boots, name, arguments) = message
        if isinstance(body, node.RequestVoteRequest):
            self.send(sender, (self.request_vote(body), message[1]))
        elif isinstance(body, node.AppendEntriesRequest):
            self.send(sender, (self.append_entries(body), message[1]))
        elif boots == self.disk[1]:
            self.response = body
            getattr(self, name)(*arguments)
            self.response = None

    def write(self, line):
        with patch.object(node, "threading", NoThreads):
            self.propose(line.encode(), timeout=0)


def leads(raft):
    return raft.state is NodeState.LEADER


timeouts = [
    Timeout("_start_election", when=lambda it: not leads(it)),
    Timeout("_send_heartbeats", when=leads, seconds=0.2),
]
suite = suites.replicated_log(
    connect(Raft, receive="receive", timeouts=timeouts, durable="disk", ids=int),
    submit="write",
    committed=lambda node: [line.decode() for line in node.impl.lines],
    term="impl.current_term",
    leads=lambda node: leads(node.impl),
    faults=Faults(crashes=2),  # gRPC does not duplicate
)
