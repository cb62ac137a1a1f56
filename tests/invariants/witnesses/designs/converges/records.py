"""A register whose entries are ordered, and so also compared, by their stamps alone."""

from dataclasses import dataclass, field

from happysim import Node, World, action, message, on
from happysim.invariants import converges
from tests.invariants.witnesses.replicas import LastingAgreement


@dataclass(frozen=True, order=True)
class Entry:
    stamp: int
    text: str = field(compare=False)


@message
class Copy:
    stamp: int
    text: str


class Register(Node):
    entry: Entry = Entry(0, "")
    writes_left: int = 1

    @action(when=lambda self: self.writes_left > 0)
    def write(self, host):
        self.writes_left -= 1
        self.entry = Entry(self.entry.stamp + 1, self.name)
        host.broadcast(Copy(self.entry.stamp, self.entry.text))

    @on(Copy)
    def merge(self, host, sender, copy):
        entry = Entry(copy.stamp, copy.text)
        if entry > self.entry or (entry == self.entry and entry.text > self.entry.text):
            self.entry = entry


def scenario():
    return World.of(Register("a"), Register("b"))


def parts(node):
    return node.entry.stamp, node.entry.text


witness = LastingAgreement(["ab"], value=parts, updates=["write"])
FORMS = {
    "parts": lambda: converges(scenario, value=parts, updates="write"),
    "record": lambda: converges(scenario, value="entry", updates="write"),
}
