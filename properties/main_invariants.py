"""Three invariants proved from the initial state of 3 nodes with up to 1 crash and 1 partition.

The crash may hit any node and lose its unsynced writes. Messages arrive in any order.

  one_leader_per_term      Raft's elections, for all terms
  fencing_tokens_increase  a lock on Raft, in 1 term and 4 log entries: a lease expires, and a
                           second client gets the lock
  replicas_converge        CRDT stores that gossip 2 concurrent writes to a register
"""
# `make check` prints the docstring above the verdicts, so keep its sizes true.

from __future__ import annotations

from dataclasses import replace

from happysim import CRDTStore, DistributedLock, Faults, Put, RaftNode, Script, World, bounded
from happysim.invariants import converges, fencing_monotonic, single_leader_per_term
from happysim.proofs import state_sets
from happysim.protocols.lock import LockTable
from happysim.suites.clients import send_requests
from happysim.suites.protocols.crdt_store.invariants import states
from happysim.suites.protocols.lock.clients import acquire
from happysim.suites.protocols.raft import max_term
from properties.support.sizes import slow

SERVERS = ("n1", "n2", "n3")
FAULTS = Faults(crashes=1, partitions=1, unsynced_loss=True)
# A search may end a lease at any moment, whatever its length.
LEASE_SECONDS = 2.0


@slow
@bounded(by=state_sets())
def raft(kind: type[RaftNode] = RaftNode) -> World:
    """Servers as in figure 2 of the Raft paper, from their initial state."""
    servers = [kind.basic(name, no_op=False) for name in SERVERS]
    return World.of(*servers, faults=FAULTS)


def lock_servers(kind: type[RaftNode]) -> list[RaftNode]:
    return [kind.basic(name, no_op=False, heartbeat_seconds=None) for name in SERVERS]


def one_term_and_four_entries(world: World) -> bool:
    """State constraint: only n1 leads. Two requests take two entries, and an expiry two more.

    The clients differ only by name, so it suffices that c1 comes first in the log.
    """
    for server in world.nodes(RaftNode):
        entries = server.log.entries
        if len(entries) > 4 or (entries and entries[0].operation.client != "c1"):
            return False
    return max_term(1, "n1")(world)


@slow
@bounded(by=state_sets(), within=one_term_and_four_entries)
def lock_with_expiry(kind: type[LockTable] = LockTable) -> World:
    """Two clients ask for the lock. Neither releases it, so a second grant needs an expiry."""
    servers = lock_servers(RaftNode)
    mutex = DistributedLock("mutex", servers, lease_seconds=LEASE_SECONDS)
    for server in servers:
        server.machine = kind(mutex.servers, LEASE_SECONDS)
    clients = [Script(name, acquire, mutex, "n1") for name in ("c1", "c2")]
    return World.of(*servers, *clients, faults=FAULTS)


@slow
@bounded(by=state_sets())
def crdt(kind: type[CRDTStore] = CRDTStore) -> World:
    """Two of the stores get a write to the same register."""
    stores = [kind(name) for name in SERVERS]
    first = Script("c1", send_requests, ("n1", Put("key", "x")))
    second = Script("c2", send_requests, ("n2", Put("key", "y")))
    # Convergence must also survive the loss of a message outside an outage.
    faults = replace(FAULTS, drops=1, droppable=SERVERS)
    return World.of(*stores, first, second, faults=faults)


one_leader_per_term = single_leader_per_term(raft)
fencing_tokens_increase = fencing_monotonic(lock_with_expiry)
replicas_converge = converges(crdt, value=states, updates=send_requests)
