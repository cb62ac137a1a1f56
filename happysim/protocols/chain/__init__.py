"""Chain replication and CRAQ: updates travel from head to tail, and the tail acknowledges them.

CRAQ is `ChainServer(..., reads=Reads.ANY)`.

**Source**: van Renesse and Schneider, *Chain replication for supporting high throughput and
availability*, OSDI 2004; Terrace and Freedman, *Object storage on CRAQ*, USENIX 2009.

**Assumes**: messages may be lost, delayed, reordered and duplicated. Servers crash, and restart
with what they have synced. Reads assume fail-stop servers: a removed server has crashed, knows of
its removal, or has an expired lease. Updates are safe without that assumption.

**Deviates**:

- The master is a single node with a disk, whereas the paper replicates it with Paxos.
- Links are unreliable, so updates are numbered, acknowledged and resent. Messages from other epochs
  are ignored.
- A joining server becomes the tail immediately, and serves once it has the state. If the state
  transfer discards an update that no other server has, it redirects that client to the head.
- A restarted server asks the master for the current chain before it serves reads. One that has not
  synced its first start takes itself for new, and only `has_leases=True` then makes it wait.
- A server keeps its latest state, the committed state and the updates between them, not the whole
  history. A CRAQ version is an update's number, and the state machine's `key` defines the objects.
"""

from happysim.protocols.chain.master import ChainMaster
from happysim.protocols.chain.messages import (
    Ack,
    Alive,
    AskVersion,
    Chain,
    CurrentChain,
    Entry,
    Failed,
    Forward,
    Hello,
    Here,
    Joined,
    Lease,
    Ping,
    Query,
    Reads,
    Redirect,
    Session,
    Snapshot,
    Update,
    Version,
    first_chain,
)
from happysim.protocols.chain.server import ChainServer
from happysim.protocols.machine import Journal, KeyedMachine

__all__ = [
    "Ack",
    "Alive",
    "AskVersion",
    "Chain",
    "ChainMaster",
    "ChainServer",
    "CurrentChain",
    "Entry",
    "Failed",
    "Forward",
    "Hello",
    "Here",
    "Joined",
    "Journal",
    "KeyedMachine",
    "Lease",
    "Ping",
    "Query",
    "Reads",
    "Redirect",
    "Session",
    "Snapshot",
    "Update",
    "Version",
    "first_chain",
]
