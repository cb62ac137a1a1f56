"""The model of `two_syncs.checkpoint`, which a release without crash points wrote."""

from happysim import Faults, Node, World, action, always, durable


class Bank(Node):
    left: int = durable(6)
    right: int = durable(0)

    @action(when=lambda self: self.left > 0)
    def move(self, host):
        self.left -= 1
        host.sync()
        self.right += 1
        host.sync()


def banks():
    return World.of(Bank("a"), Bank("b"), faults=Faults(crashes=1))


@always(banks)
def nothing_is_lost(world):
    return all(each.left + each.right == 6 for each in world.nodes())
