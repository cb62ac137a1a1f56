"""Committing entries that a majority holds, applying them in order, and responding to clients.

**Source**: Ongaro and Ousterhout, *In search of an understandable consensus algorithm (extended
version)*, 2014, figure 2 and sections 5.3 and 5.4; Ongaro, *Consensus: bridging theory and
practice*, 2014, section 6.3 (a command that is repeated is applied once).

**Assumes**, **Deviates**: see `server.py`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from happysim.model.host import Host
from happysim.protocols import machine
from happysim.protocols.raft import clients, membership, reads, snapshots
from happysim.protocols.raft.configuration import Configuration, quorum_index
from happysim.protocols.session_expiry import store_session

if TYPE_CHECKING:
    from happysim.protocols.raft.server import RaftNode


def advance_commit_index(node: RaftNode, host: Host) -> None:
    """Commit up to the last entry that a majority holds, if it is of this term (figure 2)."""
    held = {**node.match_index, node.name: node.log.last_index}
    index = quorum_index(node.electorates(), held)
    if index > node.commit_index and node.may_commit(index):
        node.commit(host, index)
        if node.reads:
            reads.serve_confirmed(node, host)


def commit(node: RaftNode, host: Host, index: int) -> None:
    """Commit and apply the entries up to `index`, in order (figure 2, all servers)."""
    before = node.commit_index
    while node.commit_index < index:
        node.commit_index += 1
        apply(node, host, node.commit_index)
    if before < node.commit_index and node.is_leader:
        membership.finish_change(node, host)
    if snapshots.is_due(node, host):
        snapshots.compact(node, host)


def apply(node: RaftNode, host: Host, index: int) -> None:
    """Apply the entry at `index` to the state machine, and respond to its client.

    A retried command is applied only once (dissertation, section 6.3).
    """
    entry = node.log.entry(index)
    operation = entry.operation
    if operation is None:
        if entry.command is not None:
            execute(node, host, index)
        return
    node.pending.pop(operation, None)
    clients.drop_held(node, operation)
    if isinstance(entry.command, Configuration) and entry.command.is_joint:
        return  # The client gets its response when the final configuration commits.
    is_new, answers = machine.deduplicate(node.sessions, operation, entry.serial)
    if is_new:
        execute(node, host, index)
    for asked, result in answers:
        node.answer(host, index, asked, result)


def execute(node: RaftNode, host: Host, index: int) -> None:
    """Execute the new command at `index`, and send the responses that become due."""
    entry = node.log.entry(index)
    if isinstance(entry.command, Configuration):
        if entry.operation is not None:
            store_session(node.sessions, entry.operation.client, (entry.serial, entry.command))
            node.answer(host, index, entry.operation, entry.command)
        return
    node.state, answers = machine.execute(
        node.machine,
        node.state,
        node.sessions,
        entry.command,
        entry.operation,
        entry.serial,
        position=index,
    )
    for operation, result in answers:
        node.answer(host, index, operation, result)
