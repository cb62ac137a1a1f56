"""Multi-leader replication: every leader accepts writes, and all eventually converge.

**Source**: DeCandia et al., *Dynamo: Amazon's highly available key-value store*, SOSP 2007,
sections 4.4 and 4.7; Preguiça et al., PODC 2012 (dotted version vectors); Demers et al., *Epidemic
algorithms for replicated database maintenance*, PODC 1987; Terry et al., *Session guarantees for
weakly consistent replicated data*, PDIS 1994.

**Assumes**: messages may be lost, delayed, reordered and duplicated. Leaders crash, and restart
with what they have synced. Membership is fixed. A client script has one outstanding request at a
time.

**Deviates**:

- Every leader stores every key and responds alone. There are no preference lists or quorums.
- Tombstones are never collected, because a late message could resurrect the key.
- One Merkle tree covers all keys, and is computed on demand.
- A dot holds a Lamport or hybrid timestamp instead of a counter.
"""

from happysim.protocols.multi_leader.messages import (
    Compare,
    Delete,
    Done,
    Equal,
    Found,
    Get,
    Leaf,
    NotYet,
    Push,
    Put,
)
from happysim.protocols.multi_leader.node import MultiLeaderNode
from happysim.protocols.multi_leader.records import Context, Record, Version
from happysim.protocols.multi_leader.resolvers import LastWriterWins, Merged, Resolver, Siblings

__all__ = [
    "Compare",
    "Context",
    "Delete",
    "Done",
    "Equal",
    "Found",
    "Get",
    "LastWriterWins",
    "Leaf",
    "Merged",
    "MultiLeaderNode",
    "NotYet",
    "Push",
    "Put",
    "Record",
    "Resolver",
    "Siblings",
    "Version",
]
