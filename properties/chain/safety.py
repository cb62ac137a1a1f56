"""Chain replication over small scenarios, each searched exhaustively.

Safety is checked on a duplicating network, where a message may arrive at any time, any number of
times, or never. Servers are fail-stop: the assumption `reported_is_down` lets a watchdog report a
server only once it is down.
"""

from __future__ import annotations

from typing import Any

from happysim import (
    Faults,
    Get,
    Host,
    KeyValue,
    Node,
    Put,
    Script,
    World,
    action,
    always,
    bounded,
    eventually_always,
    quiescent,
    reachable,
    step_always,
    together,
)
from happysim.protocols.chain import (
    ChainMaster,
    ChainServer,
    Failed,
    KeyedMachine,
    Query,
    Reads,
    Redirect,
    Update,
    first_chain,
)
from happysim.suites.clients import is_linearizable, send_requests
from happysim.suites.names import server_names
from happysim.suites.protocols.chain import invariants
from properties.support.sizes import slow
from properties.support.worlds import NETWORKS, ask, no_copy_in_flight

MAP = KeyValue()
X1, X2 = Update(Put("x", 1)), Update(Put("x", 2))
READ = Query(Get("x"))
# The clients do not retry, so none of their messages is lost.
ONE_LOSS = Faults(drops=1, droppable=("n1", "n2", "master"))

# -- helpers for scenarios ------------------------------------------------------------------------


def client(name: str, *plan: tuple[str, Any]) -> Script:
    return Script(name, send_requests, *plan)


class Watchdog(Node):
    """Reports `victim` as failed, once. `reported_is_down` ensures that the report is true."""

    victim: str
    has_reported: bool = False

    @action(when=lambda self: not self.has_reported)
    def report(self, host: Host) -> None:
        self.has_reported = True
        host.send("master", Failed(self.victim))


def reported_is_down(world: World) -> bool:
    """Assumption: a server that was reported as failed is down (fail-stop)."""
    dogs = world.nodes(Watchdog)
    return not any(dog.has_reported and world[dog.victim].is_up for dog in dogs)


def chain_of(  # noqa: PLR0913
    size: int,
    *others: Script | Node,
    kind: type[ChainServer] = ChainServer,
    master: type[ChainMaster] = ChainMaster,
    reads: str = "tail",
    machine: KeyedMachine = MAP,
    spares: tuple[str, ...] = (),
    pings: bool = False,
    faults: Faults | None = None,
    network: str = "duplicating",
) -> World:
    """Return a world of a chain n1 (the head), n2, ..., its master, and `others`.

    `spares` names servers outside the chain. With `pings`, the master detects failures itself.
    """
    names = server_names(size)
    servers = [
        kind(name, first_chain(*names), Reads(reads), machine=machine) for name in (*names, *spares)
    ]
    return World.of(
        *servers,
        master("master", names, spares, check_seconds=1.0 if pings else None),
        *others,
        faults=faults,
        network=NETWORKS[network](),
    )


def no_more_pings(world: World) -> bool:
    """Assumption: the master changes the chain once, and suspects no server."""
    master = world["master"]
    return master.chain.epoch <= 2 and not (master.chain.epoch == 1 and not master.heard)


# -- scenarios ------------------------------------------------------------------------------------


def two_servers(kind: type[ChainServer] = ChainServer, **options: Any) -> World:
    """No failures. Two clients write at the head, and one of them reads at the tail."""
    clients = [client("c1", ("n1", X1), ("n2", READ)), client("c2", ("n1", X2))]
    return chain_of(2, *clients, kind=kind, **options)


@bounded(assuming=reported_is_down)
def a_server_fails(victim: str, kind: type[ChainServer] = ChainServer, **options: Any) -> World:
    """The server `victim`, one of three, may crash at any time and does not restart."""
    readers = {"n1": "n3", "n2": "n3", "n3": "n2"}
    clients = [client("c1", ("n1", X1)), client("c2", (readers[victim], READ))]
    faults = Faults(crashes=1, restarts=0, crashable=(victim,))
    return chain_of(3, *clients, Watchdog("dog", victim), kind=kind, faults=faults, **options)


