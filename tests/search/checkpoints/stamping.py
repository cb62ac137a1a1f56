"""The model of `stamping.checkpoint`, which 0.4.0 wrote after a few states."""

import time

from happysim import Node, World, action, adopt, always


class Stamps:
    def __init__(self):
        self.count, self.at = 0, 0.0

    def stamp(self):
        self.count, self.at = self.count + 1, time.monotonic()


class Stamper(Node):
    impl: Stamps = adopt(Stamps)

    @action(when=lambda self: self.impl.count < 2)
    def stamp(self, host):
        self.impl.stamp()


def stampers():
    return World.of(Stamper("a"), Stamper("b"), allows=["time"])


@always(stampers)
def few_stamps(world):
    return world["a"].impl.count < 3
