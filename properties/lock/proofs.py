"""The lock on Raft: fencing, proved by `state_sets()`. `main_invariants.py` has the tokens' order.

A crash may hit any node and lose its unsynced writes. docs/verification.md has the sizes.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import Any

from happysim import (
    DistributedLock,
    RaftNode,
    Script,
    World,
    bounded,
    call,
    guided,
    reachable,
    step_always,
)
from happysim.invariants import fencing_monotonic
from happysim.proofs import state_sets
from happysim.protocols.lock import Expire, FencedStore, FencedWrite, WriteRefused
from happysim.suites.protocols.lock.clients import acquire
from happysim.suites.protocols.opening import delivered
from happysim.suites.protocols.raft import elect, max_term
from properties.main_invariants import FAULTS, lock_servers, one_term_and_four_entries
from properties.support.sizes import slow

# -- a holder whose lease has expired -------------------------------------------------------------


def acquire_and_write(mutex: DistributedLock) -> Generator[Any, Any, None]:
    """Acquire the lock, and write its token to the store as the value."""
    grant = yield mutex.acquire(to="n1")
    yield call("store", FencedWrite(grant.token, grant.token))


@slow
@bounded(by=state_sets(), within=one_term_and_four_entries)
def two_writers(kind: type[FencedStore] = FencedStore) -> World:
    """Three servers, a store, and two clients that never release, from their initial state."""
    servers = lock_servers(RaftNode)
    mutex = DistributedLock("mutex", servers)
    clients = [Script(name, acquire_and_write, mutex) for name in ("c1", "c2")]
    return World.of(*servers, kind("store"), *clients, faults=FAULTS)


@step_always(two_writers)
def no_stale_write_is_stored(before: World, after: World) -> bool:
    """The value of a holder is never replaced by that of an earlier holder."""
    return (after["store"].value or 0) >= (before["store"].value or 0)


@slow
@bounded(by=guided(workers=1), within=one_term_and_four_entries)
def runs_of_two_writers() -> World:
    """The same, for a goal that reads the history. That would multiply the states of the proof."""
    return two_writers()


@reachable(runs_of_two_writers)
def a_stale_write_is_rejected(world: World) -> bool:
    return any(isinstance(made.result, WriteRefused) for made in world.history.of("c1"))


# -- a failover, which is too large to prove from the initial state -------------------------------


def acquire_and_release(mutex: DistributedLock) -> Generator[Any, Any, None]:
    grant = yield mutex.acquire(to="n1")
    yield grant.release(to="n1")


def one_failover_without_expiry(world: World) -> bool:
    """State constraint: only n3 may start term 2, which is the last, and no lease expires."""
    for server in world.nodes(RaftNode):
        if any(isinstance(entry.command, Expire) for entry in server.log.entries):
            return False
    return max_term(2, "n3")(world)


@slow
@bounded(by=state_sets(), within=one_failover_without_expiry)
def scripted_failover(kind: type[RaftNode] = RaftNode) -> World:
    """n1 leads, and c1 has held the lock. n3 has heard nothing yet, and c2 is about to ask it."""
    servers = lock_servers(kind)
    mutex = DistributedLock("mutex", servers)
    first = Script("c1", acquire_and_release, mutex)
    second = Script("c2", acquire, mutex, "n3")
    world = elect(World.of(*servers, first, second, faults=FAULTS), "n1", "n2")
    acquired = delivered(world.follow("invoke c1"), lagging="n3")
    return delivered(acquired.follow("invoke c1"), lagging="n3")


tokens_increase_across_a_failover = fencing_monotonic(scripted_failover)