def a_tail_returns(kind: type[ChainServer] = ChainServer, **options: Any) -> World:
    """The tail n2 has crashed and may restart. n1 continues without it."""
    clients = [client("c1", ("n1", X1)), client("c2", ("n2", READ), ("n1", READ))]
    faults = Faults(crashes=1, restarts=1, crashable=("n2",))
    world = chain_of(2, *clients, Watchdog("dog", "n2"), kind=kind, faults=faults, **options)
    return world.follow("crash n2", "act dog report", "deliver dog -> master")


@bounded(within=lambda world: world["master"].chain.epoch <= 2)
def a_server_restarts(kind: type[ChainServer] = ChainServer, **options: Any) -> World:
    """One of two servers crashes, loses unsynced writes, and restarts without being removed."""
    clients = [client("c1", ("n1", X1)), client("c2", ("n2", READ))]
    faults = Faults(crashes=1, crashable=("n1", "n2"), unsynced_loss=True)
    return chain_of(2, *clients, kind=kind, faults=faults, **options)


def joining(kind: type[ChainServer] = ChainServer, **options: Any) -> World:
    """Return the state in which the master has appended n2 to n1, which has a write."""
    clients = [client("c1", ("n1", X1), ("n1", X2)), client("c2", ("n2", READ))]
    world = chain_of(1, *clients, kind=kind, spares=("n2",), pings=True, **options)
    return world.follow(
        *ask("c1", "n1"),
        "fire master check",
        "deliver master -> n1 Cu",
        "deliver master -> n2 Cu",
        "deliver n1 -> master Here",
        "deliver n2 -> master Here",
        "fire master check",
    )


@slow
@bounded(assuming=no_more_pings)
def a_server_joins(kind: type[ChainServer] = ChainServer, **options: Any) -> World:
    """n2 joins a chain of one, without failures."""
    return joining(kind, **options)


@slow
@bounded(within=no_copy_in_flight, max_depth=10)
def the_head_returns(kind: type[ChainServer] = ChainServer, **options: Any) -> World:
    """The head n1 crashes with a write that n2 may never get, and the master removes it."""
    options = {"network": "unordered", "faults": Faults(crashes=1, crashable=("n1",)), **options}
    world = chain_of(2, client("c1", ("n1", X1)), kind=kind, pings=True, **options)
    return world.follow(
        *ask("c1", "n1"),
        "crash n1",
        "fire master check",
        "deliver master -> n2 CurrentChain",
        "deliver n2 -> master Here",
        "fire master check",
    )


def only_n1_fails(world: World) -> bool:
    """Assumption: the master removes only n1, and only while it is down."""
    chain = world["master"].chain
    return chain.epoch <= 2 or (chain.servers == ("n2",) and not world["n1"].is_up)


@slow
@bounded(assuming=only_n1_fails)
def the_only_full_server_fails(kind: type[ChainServer] = ChainServer, **options: Any) -> World:
    """n1, the only server with the state, crashes before or after the new tail n2 receives it."""
    faults = Faults(crashes=1, restarts=0, crashable=("n1",))
    return joining(kind, faults=faults, **options)


@slow
@bounded(within=no_copy_in_flight, assuming=reported_is_down)
def a_message_is_lost(
    kind: type[ChainServer] = ChainServer, network: str = "unordered", **options: Any
) -> World:
    clients = [client("c1", ("n1", X1)), client("c2", ("n1", X2))]
    return chain_of(2, *clients, kind=kind, faults=ONE_LOSS, network=network, **options)


@bounded(within=no_copy_in_flight, assuming=reported_is_down)
def the_middle_fails(kind: type[ChainServer] = ChainServer, **options: Any) -> World:
    """The middle server crashes before it forwards an update. No other message is lost."""
    faults = Faults(crashes=1, restarts=0, crashable=("n2",))
    world = chain_of(
        3,
        client("c1", ("n1", X1)),
        Watchdog("dog", "n2"),
        kind=kind,
        faults=faults,
        network="unordered",
        **options,
    )
    return world.follow(*ask("c1", "n1"), "crash n2", "act dog report", "deliver dog -> master")


