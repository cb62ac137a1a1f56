"""A chain's read leases prevent stale reads across partitions and restarts."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim import (
    ChainMaster,
    ChainServer,
    Crash,
    Faults,
    LoseUnsynced,
    Partition,
    Script,
    World,
    always,
    at,
    reachable,
    sleep,
)
from happysim.protocols.chain import Query, Reads, Update, first_chain
from happysim.suites.leader_churn import READ, Text
from properties.raft.leases import no_read_is_old
from properties.support.timed import NAMES, lasting, paced


def pinged(kind: type[ChainServer], faults: Faults | None = None) -> World:
    """Return a world of a chain whose master pings, and a client that writes and reads at the head.

    The client starts at 1.5 s.
    """

    def client() -> Iterator[Any]:
        yield sleep(1.5)
        yield from paced("n1", 0.01, Update("a"), Query(READ))

    servers = [kind(name, first_chain(*NAMES), Reads.ANY, Text()) for name in NAMES]
    keeper = ChainMaster("master", NAMES, check_seconds=1.0)
    return World.of(*servers, keeper, Script("a", client), faults=faults)


@lasting(
    4.0,
    at(0.9, Partition(["n3"], ["n2", "master"])),
    at(1.9, Partition(["n1"], ["master"]), lasting=0.2),
)
def an_old_tail_is_asked_for_a_version(kind: type[ChainServer] = ChainServer) -> World:
    """The tail n3 is cut off and removed at 2 s. n2 learns of that, but the head n1 does not."""
    return pinged(kind)


no_version_is_old = no_read_is_old.over(an_old_tail_is_asked_for_a_version)


@lasting(0.6, at(0.0, LoseUnsynced("n3")), at(0.3, Crash("n3"), lasting=0.1), runs=8)
def a_tail_restarts_after_a_ping(kind: type[ChainServer] = ChainServer) -> World:
    return pinged(kind, Faults(crashes=1, unsynced_loss=True))


@reachable(a_tail_restarts_after_a_ping)
def it_may_answer_again(world: World) -> bool:
    return bool(world["n3"].life == 2 and world["n3"].may_answer and world["n3"].lease_until)


@always(a_tail_restarts_after_a_ping)
def it_still_needs_leases(world: World) -> bool:
    return all(each.has_leases or each.life < 2 for each in world.nodes(ChainServer))


@lasting(1.0, at(0.0, Partition(["n1"], ["master"]), lasting=0.4))
def a_query_comes_before_the_lease() -> World:
    tail = ChainServer("n1", first_chain("n1"), machine=Text(), has_leases=True)
    keeper = ChainMaster("master", ("n1",), check_seconds=1.0)
    return World.of(tail, keeper, Script("a", paced, "n1", 0.1, Query(READ)))


@reachable(a_query_comes_before_the_lease)
def it_is_answered_with_the_next_ping(world: World) -> bool:
    return [each.result for each in world.history.completed] == [""]
