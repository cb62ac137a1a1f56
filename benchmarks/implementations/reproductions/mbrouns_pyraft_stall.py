"""MBrouns/PyRaft cab3a76, without happysim: two of three servers never elect a leader."""

import collections.abc

collections.Iterable = collections.abc.Iterable  # Python 3.10 has removed this name.

from raft.messaging import Message, NoOp  # noqa: E402
from raft.server import RaftServer  # noqa: E402

servers = [RaftServer(me, 3, None) for me in range(3)]


def time_out(me, peer):
    """Start an election on the server `me`, in which only `peer` takes part."""
    servers[me].handle_election_timeout()
    for sender, receiver in (me, peer), (peer, me):
        while not servers[sender].outbox.empty():
            message = servers[sender].outbox.get()
            if isinstance(message, Message) and message.recipient == receiver:
                servers[receiver].handle_message(message)
    return servers[me].state.name == "LEADER"


assert time_out(0, 2)
servers[0].leader_log_append(NoOp(1))
assert time_out(1, 2) or time_out(1, 2)
print("terms in the logs:", [[entry.term for entry in each.log] for each in servers[:2]])
print("elections won:", sum(time_out(me, 1 - me) for me in [0, 0, 1, 1] * 250), "of 1000")