@bounded(within=lambda world: world["master"].chain.epoch <= 2)
def a_live_tail_is_removed() -> World:
    """The tail n2 is reported to the master as failed, although it is up."""
    clients = [client("c1", ("n1", X1)), client("c2", ("n1", READ), ("n2", READ))]
    world = chain_of(2, *clients, Watchdog("dog", "n2"))
    return world.follow("act dog report", "deliver dog -> master")


# -- invariants -----------------------------------------------------------------------------------

update_propagation = always(two_servers)(invariants.update_propagation)
inprocess_requests = always(two_servers)(invariants.inprocess_requests)
stability = always(two_servers)(invariants.stability)
durability = always(two_servers)(invariants.durability)
monotonic_history = step_always(a_server_restarts)(invariants.monotonic_history)
retransmission = always(a_message_is_lost)(invariants.retransmission)
no_update_is_dropped = always(the_head_returns)(invariants.no_update_is_dropped)
converges = quiescent(a_message_is_lost)(invariants.converges)


@always(two_servers)
def linearizable(world: World) -> bool | str:
    """Each command takes effect once, between its request and its response."""
    return is_linearizable(world, KeyValue())


SAFETY = update_propagation, inprocess_requests, stability, durability, linearizable, retransmission
safety = together(a_message_is_lost, *SAFETY)
when_the_head_fails = safety.over(a_server_fails, victim="n1")
when_the_middle_fails = safety.over(a_server_fails, victim="n2")
when_the_tail_fails = safety.over(a_server_fails, victim="n3")
when_a_tail_returns = safety.over(a_tail_returns)
when_a_server_restarts = safety.over(a_server_restarts)
when_a_server_joins = safety.over(a_server_joins)
when_the_only_full_server_fails = safety.over(the_only_full_server_fails)
converges_on_ordered_links = converges.over(a_message_is_lost, network="ordered")
# The head resends for as long as the tail has not heard of the new chain, so this needs fairness.
converges_without_the_middle = eventually_always(the_middle_fails)(invariants.converges)
durable_without_fail_stop = durability.over(a_live_tail_is_removed)

# -- witnesses, which show that the invariants are not vacuous ------------------------------------


@reachable(a_server_fails, victim="n3")
def a_new_tail_answers(world: World) -> bool:
    """A new tail responds to the client, although the failed tail never had the write."""
    return world["n3"].last == 0 and any(each.done for each in world.history.of("c1"))


@reachable(a_server_fails, victim="n2")
def the_neighbours_of_a_failed_server_meet(world: World) -> bool:
    """The head sends the tail an update that the failed middle server never had."""
    return world["n2"].last == 0 and world["n3"].last == 1


@reachable(a_server_joins)
def a_new_tail_gets_the_state(world: World) -> bool:
    """A new tail receives a snapshot and a later update, and serves a read from them."""
    return any(each.result == 2 for each in world.history.of("c2") if each.done)


@reachable(the_head_returns)
def a_write_is_lost_and_its_client_redirected(world: World) -> bool:
    """The old head rejoins, discards a write that only it had, and redirects the write's client."""
    return isinstance(world.history.of("c1")[0].result, Redirect) and world["n1"].is_full


@reachable(the_only_full_server_fails)
def a_server_that_has_joined_takes_over(world: World) -> bool:
    return world["master"].chain.servers == ("n2",) and world["n2"].is_full


@reachable(a_tail_returns)
def a_removed_tail_learns_of_it(world: World) -> bool:
    return world["n2"].is_up and world["n2"].chain.epoch == 2


@reachable(a_live_tail_is_removed)
def known_limit_stale_reads_without_fail_stop(world: World) -> bool:
    """If a live tail is removed, a client can read a write at the head and miss it at that tail."""
    return linearizable(world) is not True
