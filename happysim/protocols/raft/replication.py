"""Log replication: sending AppendEntries, merging them, and handling the responses.

**Source**: Ongaro and Ousterhout, *In search of an understandable consensus algorithm (extended
version)*, 2014, section 5.3; Ongaro, *Consensus: bridging theory and practice*, 2014, section
10.2.2 (pipelining).

**Assumes**, **Deviates**: see `server.py`.

The leader replicates to each follower in one of two modes. When pipelining, it assumes that
messages arrive, and advances next_index as it sends. After a rejection it probes, and moves
next_index only when the follower responds.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from happysim.model.host import Host
from happysim.protocols.raft import applying, clients, snapshots, transfer
from happysim.protocols.raft.log import Log
from happysim.protocols.raft.messages import AppendEntries, AppendEntriesRefusal

if TYPE_CHECKING:
    from happysim.protocols.raft.server import RaftNode


def send_entries(node: RaftNode, host: Host, peer: str) -> None:
    """Send `peer` the entries from its next_index on, if any (figure 2, leaders)."""
    log, previous = node.log, node.next_index[peer] - 1
    if previous < log.offset:
        snapshots.send(node, host, peer)
        return
    term, entries = log.term_at(previous), log.behind(previous, node.max_entries)
    host.send(peer, AppendEntries(node.current_term, previous, term, entries, node.commit_index))
    if is_pipelining(node, peer):
        node.next_index[peer] += len(entries)


def is_pipelining(node: RaftNode, peer: str) -> bool:
    """Return whether the leader is pipelining to `peer`, rather than probing."""
    return node.pipeline and peer not in node.probing


def handle_success(node: RaftNode, host: Host, peer: str, index: int) -> None:
    """Handle a successful AppendEntries, after which the log of `peer` matches up to `index`.

    Advance its next_index and match_index, and send any unsent entries (figure 2).
    """
    following = node.next_index[peer]
    unsent = following if is_pipelining(node, peer) else following + node.max_entries
    # Without pipelining, a duplicate must not cause another request, or the duplicates of that
    # would multiply with each batch: the Sorcerer's Apprentice syndrome of RFC 1123.
    is_duplicate = index < following and index <= node.match_index[peer]
    more = unsent <= node.log.last_index and (node.pipeline or not is_duplicate)
    node.probing.discard(peer)
    node.next_index[peer] = max(following, index + 1)
    if index > node.match_index[peer]:
        node.match_index[peer] = index
        applying.advance_commit_index(node, host)
        # The commit may have removed the peer or this server from the cluster.
        if node.transfer is not None:
            transfer.maybe_send_timeout_now(node, host)
    if more and peer in node.next_index:
        node.send_entries(host, peer)


def handle_rejection(node: RaftNode, host: Host, peer: str, refusal: AppendEntriesRefusal) -> None:
    """Lower next_index of `peer` after a log mismatch, and retry (figure 2, leaders)."""
    if is_current_rejection(node, peer, refusal.index):
        if node.pipeline:
            node.probing.add(peer)
        node.next_index[peer] = common_index(node.log, refusal) + 1
        node.send_entries(host, peer)


def is_current_rejection(node: RaftNode, peer: str, index: int) -> bool:
    """Return whether an AppendEntries rejection at `index` is neither late nor a duplicate."""
    if is_pipelining(node, peer):
        return index > node.match_index[peer]
    return node.next_index[peer] == index + 1


def common_index(log: Log, refusal: AppendEntriesRefusal) -> int:
    """Return the last index at which the logs may match, according to `refusal`.

    Each rejection skips a whole term (end of section 5.3).
    """
    shared = log.last_of_term(refusal.conflict_term) if refusal.conflict_term else 0
    return min(shared or refusal.first_index - 1, refusal.index - 1)


# -- the follower ---------------------------------------------------------------------------------


def append_entries(node: RaftNode, host: Host, request: AppendEntries) -> None:
    """Append the entries of `request`, and truncate the log only on a conflict (figure 2)."""
    changed = False
    for index, entry in enumerate(request.entries, request.prev_index + 1):
        if node.log.agrees(index, entry.term):
            continue
        if index <= node.log.last_index:
            truncate(node, host, index)
        node.record(host, entry)
        changed = True
    if changed:
        node.persist(host)


def truncate(node: RaftNode, host: Host, index: int) -> None:
    """Delete the entry at `index` and all that follow, and notify their clients (figure 2)."""
    for entry in node.log.truncate(index):
        if entry.operation is not None:
            node.pending.pop(entry.operation, None)
            clients.notify_overwritten(node, host, entry)
    if node.configuration_index >= index:
        node.configure(host)


def rejection_for(log: Log, term: int, index: int) -> AppendEntriesRefusal:
    """Return a follower's rejection of an AppendEntries that does not match `log` at `index`.

    `term` is the follower's current term. The rejection also names the term of the conflicting
    entry, so that the leader can skip it (section 5.3).
    """
    conflict_term, first_index = 0, log.last_index + 1
    if index < first_index:
        conflict_term, first_index = log.term_at(index), log.first_of_same_term(index)
    return AppendEntriesRefusal(term, index, conflict_term, first_index)
