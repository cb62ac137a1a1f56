"""arleenchr/raft at f648880, which uses XML-RPC and an event loop in each of its threads."""

import time
from xmlrpc.server import SimpleXMLRPCServer

from lib.app import KVStore
from lib.raft import RaftNode
from lib.struct.address import Address

from happysim import Faults, program, suites

PORT = 8000
FOUNDER = "n1"
RUN_SECONDS = 20


def joined(host):
    """Return the node of `host`, once it has founded the cluster or the founder has added it."""
    contact = None if host == FOUNDER else Address(FOUNDER, PORT)
    while True:
        try:
            return RaftNode(KVStore(), Address(host, PORT), contact)
        except OSError:
            time.sleep(1)


class Member:
    def run(self, host, delay_seconds):
        time.sleep(delay_seconds)
        listener = SimpleXMLRPCServer((host, PORT))
        self.raft = joined(host)
        listener.register_instance(self.raft)
        listener.serve_forever()


def server(name, peers):
    return program(name, Member(), name, int(name.removeprefix("n")) - 1)


suite = suites.leader_election(
    server,
    nodes=3,
    timeout=4,
    faults=Faults(partitions=1),
    leads=lambda member: member.app.raft.type.name == "LEADER",
    term="app.raft.current_term",
)


def timed_invariant():
    return next(member for member in suite if member.name == "single_leader_per_term[3_nodes]")
