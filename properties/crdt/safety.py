"""Exhaustive searches of two CRDT stores, with the invariants of `suites.crdt_store`.

Safety is checked on a duplicating network, and convergence where each message arrives once.
"""

from __future__ import annotations

from collections import Counter
from typing import Any

from happysim import (
    Faults,
    Script,
    World,
    always,
    bounded,
    invariants,
    quiescent,
    reachable,
    step_always,
)
from happysim.protocols.crdt import Add, Assign, CRDTStore, Get, Increment, Remove, Set
from happysim.suites import Suite
from happysim.suites.clients import send_requests
from happysim.suites.protocols.crdt_store import invariants as crdt_invariants
from happysim.suites.protocols.crdt_store.suite import GOSSIP
from properties.support.sizes import sized, slow
from properties.support.worlds import NETWORKS, impatient, no_copy_in_flight

ONE = Increment("n")
READ = Get("counter", "n")
# Only these lose messages, because the clients do not retry.
STORES = ("a", "b")


def store_world(
    requests: dict[str, tuple[Any, ...]],
    kind: type[CRDTStore] = CRDTStore,
    network: str = "unordered",
    faults: Faults | None = None,
    digests: bool = False,
) -> World:
    """Return a world of the stores a and b, and clients that send them `requests[store]`."""
    scripts = [
        Script(f"at_{store}", send_requests, *((store, each) for each in asked))
        for store, asked in requests.items()
    ]
    return World.of(
        *(kind(name, digests=digests) for name in STORES),
        *scripts,
        network=NETWORKS[network](),
        faults=faults,
    )


def one_per_link(world: World) -> bool:
    """State constraint: at most one gossip message per link, since gossip repeats without limit."""
    gossip = [each for each in world.in_flight if isinstance(each.message, GOSSIP)]
    links = Counter((each.source, each.target) for each in gossip)
    return all(number == 1 for number in links.values())


# -- scenarios -----------------------------------------------------------------------------------


def counting() -> World:
    """Three increments at two stores, one of which crashes and loses what it has not synced."""
    faults = Faults(crashes=1, unsynced_loss=True)
    return store_world({"a": (ONE, ONE), "b": (ONE,)}, network="duplicating", faults=faults)


def counting_and_reading() -> World:
    return store_world({"a": (ONE, READ), "b": (ONE,)}, network="duplicating")


def sets(kind: type[CRDTStore] = CRDTStore) -> World:
    """Store a adds 1 and "1" to a set. Store b removes 1, and may or may not have seen the add."""
    requests = {"a": (Add("s", 1), Add("s", "1")), "b": (Remove("s", 1),)}
    return store_world(requests, kind=kind, network="duplicating")


def values(kind: type[CRDTStore] = CRDTStore) -> World:
    """Both stores write a multi-value register, possibly concurrently."""
    requests = {"a": (Assign("v", "x"), Assign("v", "z")), "b": (Assign("v", "y"),)}
    return store_world(requests, kind=kind, network="duplicating")


@slow
@bounded(within=no_copy_in_flight, max_depth=sized(16, None))
def three_increments(kind: type[CRDTStore] = CRDTStore) -> World:
    return store_world({"a": (ONE, ONE), "b": (ONE,)}, kind=kind)


@slow
@bounded(within=no_copy_in_flight)
def a_message_is_lost(kind: type[CRDTStore] = CRDTStore) -> World:
    return store_world(
        {"a": (ONE,), "b": (ONE,)}, kind=kind, faults=Faults(drops=1, droppable=STORES)
    )


@slow
@bounded(within=one_per_link)
def by_digests(drops: int = 0, crashes: int = 0, kind: type[CRDTStore] = CRDTStore) -> World:
    faults = Faults(drops=drops, droppable=STORES, crashes=crashes, unsynced_loss=True)
    return store_world({"a": (ONE,), "b": (ONE,)}, kind=kind, faults=faults, digests=True)


@slow
@bounded(within=no_copy_in_flight)
def a_store_restarts(kind: type[CRDTStore] = CRDTStore) -> World:
    faults = Faults(crashes=1, unsynced_loss=True)
    return store_world({"a": (ONE,), "b": (ONE,)}, kind=kind, faults=faults)


@slow
@bounded(within=one_per_link)
def a_call_times_out(digests: bool = False) -> World:
    """Each store gets an increment. a may crash, and its client may then get no response."""
    stores = [CRDTStore(name, digests=digests) for name in STORES]
    clients = Script("at_a", impatient, "a", ONE), Script("at_b", send_requests, ("b", ONE))
    faults = Faults(crashes=1, crashable=("a",), unsynced_loss=True)
    return World.of(*stores, *clients, faults=faults)


