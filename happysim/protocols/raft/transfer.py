"""Leadership transfer: the leader hands over to a server that a client chooses.

**Source**: Ongaro, *Consensus: bridging theory and practice*, 2014, section 3.10.

**Assumes**: see `server.py`.

**Deviates**: the client gets its response once `TimeoutNow` has been sent, without waiting for the
election.

The leader stops taking requests, brings the target up to date, and sends it `TimeoutNow`. The other
servers vote despite the live leader (section 4.2.3). It is an ordinary election, and therefore as
safe as any other.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from happysim.model.host import Host
from happysim.model.script import Operation
from happysim.protocols.raft.messages import TimeoutNow, TransferRefused

if TYPE_CHECKING:
    from happysim.protocols.raft.server import RaftNode


@dataclass(frozen=True)
class Transfer:
    """A leadership transfer in progress to the server `to`, which `operation` requested.

    `told` is true once `TimeoutNow` has been sent.
    """

    to: str
    operation: Operation
    told: bool = False


def start_transfer(node: RaftNode, host: Host, operation: Operation, to: str) -> None:
    """Start handing the leadership to the server `to` (dissertation, section 3.10).

    The leader stops taking requests, and brings the log of `to` up to date.
    """
    if to == node.name:
        host.respond(True, to=operation)
    elif not node.configuration.has_vote(to):
        host.respond(TransferRefused(f"{to} has no vote"), to=operation)
    else:
        node.transfer = Transfer(to, operation)
        host.set_timer("transfer", seconds=node.election_seconds[1])
        if not maybe_send_timeout_now(node, host):
            node.send_entries(host, to)


def maybe_send_timeout_now(node: RaftNode, host: Host) -> bool:
    """Tell the transfer's target to start an election if its log is up to date.

    Return whether `TimeoutNow` was sent.
    """
    under_way = node.transfer
    if under_way is None or under_way.told:
        return False
    if not node.configuration.has_vote(under_way.to):
        abort_transfer(node, host, f"{under_way.to} has no vote any more")
        return False
    if node.match_index[under_way.to] < node.log.last_index:
        return False
    node.transfer = Transfer(under_way.to, under_way.operation, told=True)
    node.leases = False
    host.send(under_way.to, TimeoutNow(node.current_term))
    host.respond(True, to=under_way.operation)
    return True


def abort_transfer(node: RaftNode, host: Host, reason: str) -> None:
    """Abort the transfer, and send `reason` to its client if that is still waiting."""
    under_way = node.transfer
    node.transfer = None
    host.cancel_timer("transfer")
    if under_way is not None and not under_way.told:
        host.respond(TransferRefused(reason), to=under_way.operation)
