"""The election of simpleleader, which has no disk. A tick is one turn of its loop."""

from contextlib import suppress
from types import SimpleNamespace
from unittest.mock import patch

from simpleleader import PeerLeader

from happysim import suites
from happysim.sans_io import connect


class Peer(PeerLeader):
    def __init__(self, name, servers, send):
        super().__init__(f"{name}:1", ",".join(f"{each}:1" for each in servers))
        socket = SimpleNamespace(send=lambda data, address: send(address[0], data))
        with patch("simpleleader.leader.PeerSocket", lambda *_: socket):
            self.init()

    def receive(self, data):
        if not self.queue.full():
            self.queue.put(data)

    def tick(self):
        with patch("time.sleep", lambda _: next(iter(()))), suppress(StopIteration):
            self.watch()


def leader(node):
    number = node.impl.heartbeat["id"]
    return f"n{number + 1}" if number >= 0 else None


Server = connect(Peer, receive="receive", tick="tick", seconds=0.5)
suite = suites.leader_election(
    Server, leads=lambda node: node.impl.is_leader(), leader=leader, timed=True, timeout=7
)
