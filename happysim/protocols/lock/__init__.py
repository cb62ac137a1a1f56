"""Distributed locks with leases and fencing tokens.

`DistributedLock` replicates a `LockTable` with Raft or Multi-Paxos. `LockServer` is a single
server. `FencedStore` checks the tokens of either.

**Source**: Burrows, *The Chubby lock service for loosely-coupled distributed systems*, OSDI 2006,
sections 2.4 and 2.8; Gray and Cheriton, *Leases*, SOSP 1989; Kleppmann, *How to do distributed
locking*, 2016.

**Assumes**: messages may be lost, delayed, reordered and duplicated. Nodes crash, and restart with
what they have synced. A client of `DistributedLock` has one outstanding operation at a time. A
client of `LockServer` never reuses a hold number, even after a restart.

**Deviates**:

- Leases age in rounds of `lease_seconds`, and expire at the second end of a round without a
  renewal. In a cluster, the leader ends each round by proposing `Expire`, so all servers expire a
  lease at the same log position. A new leader starts a full round.
- Each hold has its own lease; sessions have none. So a hold whose release was lost expires, even if
  its client keeps acquiring the lock.
- One counter supplies the tokens of all locks. There is no lock-delay.
- `LockServer` keeps leases in memory, and grants again immediately after a restart. Its durable
  tokens make that safe for a store that checks them.
"""

from happysim.protocols.lock.commands import (
    AcquireLock,
    Expire,
    ReleaseLock,
    RenewLock,
    TryLock,
    WithdrawLock,
)
from happysim.protocols.lock.distributed import DistributedLock
from happysim.protocols.lock.grant import Grant, HeldLock, LockBusy, Withdrawn
from happysim.protocols.lock.messages import (
    Acquire,
    FencedWrite,
    LockGrant,
    LockLost,
    Release,
    Released,
    Renew,
    Renewed,
    WriteAccepted,
    WriteRefused,
)
from happysim.protocols.lock.server import Lease, LockServer, Waiter
from happysim.protocols.lock.store import FencedStore
from happysim.protocols.lock.table import Held, Locks, LockTable, Waiting

__all__ = [
    "Acquire",
    "AcquireLock",
    "DistributedLock",
    "Expire",
    "FencedStore",
    "FencedWrite",
    "Grant",
    "Held",
    "HeldLock",
    "Lease",
    "LockBusy",
    "LockGrant",
    "LockLost",
    "LockServer",
    "LockTable",
    "Locks",
    "Release",
    "ReleaseLock",
    "Released",
    "Renew",
    "RenewLock",
    "Renewed",
    "TryLock",
    "Waiter",
    "Waiting",
    "WithdrawLock",
    "Withdrawn",
    "WriteAccepted",
    "WriteRefused",
]
