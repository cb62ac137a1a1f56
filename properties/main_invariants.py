"""Three invariants, each proved for 3 nodes with up to 1 crash and 1 partition.

The crash may hit any node and lose its unsynced writes. Messages arrive in any order.

  one_leader_per_term      Raft's elections, up to term 2
  fencing_tokens_increase  a lock on Raft, once a client has acquired and released it; a second one
                           asks a lagging server, which may start term 2; no lease expires
  replicas_converge        CRDT stores that gossip 2 concurrent writes to a register
"""
# `make check` prints the docstring above the verdicts, so keep its sizes true.

from __future__ import annotations

from collections.abc import Generator
from dataclasses import replace
from typing import Any

from happysim import CRDTStore, DistributedLock, Faults, Put, RaftNode, Script, World, bounded
from happysim.invariants import converges, fencing_monotonic, single_leader_per_term
from happysim.proofs import state_sets
from happysim.protocols.lock import Expire
from happysim.suites.clients import send_requests
from happysim.suites.protocols.crdt_store.invariants import states
from happysim.suites.protocols.lock.clients import acquire
from happysim.suites.protocols.opening import delivered
from happysim.suites.protocols.raft import elect, max_term
from properties.support.sizes import slow

SERVERS = ("n1", "n2", "n3")
FAULTS = Faults(crashes=1, partitions=1, unsynced_loss=True)


@slow
@bounded(by=state_sets(), within=max_term(2))
def raft(kind: type[RaftNode] = RaftNode) -> World:
    """Servers as in figure 2 of the Raft paper, from their initial state."""
    servers = [kind.basic(name, no_op=False) for name in SERVERS]
    return World.of(*servers, faults=FAULTS)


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
def lock(kind: type[RaftNode] = RaftNode) -> World:
    """n1 leads, and c1 has held the lock. n3 has heard nothing yet, and c2 is about to ask it."""
    servers = [kind.basic(name, no_op=False, heartbeat_seconds=None) for name in SERVERS]
    mutex = DistributedLock("mutex", servers)
    first = Script("c1", acquire_and_release, mutex)
    second = Script("c2", acquire, mutex, "n3")
    world = elect(World.of(*servers, first, second, faults=FAULTS), "n1", "n2")
    acquired = delivered(world.follow("invoke c1"), lagging="n3")
    return delivered(acquired.follow("invoke c1"), lagging="n3")


@slow
@bounded(by=state_sets())
def crdt(kind: type[CRDTStore] = CRDTStore) -> World:
    """Two of the stores get a write to the same register."""
    stores = [kind(name) for name in SERVERS]
    first = Script("c1", send_requests, ("n1", Put("key", "x")))
    second = Script("c2", send_requests, ("n2", Put("key", "y")))
    # A partition only delays messages. Convergence must also survive the loss of one.
    faults = replace(FAULTS, drops=1, droppable=SERVERS)
    return World.of(*stores, first, second, faults=faults)


one_leader_per_term = single_leader_per_term(raft)
fencing_tokens_increase = fencing_monotonic(lock)
replicas_converge = converges(crdt, value=states, updates=send_requests)
