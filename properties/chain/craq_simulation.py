"""CRAQ in virtual time: a removed server must not answer with the tail's version."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim import Script, World, bounded, call, sleep
from happysim.protocols.chain import ChainMaster, ChainServer, Query, Reads, Update, first_chain
from happysim.suites.counters import Add, Counters, Total
from properties.chain import simulation
from properties.support.worlds import lan_without


@bounded(by=simulation.cut_off(3.0, 8.0, "n2"), unknown_passes=True)
def a_server_is_cut_off(kind: type[ChainServer] = ChainServer) -> World:
    """n2 is cut off from the master and removed, but can still ask the tail for versions."""
    names = ("n1", "n2", "n3")
    servers = [kind(name, first_chain(*names), Reads.ANY, machine=Counters()) for name in names]
    master = ChainMaster("master", names, check_seconds=2.0)

    def write() -> Iterator[Any]:
        yield sleep(8.0)
        yield call("n1", Update(Add("x", ("w", 1), 1)))

    def read() -> Iterator[Any]:
        yield sleep(8.5)
        yield call("n2", Query(Total("x", ("r", 1), 1)), timeout=2.0)

    clients = Script("w", write), Script("r", read)
    return World.of(*servers, master, *clients, network=lan_without())


a_removed_server_is_silent = simulation.an_old_tail_is_silent.over(a_server_is_cut_off)
