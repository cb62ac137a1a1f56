"""CRDT stores: convergence of each type, proved from the initial state by `state_sets()`.

Three stores gossip without limit, two of them get updates, and a message may be lost.
docs/verification.md has the sizes.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any, ClassVar

from happysim import Faults, Script, World, bounded, reachable
from happysim.invariants import converges
from happysim.proofs import state_sets
from happysim.protocols.crdt import Add, CRDTStore, Decrement, GCounter, Increment, Remove, Set
from happysim.suites.clients import send_requests
from happysim.suites.protocols.crdt_store.invariants import states
from properties.crdt.safety import values_of
from properties.support.sizes import slow

STORES = ("a", "b", "c")


class StoreOfGCounters(CRDTStore):
    KINDS: ClassVar[Mapping[str, Any]] = MappingProxyType({"counter": GCounter})


def three_stores(kind: type[CRDTStore], **updates: Sequence[Any]) -> World:
    """Return three stores, and a client for each that has `updates`."""
    clients = [
        Script(f"at_{store}", send_requests, *((store, request) for request in requests))
        for store, requests in updates.items()
    ]
    return World.of(*map(kind, STORES), *clients, faults=Faults(drops=1, droppable=STORES))


# -- scenarios ------------------------------------------------------------------------------------


@slow
@bounded(by=state_sets())
def g_counter(kind: type[CRDTStore] = StoreOfGCounters) -> World:
    return three_stores(kind, a=[Increment("n", 1)], b=[Increment("n", 2)])


@slow
@bounded(by=state_sets())
def pn_counter(kind: type[CRDTStore] = CRDTStore) -> World:
    return three_stores(kind, a=[Increment("n", 1)], b=[Decrement("n", 2)])


@slow
@bounded(by=state_sets())
def lww_register(kind: type[CRDTStore] = CRDTStore) -> World:
    return three_stores(kind, a=[Set("r", "x")], b=[Set("r", "y")])


@slow
@bounded(by=state_sets())
def or_set(kind: type[CRDTStore] = CRDTStore) -> World:
    return three_stores(kind, a=[Add("s", 1), Remove("s", 1)], b=[Add("s", 1)])


g_counters_converge = converges(g_counter, value=states, updates=send_requests)
pn_counters_converge = converges(pn_counter, value=states, updates=send_requests)
lww_registers_converge = converges(lww_register, value=states, updates=send_requests)
or_sets_converge = converges(or_set, value=states, updates=send_requests)


# -- witnesses: the updates are concurrent --------------------------------------------------------


@reachable(g_counter)
def concurrent_increments_are_merged(world: World) -> bool:
    return values_of(world, "counter", "n") == {1, 2, 3}


@reachable(pn_counter)
def a_concurrent_decrement_is_merged(world: World) -> bool:
    return values_of(world, "counter", "n") == {1, -2, -1}


@reachable(lww_register)
def two_writes_have_one_timestamp(world: World) -> bool:
    registers = [register for name in "ab" for register in world[name].entries.values()]
    return {(register.timestamp, register.value) for register in registers} == {(1, "x"), (1, "y")}


@reachable(or_set)
def a_remove_is_concurrent_with_an_add(world: World) -> bool:
    if world["a"].served != {"at_a": 2} or not world["b"].served:
        return False
    removed = world["a"].entries["set", "s"]
    added = world["b"].entries["set", "s"]
    return 1 not in removed and not (removed.leq(added) or added.leq(removed))