@bounded(within=no_copy_in_flight)
def two_writes_to_one_register(kind: type[CRDTStore] = CRDTStore) -> World:
    return store_world({"a": (Set("r", "x"),), "b": (Set("r", "y"),)}, kind=kind)


@bounded(within=no_copy_in_flight)
def an_element_returns(kind: type[CRDTStore] = CRDTStore) -> World:
    return store_world({"a": (Add("s", 1), Remove("s", 1), Add("s", 1))}, kind=kind)


# -- invariants ----------------------------------------------------------------------------------

converges = invariants.converges(
    three_increments, value=crdt_invariants.states, updates=send_requests
)
converges_after_a_restart = invariants.converges(
    a_call_times_out, value=crdt_invariants.states, updates=Increment
)
monotonic = step_always(counting)(crdt_invariants.monotonic)
unique_replica_ids = always(counting)(crdt_invariants.unique_replica_ids)
gossip_continues = always(counting)(crdt_invariants.gossip_continues)
commutative = always(two_writes_to_one_register)(crdt_invariants.commutative)
observed_remove = always(sets)(crdt_invariants.observed_remove)
json_round_trip = always(sets)(crdt_invariants.json_round_trip)


@always(counting)
def exactly_once(world: World) -> bool | str:
    """Together, the stores hold exactly the increments that were served."""
    return crdt_invariants.exactly_once(world, lambda client: (ONE, ONE))


@always(counting_and_reading)
def a_client_reads_its_own_increment(world: World) -> bool:
    reads = [each for each in world.history.of("at_a") if each.operation == READ and each.done]
    return all(each.result >= 1 for each in reads)


# -- final values --------------------------------------------------------------------------------


def values_of(world: World, kind: str, key: str) -> set[Any]:
    return {store.value(kind, key) for store in world.nodes(CRDTStore)}


@quiescent(three_increments)
def ends_at_three(world: World) -> bool:
    return values_of(world, "counter", "n") == {3}


@quiescent(a_message_is_lost)
def ends_at_two(world: World) -> bool:
    return values_of(world, "counter", "n") == {2}


@quiescent(a_call_times_out)
def acknowledged_increments_survive(world: World) -> bool:
    """Once a is up again, both stores count 2, or both count 1 if its client got no response."""
    is_acknowledged = any(call.done for call in world.history.of("at_a"))
    counts = values_of(world, "counter", "n")
    return not world["a"].is_up or counts == {2} or (counts == {1} and not is_acknowledged)


@quiescent(two_writes_to_one_register)
def one_write_wins(world: World) -> bool:
    return values_of(world, "register", "r") in ({"x"}, {"y"})


@quiescent(an_element_returns)
def an_element_can_be_added_again(world: World) -> bool:
    return values_of(world, "set", "s") == {(1,)}


# -- reachable states ----------------------------------------------------------------------------


@reachable(sets)
def elements_keep_their_types(world: World) -> bool:
    return world["b"].value("set", "s") == (1, "1")


@reachable(sets)
def an_add_wins_over_a_concurrent_remove(world: World) -> bool:
    return world["b"].served == {"at_b": 1} and 1 in world["b"].value("set", "s")


@reachable(values)
def concurrent_values_are_kept(world: World) -> bool:
    return world["b"].value("values", "v") == ("x", "y")


@reachable(values)
def a_later_write_replaces_both(world: World) -> bool:
    return world["b"].value("values", "v") == ("z",) and world["b"].served == {"at_b": 1}


others = Suite(
    "crdt",
    [
        each.over(scenario, f"{each.name}[{name}]", **arguments)
        for name, scenario, arguments, properties in (
            ("registers", two_writes_to_one_register, {}, (monotonic, converges)),
            ("sets", sets, {}, (monotonic, commutative)),
            ("values", values, {}, (monotonic, commutative, observed_remove, json_round_trip)),
            ("drop", a_message_is_lost, {}, (converges,)),
            ("crash", a_store_restarts, {}, (exactly_once,)),
            ("digests_drop", by_digests, {"drops": 1}, (converges, ends_at_two)),
            ("digests_crash", by_digests, {"crashes": 1}, (gossip_continues,)),
            ("digests", a_call_times_out, {"digests": True}, (acknowledged_increments_survive,)),
        )
        for each in properties
    ],
)
