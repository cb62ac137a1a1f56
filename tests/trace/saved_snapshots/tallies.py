"""A CRDT whose states hold several copies of one frozen value, and two empty lists."""

from dataclasses import dataclass

from happysim import suites


@dataclass(frozen=True, order=True)
class Site:
    name: str


class Overwriting:
    """A counter whose merge keeps the longer list of marks, and so loses increments."""

    def __init__(self, name):
        self.name, self.marks = name, [Site("the first of all sites")]
        self.lists = [[], []]
        self.last = self.lists[1]

    def increment(self):
        self.marks = sorted([*self.marks, Site(self.name), Site(self.name)])

    def merge(self, other):
        self.marks = other.marks if len(other.marks) > len(self.marks) else self.marks


laws = suites.state_crdt(
    Overwriting, updates=[Overwriting.increment], merge=Overwriting.merge, value="marks", replicas=2
)
