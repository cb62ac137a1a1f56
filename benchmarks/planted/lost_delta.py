"""Sites that send each change of their status once, and ask for all of it if they see a gap.

A clearing names only the status that it clears. So if the status before that one stayed because
its replacement was lost, nothing removes it, and the clearing closes the gap.
"""

from happysim import Faults, Node, World, action, message, on
from happysim.invariants import converges

# A status, by its site and that site's number for the change.
Change = tuple[str, int]


@message
class Delta:
    shown: frozenset[Change]
    known: frozenset[Change]


@message
class Beat:
    delta: Delta
    latest: int


@message
class Resync:
    pass


class Site(Node):
    shown: frozenset[Change] = frozenset()
    known: frozenset[Change] = frozenset()
    unsent: frozenset[Change] = frozenset()
    latest: int = 0

    def on_start(self, host):
        host.set_timer("beat", seconds=1)

    def own(self):
        return frozenset(change for change in self.shown if change[0] == self.name)

    @action
    def set_status(self, host):
        self.clear_status(host)
        self.shown |= {(self.name, self.latest)}

    @action(when=lambda self: bool(self.own()))
    def clear_status(self, host):
        self.latest += 1
        self.unsent |= self.own() | {(self.name, self.latest)}
        self.known |= self.unsent
        self.shown -= self.own()

    @on.timer("beat")
    def beat(self, host):
        host.broadcast(Beat(Delta(self.shown & self.unsent, self.unsent), self.latest))
        self.unsent = frozenset()
        host.set_timer("beat", seconds=1)

    @on(Beat)
    def hear(self, host, sender, beat):
        self.merge(host, sender, beat.delta)
        if any((sender, number + 1) not in self.known for number in range(beat.latest)):
            host.reply(Resync())

    @on(Resync)
    def resync(self, host, sender, request):
        host.reply(Delta(self.shown, self.known))

    @on(Delta)
    def merge(self, host, sender, delta):
        self.shown -= delta.known - delta.shown
        self.shown |= delta.shown - self.known
        self.known |= delta.known


def sites():
    return World.of(*map(Site, "abc"), faults=Faults(drops=1))


statuses_converge = converges(sites, value="shown", updates=["set_status", "clear_status"])
