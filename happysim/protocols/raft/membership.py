"""Membership changes: adding and removing servers while the cluster runs.

**Source**: Ongaro, *Consensus: bridging theory and practice*, 2014, sections 4.1 (single-server
changes), 4.2 and 4.3 (joint consensus); and Ongaro's later correction (*bug in single-server
membership changes*, raft-dev, 2015): a leader must commit an entry of its own term before it
changes the configuration.

**Assumes**: see `server.py`.

**Deviates**: section 4.2.1 catches a new server up in rounds before it can vote. Here it is first
added as a learner, in a separate change. It cannot become a voter until it has all committed
entries, or keeps up with the growing log.

A configuration is a log entry. A server uses the latest one in its log, committed or not, and
reverts to the previous one if that entry is removed.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from happysim.model.host import Host
from happysim.model.script import Operation
from happysim.protocols.raft.configuration import Configuration
from happysim.protocols.raft.messages import ChangeMembership, ChangeRefused, Entry

if TYPE_CHECKING:
    from happysim.protocols.raft.server import RaftNode


def first_configuration(node: RaftNode, host: Host) -> Configuration:
    """Return the initial configuration, which is empty for a joining server (section 4.4)."""
    if node.joins:
        return Configuration()
    others = host.peers if node.peers is None else node.peers
    return Configuration(frozenset((node.name, *others)))


def configuration_at(node: RaftNode, host: Host, index: int) -> tuple[int, Configuration]:
    """Return the index and value of the latest configuration up to `index` (section 4.1).

    The index is 0 if that configuration is the initial one or comes from the snapshot.
    """
    for at in range(min(index, node.log.last_index), node.log.offset, -1):
        command = node.log.entry(at).command
        if isinstance(command, Configuration):
            return at, command
    if node.snapshot.configuration is not None:
        return 0, node.snapshot.configuration
    return 0, first_configuration(node, host)


def committed(node: RaftNode, host: Host) -> Configuration:
    """Return the latest configuration that this server knows to be committed."""
    if node.configuration_index <= node.commit_index:
        return node.configuration
    return configuration_at(node, host, node.commit_index)[1]


def adopt(node: RaftNode, index: int, configuration: Configuration) -> None:
    """Switch to `configuration` at `index`. A leader starts tracking new members (section 4.1)."""
    node.configuration, node.configuration_index = configuration, index
    if node.is_leader:
        members = configuration.members - {node.name}
        node.next_index = {
            each: node.next_index.get(each, node.log.last_index) for each in sorted(members)
        }
        node.match_index = {each: node.match_index.get(each, 0) for each in sorted(members)}
        node.probing &= members


def may_campaign(node: RaftNode, host: Host) -> bool:
    """Return whether this server may start an election (section 4.2.2).

    A removed server may do so until it knows that its removal is committed, because it may be the
    only one with that entry.
    """
    if node.configuration.has_vote(node.name):
        return True
    if node.configuration_index <= node.commit_index:
        return False
    return configuration_at(node, host, node.configuration_index - 1)[1].has_vote(node.name)


def propose_change(node: RaftNode, host: Host, operation: Operation, entry: Entry) -> None:
    """Append the configuration of `entry`, or respond with `ChangeRefused` (section 4.1).

    It is appended even if it seems to be in force already, because a newer leader may have changed
    the configuration without this one knowing.
    """
    target: Configuration = entry.command
    reason = rejection_reason(node, host, target)
    if reason is None:
        node.append(host, replace(entry, command=node.next_step(target)))
    else:
        host.respond(ChangeRefused(reason), to=operation)


def finish_change(node: RaftNode, host: Host) -> None:
    """Finish a membership change on the leader, once the current configuration is committed.

    After a joint configuration it appends the final one, whose commit responds to the client
    (section 4.3). If the leader is no longer a voter, it steps down (section 4.2.2).
    """
    index = node.configuration_index
    if index > node.commit_index:
        return
    if node.configuration.is_joint:
        if node.has_committed_in_term():
            # The entry is still in the log (see `snapshots.is_due`), and identifies the client.
            asked = node.log.entry(index)
            settled = replace(asked, term=node.current_term, command=node.configuration.settled)
            node.append(host, settled)
    elif not node.configuration.has_vote(node.name):
        node.become_follower(host)


def rejection_reason(node: RaftNode, host: Host, target: Configuration) -> str | None:
    """Return why this leader may not change to `target` now, or None if it may."""
    if not node.has_committed_in_term():
        return f"{node.name} has committed nothing in term {node.current_term} yet; ask again"
    if node.configuration_index > node.commit_index:
        return f"the change at index {node.configuration_index} is not committed yet; ask again"
    unknown = sorted(target.members - {node.name, *host.peers})
    if unknown:
        return f"there is no server {', '.join(unknown)}"
    reason = node.configuration.objection_to(target, node.joint_consensus)
    if reason is None and node.learners_first:
        late = sorted(each for each in target.voters if not node.has_caught_up(each))
        if late:
            reason = (
                f"{', '.join(late)} must hold what is committed before having a vote; "
                "make it a learner and ask again"
            )
    return reason


def has_caught_up(node: RaftNode, server: str) -> bool:
    """Return whether `server` can become a voter without stalling the cluster (section 4.2.1).

    Under load a server always lacks some entry. That is acceptable if it has responded since the
    last quorum check (so only with `check_quorum`), and one more message would bring it up to date.
    """
    if node.configuration.has_vote(server):
        return True
    held = node.match_index.get(server, -1)
    if held >= node.commit_index:
        return True
    keeps_up = held > 0 and server in node.heard and server not in node.probing
    return keeps_up and node.next_index[server] + node.max_entries > node.log.last_index


def target_of(request: ChangeMembership) -> Configuration:
    """Return the configuration that `request` asks for."""
    return Configuration(frozenset(request.voters), frozenset(request.learners))
