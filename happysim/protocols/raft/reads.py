"""Read index and lease reads: the leader confirms its leadership, and bypasses the log.

**Source**: Ongaro, *Consensus: bridging theory and practice*, 2014, section 6.4 (the read index)
and 6.4.1 (leases).

**Assumes**: see `server.py`; and with leases, that no clock's rate is off by more than the fraction
`clock_drift`.

**Deviates**: confirmation rounds have their own messages, so AppendEntries needs no round number.
They count as heartbeats. Followers do not serve reads, but reject or forward them.

The leader must have committed an entry of its own term, so that its state includes all earlier
commits. It then asks a quorum to confirm its leadership in a new round, because responses to
messages sent before the read prove nothing about the time since.

With leases it starts a round with each heartbeat, and serves reads immediately for a while after a
quorum has responded. Those servers elect no other leader until their election timers fire.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from happysim.errors import ProtocolError
from happysim.model.commands import InvalidRequest, Rejected
from happysim.model.host import Host
from happysim.model.script import Operation
from happysim.protocols.machine import Addressed, apply_command, is_service
from happysim.protocols.raft.configuration import quorum_index
from happysim.protocols.raft.messages import Probe
from happysim.protocols.requests import NotLeader

if TYPE_CHECKING:
    from happysim.protocols.raft.server import RaftNode


@dataclass(frozen=True)
class PendingRead:
    """A read that waits until a quorum confirms the leadership in the probe numbered `round`."""

    operation: Operation
    command: Any
    round: int


def start_read(node: RaftNode, host: Host, operation: Operation, command: Any) -> None:
    """Serve a read at once under a lease, or queue it and ask a quorum to confirm the leadership.

    This is the read index algorithm (dissertation, section 6.4).
    """
    if has_lease(node, host) and node.has_committed_in_term():
        host.respond(result_of(node, operation, command), to=operation)
        return
    if any(read.operation == operation for read in node.reads):
        return  # A duplicate of the request.
    next_round(node, host)
    node.reads.append(PendingRead(operation, command, node.round))
    serve_confirmed(node, host)


def next_round(node: RaftNode, host: Host) -> None:
    """Start a new round of probes, which ask the voters to confirm that this server still leads.

    A lease that they grant starts at this moment.
    """
    node.round += 1
    if node.leases:
        node.asked_at[node.round] = host.now
        extend_lease(node)  # A cluster of one has no response to wait for.
    send_probe(node, host)


def on_heartbeat(node: RaftNode, host: Host) -> None:
    """On a heartbeat, probe the voters again, to renew the read lease or confirm pending reads."""
    if node.leases:
        next_round(node, host)
    elif node.reads:
        send_probe(node, host)


def handle_probe_reply(node: RaftNode, host: Host, sender: str, number: int) -> None:
    """Record that `sender` confirmed the leadership in probe round `number`; serve ready reads."""
    node.rounds[sender] = max(node.rounds.get(sender, 0), number)
    if node.leases:
        extend_lease(node)
    serve_confirmed(node, host)


def extend_lease(node: RaftNode) -> None:
    """Extend the lease by the shortest election timeout, less clock drift (section 6.4.1).

    The lease counts from when the probe was sent, because followers reset their timers on receipt.
    """
    newest = confirmed(node)
    span = int(node.lease_seconds() * 10**9)
    for number in [each for each in node.asked_at if each <= newest]:
        until = node.asked_at.pop(number) + span
        node.lease_until = until if node.lease_until is None else max(node.lease_until, until)


def has_lease(node: RaftNode, host: Host) -> bool:
    """Return whether the lease is valid, so that no other leader can have been elected.

    There is no lease until a round is confirmed, whatever the clock reads. There is also none after
    `TimeoutNow` was sent in this term, even if the transfer was aborted, because that message may
    arrive late and its election ignores the live leader.
    """
    return node.leases and node.lease_until is not None and host.now < node.lease_until


def send_probe(node: RaftNode, host: Host) -> None:
    """Ask the other voters to confirm that this server still leads, in the current probe round."""
    host.broadcast(Probe(node.current_term, node.round), to=node.rivals())


def serve_confirmed(node: RaftNode, host: Host) -> None:
    """Serve each queued read for which a quorum has since confirmed this server's leadership.

    Reads also wait until an entry of this term is committed (dissertation, section 6.4). Entries
    are applied as they commit, so the state includes everything committed before the read.
    """
    while node.reads and node.has_committed_in_term() and node.is_confirmed(node.reads[0].round):
        read = node.reads.pop(0)
        host.respond(result_of(node, read.operation, read.command), to=read.operation)


def confirmed(node: RaftNode) -> int:
    """Return the latest round of probes in which a quorum has confirmed this leader."""
    return quorum_index(node.electorates(), {**node.rounds, node.name: node.round})


def result_of(node: RaftNode, operation: Operation, command: Any) -> Any:
    """Return the result of the read-only `command`, or `InvalidRequest` if it changes the state."""
    if is_service(node.machine):
        after, result = apply_command(node.machine, node.state, Addressed(command, operation))
        if not isinstance(result, Rejected):
            result = dict(result).get(operation)  # A deferred response changes the state.
    else:
        after, result = apply_command(node.machine, node.state, command)
    if after is not node.state and after != node.state:
        return InvalidRequest(
            ProtocolError.__name__,
            f"{command!r} changes the state, so it is not a read; send it in a ClientRequest",
        )
    return result


def reject_pending(node: RaftNode, host: Host) -> None:
    """Reject all pending reads on stepping down. They have no effect, so retrying is safe."""
    for read in node.reads:
        host.respond(NotLeader(None), to=read.operation)
    node.reads, node.rounds, node.round = [], {}, 0
    node.leases, node.asked_at, node.lease_until = False, {}, None
