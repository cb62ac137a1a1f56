"""Multi-Paxos: a replicated log in which Paxos chooses each slot, under one leader at a time.

**Source**: Lamport, *Paxos made simple*, 2001, section 3; van Renesse and Altinbuken, *Paxos made
moderately complex*, 2015.

**Assumes**: messages may be lost, delayed, reordered and duplicated. Servers crash, and restart
with what they have synced. Membership is fixed. A client has one outstanding command at a time.

**Deviates**:

- Every server is a proposer, an acceptor and a learner. It promises any higher ballot that it sees.
- Only the leader counts acceptances. The others learn what is chosen from each `Accept` and
  `Heartbeat`, and ask for entries that they did not accept in that ballot.
- A leader that makes no progress steps down.
- A client whose command loses its slot receives `Overwritten`.
- Reads go through the log. There are no leases, snapshots or membership changes, and no limit on
  open slots.

The submodule `server` gives the details.
"""

from happysim.protocols.multi_paxos.elections import Role
from happysim.protocols.multi_paxos.messages import (
    Accept,
    Accepted,
    Chosen,
    Entry,
    Heartbeat,
    Missing,
    Prepare,
    Promise,
    Rejected,
)
from happysim.protocols.multi_paxos.server import MultiPaxosNode
from happysim.protocols.requests import (
    Answered,
    ClientRequest,
    Forwarded,
    NotLeader,
    OldSerial,
    Overwritten,
)

__all__ = [
    "Accept",
    "Accepted",
    "Answered",
    "Chosen",
    "ClientRequest",
    "Entry",
    "Forwarded",
    "Heartbeat",
    "Missing",
    "MultiPaxosNode",
    "NotLeader",
    "OldSerial",
    "Overwritten",
    "Prepare",
    "Promise",
    "Rejected",
    "Role",
]
