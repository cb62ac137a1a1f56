"""The models of the checkpoints `partial_*.checkpoint`, which 0.11.0 wrote."""

from happysim import Faults, Node, Script, World, action, always, call, quiescent, remote
from happysim.invariants import fencing_monotonic, single_leader_per_term
from happysim.objects import Read


class Store(Node):
    reads: int = 0

    @remote
    def read(self, host):
        self.reads += 1


class Reader(Node):
    async def on_start(self, host):
        for _ in range(3):
            host.invoke(Read())
            host.complete(await host.call("store", Store.read()))


class Member(Node):
    term: int = 0
    token: int = 0
    leads: bool = False

    @action(when=lambda self: self.term < 3)
    def advance(self, host):
        self.term += 1
        self.token = self.term
        self.leads = self.name == "a" and self.term == 1


def reads():
    for _ in range(3):
        yield call("store", Store.read())


def invoking():
    return World.of(Store("store"), Reader("reader"))


def waiting():
    return World.of(Store("store"), Script("reader", reads), faults=Faults(drops=1))


def members():
    return World.of(Member("a"), Member("b"))


def followed():
    return members().follow("act a advance", "act a advance")


def has_few_reads(world):
    return world["store"].reads <= 3


def has_all_reads(world):
    return world["store"].reads == 3


PROPERTIES = {
    "invoking": always(invoking)(has_few_reads),
    "waiting": quiescent(waiting)(has_all_reads),
    "followed": single_leader_per_term(followed, term="term", leads="leads"),
    "ordered": fencing_monotonic(members, token="token", order="term", lock=lambda node: node.name),
}
