"""The model of `promoting.checkpoint`, which 0.10.0 wrote after a few states."""

from happysim import Node, World, action, adopt, always


class Role:
    pass


ROLES = {"follower": Role(), "leader": Role()}


class Server:
    def __init__(self):
        self.count = 0
        self.role = None

    def switch(self):
        self.count = min(self.count + 1, 9)
        self.role = ROLES["leader"] if self.role is ROLES["follower"] else ROLES["follower"]


class Switcher(Node):
    impl: Server = adopt(Server)

    @action
    def switch(self, host):
        self.impl.switch()


def switchers():
    return World.of(*map(Switcher, "abc"))


@always(switchers)
def counts_little(world):
    return world["a"].impl.count < 10
