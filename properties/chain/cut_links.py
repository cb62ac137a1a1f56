"""A link between two servers is cut. A command completes anyway, and later both serve again."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim import (
    ChainServer,
    ClientRequest,
    Node,
    Partition,
    Script,
    World,
    always,
    at,
    call,
    reachable,
    sleep,
)
from happysim.suites.counters import Add
from properties.clients.retries import service
from properties.support.timed import lasting

BOTH = ("n1", "n2")


def adds() -> Iterator[Any]:
    yield sleep(1.1)
    yield call("n1", ClientRequest(Add("x", ("c", 1), 0), serial=1))


@lasting(12.0, at(1.0, Partition(["n1"], ["n2"]), lasting=7.0))
def a_link_is_cut_and_healed(kind: type[Node] = ChainServer) -> World:
    return World.of(*service(kind, BOTH), Script("c", adds))


@always(a_link_is_cut_and_healed)
def the_command_is_done_meanwhile(world: World) -> bool:
    """The client's command completes while the link between the two servers is still cut.

    Five resends detect the cut, and two rounds of failure detection remove a server.
    """
    return world.now < 5.5 * 10**9 or bool(world.history.completed)


@always(a_link_is_cut_and_healed)
def the_other_stays_out_meanwhile(world: World) -> bool:
    return not 5.5 * 10**9 < world.now < 8 * 10**9 or world["n1"].status().alive == ("n1",)


@reachable(a_link_is_cut_and_healed)
def the_other_is_back_with_the_command(world: World) -> bool:
    """After the link heals, the removed server is back with the command, and stays."""
    other = world["n2"]
    epoch = other.chain.epoch if hasattr(other, "chain") else other.view.epoch
    return world.now > 11.5 * 10**9 and bool(other.sessions) and epoch == 3
