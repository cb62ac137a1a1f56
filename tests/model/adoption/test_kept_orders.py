"""A set of an unmodified object has the order of a list that was made from it."""

from typing import Any

import pytest

from happysim import Node, World, action, adopt, always, bfs, check, explore, simulated
from happysim.sans_io import Timeout, connect
from happysim.spec import gate

pytestmark = pytest.mark.usefixtures("finer_steps")

NAMES = ("ann", "bob", "cy")


class Ring:
    def __init__(self, members, order=None):
        self.replace(members, order)
        self.rounds = 0

    def replace(self, members, order=None):
        self.members = members
        self.waiting = order or list(members)

    def visit(self):
        assert self.waiting.pop(0) == list(self.members)[self.rounds]
        self.rounds += 1

    def pair(self, members, order):
        assert list(members) == order


class Peer(Node):
    ring: Any
    how: str = ""
    members: frozenset = frozenset(NAMES)
    steps: int = 0

    @action(when=lambda self: self.steps < 3)
    def go(self, host):
        self.steps += 1
        if self.how == "field":
            self.ring.pair(self.members, list(self.members))
        elif self.how == "later" and self.steps == 1:
            self.ring.replace(set(NAMES))
        else:
            self.ring.visit()


def with_list(name):
    members = set(NAMES)
    return Peer(name, adopt(Ring, members, list(members)))


VISIT = Timeout("visit", when=lambda ring: ring.rounds < 2)
NODES = {
    "connected": connect(lambda name: Ring(set(NAMES)), timeouts=[VISIT]),
    "class": lambda name: Peer(name, adopt(Ring, set(NAMES))),
    "frozen": lambda name: Peer(name, adopt(Ring, frozenset(NAMES))),
    "instance": lambda name: Peer(name, adopt(Ring(set(NAMES)))),
    "with its list": with_list,
    "later": lambda name: Peer(name, adopt(Ring, set()), "later"),
    "field": lambda name: Peer(name, adopt(Ring, set()), "field"),
}


@pytest.mark.parametrize("how", NODES)
@pytest.mark.parametrize("by", [bfs(), simulated(until=5, runs=2)], ids=["bfs", "simulated"])
def test_code_that_pairs_a_set_with_its_list_is_not_accused(how, by):
    prop = always(lambda: World.of(NODES[how]("a")))(lambda world: world["a"].is_up)
    report = explore(prop.scenario, prop, by=by)
    assert not report.has_failure
    if by == bfs():
        assert report[prop].is_sampled
        assert gate.passes(report, prop)


class Elector:
    def __init__(self, name, servers):
        self.servers = servers
        self.alive = set(servers)
        self.leader = None

    def elect(self):
        self.leader = next(iter(self.alive))

    def receive(self, message): ...


def test_a_set_that_was_made_from_a_list_still_gets_two_orders():
    server = connect(Elector, receive="receive", returns=True, timeouts="elect")

    @always(lambda: World.of(server("a"), server("b")))
    def agree(world):
        return len({node.impl.leader for node in world.nodes()} - {None}) <= 1

    assert check(agree, by=bfs()).broken
