from typing import Any

from happysim import Node, World, action, adopt, always


class Ring:
    def __init__(self):
        self.order = ["b", "a"]
        self.members = {"a", "b"}

    def leader(self):
        return next(iter(self.members))


class Peer(Node):
    ring: Any
    leader: str = ""

    @action
    def elect(self, host):
        self.leader = self.ring.leader()


def peers():
    return World.of(Peer("a", adopt(Ring())))


@always(peers)
def a_never_leads(world):
    return world["a"].leader != "a"
