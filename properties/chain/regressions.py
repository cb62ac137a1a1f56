"""Regression scenarios for chain replication: scripted runs with late messages."""

from __future__ import annotations

from typing import Any

from happysim import (
    ChainMaster,
    ChainServer,
    Faults,
    Partition,
    Skew,
    World,
    always,
    at,
    bfs,
    bounded,
    reachable,
    simulated,
)
from happysim.protocols.chain.messages import Joined, first_chain
from happysim.suites.leader_churn import Text
from properties.chain import safety as chain
from properties.chain import simulation as chain_simulation
from properties.support.scripted_runs import (
    BOTH,
    ScriptedRun,
    every_step,
    has_synced,
    ignores,
    keeps,
    never_goes_back,
    play,
    scripted,
    scripted_world,
    writers,
)
from properties.support.sizes import slow
from properties.support.worlds import ask


@slow
@scripted
def a_tail_joins_twice(
    kind: type[ChainServer] = ChainServer, master: type[ChainMaster] = ChainMaster
) -> ScriptedRun:
    """The spare n2 is appended to the chain of n1, is removed unawares, and is appended again."""
    plot = """
        ask a; fire master check; master n1 n2; fire master check; master n1 n2; n1 n2; ask b; n1 n2
        fire master check; master n1; fire master check; master n1; ask c
        deliver n2 -> master Here; fire master check; master > n2; master n1 n2; ask d; n1 n2
    """
    servers = [kind(name, first_chain("n1"), machine=Text()) for name in BOTH]
    keeper = master("master", ("n1",), ("n2",), check_seconds=1.0)
    return play(scripted_world(*servers, keeper, **writers(a="n1", b="n1", c="n1", d="n1")), plot)


def is_of_an_older_chain(node: Any, message: Any) -> bool:
    if isinstance(message, Joined):
        return bool(message.since < node.chain.since("n2"))
    epoch = node.chain.epoch
    return bool(getattr(getattr(message, "chain", message), "epoch", epoch) < epoch)


@always(a_tail_joins_twice)
def no_step_misleads_a_chain(world: World) -> bool | str:
    return every_step(
        world,
        ignores(is_of_an_older_chain),
        has_synced("chain joined life last stable sessions"),
        never_goes_back,
        keeps(chain.inprocess_requests, chain.retransmission),
    )


@reachable(a_tail_joins_twice)
def the_tail_has_all_that_it_missed(world: World) -> bool:
    tail = world["n2"]
    return (tail.joined, tail.state) == (4, "a b c d ") and not world["master"].chain.joining


@bounded(by=bfs(), max_depth=6)
def a_tail_restarts_twice(kind: type[ChainServer] = ChainServer) -> World:
    """The tail restarts twice, and is removed from the chain in between.

    The master's response to its first restart, which still lists it as the tail, is in flight.
    """
    clients = chain.client("c1", ("n1", chain.X1)), chain.client("c2", ("n2", chain.READ))
    faults = Faults(crashes=2, crashable=("n2",))
    world = chain.chain_of(2, *clients, chain.Watchdog("dog", "n2"), kind=kind, faults=faults)
    world = world.follow("crash n2", "restart n2", "deliver n2 -> master Hello", "crash n2")
    world = world.follow("act dog report", "deliver dog -> master", "deliver master -> n1")
    return world.follow(*ask("c1", "n1"), "deliver n1 -> c1", "restart n2")


an_answer_counts_for_one_life = chain.linearizable.over(a_tail_restarts_twice)

AHEAD = [at(0.0, Skew("master", 100.0)), at(3.0, Partition(["master"], ["n3"]))]


@bounded(by=simulated(seed=1, runs=1, until=9.0, faults=AHEAD), unknown_passes=True)
def the_master_is_ahead(master: type[ChainMaster] = ChainMaster) -> World:
    """The master's clock is 100 s ahead. Leases need similar clock rates, not equal times."""
    return chain_simulation.the_tail_is_cut_off(master=master)


a_lease_goes_by_the_clock_of_its_holder = chain_simulation.an_old_tail_is_silent.over(
    the_master_is_ahead
)
