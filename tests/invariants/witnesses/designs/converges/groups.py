"""Two groups replicate different things: a maximum, and a flag that the last writer sets."""

from happysim import Node, World, action, message, on
from happysim.invariants import converges
from tests.invariants.witnesses.replicas import LastingAgreement


@message
class Score:
    points: int


class Scoreboard(Node):
    own: int
    value: int = 0

    @action(when=lambda self: self.value < self.own)
    def write(self, host):
        self.value = self.own
        host.broadcast(Score(self.value))

    @on(Score)
    def merge(self, host, sender, score):
        self.value = max(self.value, score.points)


@message
class Flip:
    count: int


class Switch(Node):
    flips: int = 0
    value: bool = False

    @action(when=lambda self: self.name == "c" and self.flips < 2)
    def write(self, host):
        self.flips += 1
        self.value = not self.value
        host.broadcast(Flip(self.flips))

    @on(Flip)
    def merge(self, host, sender, flip):
        if flip.count > self.flips:
            self.flips = flip.count
            self.value = flip.count % 2 == 1


def scenario():
    return World.of(Scoreboard("a", own=1), Scoreboard("b", own=2), Switch("c"), Switch("d"))


witness = LastingAgreement(["ab", "cd"], value=lambda node: node.value, updates=["write"])
FORMS = {
    "each class": lambda: [
        converges(scenario, value="value", of=kind, updates="write")
        for kind in (Scoreboard, Switch)
    ],
}
