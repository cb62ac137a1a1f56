"""A logged drop needs no budget while its receiver is down, as in a search."""

from __future__ import annotations

from happysim import Faults, Node, World, message, on, unordered
from happysim.logs import check_log


@message
class Ping:
    pass


class Pinger(Node):
    def on_start(self, host):
        host.broadcast(Ping())

    @on(Ping)
    def ignore(self, host, sender, ping):
        pass


def pair(drops=0, loses=True):
    faults = Faults(crashes=1, drops=drops, start_crashes=False)
    return World.of(Pinger("a"), Pinger("b"), faults=faults, network=unordered(loses=loses))


def fits(world, *steps):
    events = [{"node": node, "name": name} for name, node in map(str.split, steps)]
    return check_log(lambda: world, events).holds


def test_a_drop_is_free_only_in_an_outage():
    assert fits(pair(), "crash b", "drop b", "restart b")
    assert not fits(pair(), "drop b", "crash b")
    assert not fits(pair(loses=False), "crash b", "drop b")


def test_a_drop_in_an_outage_leaves_the_budget_for_another():
    assert fits(pair(drops=1), "crash b", "drop b", "drop a")
