"""A last-writer-wins register. Each write is sent once, and may be duplicated."""

from happysim import Faults, Node, World, action, message, on
from happysim.invariants import converges
from tests.invariants.witnesses.replicas import LastingAgreement


@message
class State:
    stamp: int
    value: str


class Register(Node):
    writes_left: int
    stamp: int = 0
    value: str = ""

    @action(when=lambda self: self.writes_left > 0)
    def write(self, host):
        self.writes_left -= 1
        self.stamp += 1
        self.value = f"{self.name}{self.writes_left}"
        host.broadcast(State(self.stamp, self.value))

    @on(State)
    def merge(self, host, sender, state):
        if state.stamp > self.stamp or (state.stamp == self.stamp and state.value > self.value):
            self.stamp = state.stamp
            self.value = state.value


def scenario():
    return World.of(
        Register("a", writes_left=2), Register("b", writes_left=1), faults=Faults(duplicates=1)
    )


witness = LastingAgreement(["ab"], value=lambda node: node.value, updates=["write"])
FORMS = {
    "name": lambda: converges(scenario, value="value", updates="write"),
    "no updates": lambda: converges(scenario, value=lambda node: node.value),
}
