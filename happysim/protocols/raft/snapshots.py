"""Log compaction: snapshots that replace a prefix of the log.

**Source**: Ongaro, *Consensus: bridging theory and practice*, 2014, section 5, figure 5.3.

**Assumes**: see `server.py`.

**Deviates**: a snapshot is sent as one message, not in chunks, and is acknowledged like an
AppendEntries. Some entries that it covers stay in the log, for followers that lag slightly. No
snapshot is taken during a joint configuration, or before the membership is known.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from happysim.model.host import Host
from happysim.protocols.raft import clients, membership
from happysim.protocols.raft.log import Log
from happysim.protocols.raft.messages import InstallSnapshot, Snapshot
from happysim.protocols.session_expiry import in_order

if TYPE_CHECKING:
    from happysim.protocols.raft.server import RaftNode

# A stuck cluster whose log grows is not waiting for a snapshot; see `branch_distances.py`.
_LIMITS_END_NO_WAIT = True


def make(node: RaftNode, host: Host) -> Snapshot:
    """Return a snapshot of the applied state, the sessions and the configuration (section 5.1)."""
    sessions = tuple((client, *last) for client, last in in_order(node.sessions).items())
    index = node.commit_index
    configuration = membership.committed(node, host)
    return Snapshot(index, node.log.term_at(index), node.state, sessions, configuration)


def is_due(node: RaftNode, host: Host) -> bool:
    """Return whether enough entries have been applied to take a snapshot.

    None is due during a joint configuration, because the next leader may have to finish the change,
    and only the log entry identifies the client. This is brief: a leader appends the final
    configuration as soon as it knows that the joint one is committed.

    None is due before a joining server has learnt the membership either. The initial configuration
    is not in the log, so the receiver of such a snapshot would consider itself a non-member and
    never start an election.
    """
    every = node.snapshot_entries
    if every is None or node.commit_index - node.snapshot.index < every:
        return False
    known = membership.committed(node, host)
    return bool(known.voters) and not known.is_joint


def compact(node: RaftNode, host: Host) -> None:
    """Take a snapshot, and discard the entries that it covers (section 5.1)."""
    node.snapshot = node.make_snapshot(host)
    node.log.discard(node.commit_index - node.trailing_entries)
    node.persist(host)


def send(node: RaftNode, host: Host, peer: str) -> None:
    """Send the snapshot to `peer`, whose next entries have been discarded (section 5.3).

    The later entries follow. If the snapshot is lost, the follower rejects them.
    """
    host.send(peer, InstallSnapshot(node.current_term, node.snapshot))
    node.next_index[peer] = node.snapshot.index + 1


def install(node: RaftNode, host: Host, snapshot: Snapshot) -> None:
    """Install `snapshot`, and keep later entries if the log matches (dissertation, figure 5.3)."""
    if node.keeps_suffix(snapshot):
        node.log.discard(snapshot.index)
    else:
        applied = {client: number for client, number, _ in snapshot.sessions}
        for entry in node.log.entries:
            operation = entry.operation
            if operation is not None and entry.serial > applied.get(operation.client, 0):
                clients.notify_overwritten(node, host, entry)
        node.log = Log([], snapshot.index, snapshot.term)
    node.snapshot = snapshot
    restore(node, host)
    node.persist(host)


def restore(node: RaftNode, host: Host) -> None:
    """Rebuild the volatile state from the durable state. Only the snapshot counts as committed."""
    snapshot = node.snapshot
    node.state = snapshot.state if snapshot.index else node.machine.initial
    node.sessions = {client: (number, result) for client, number, result in snapshot.sessions}
    node.commit_index = snapshot.index
    node.configure(host)
    node.pending = {}
    for index, entry in enumerate(node.log.behind(snapshot.index), snapshot.index + 1):
        if entry.operation is not None:
            node.pending[entry.operation] = index
