"""Client requests: routing to the leader, and exactly-once execution.

**Source**: Ongaro, *Consensus: bridging theory and practice*, 2014, sections 6.2 and 6.3.

**Assumes**: see `server.py`.

**Deviates**: clients do not register sessions. They are identified by name, and the last command of
each is cached (see `session_expiry.py` for expiry). An operation that is already in the log is not
appended again. A server with `patient=True` holds a request that it cannot serve, and forwards it
to each new leader until it has applied it; the dissertation leaves retries to the client. A request
that expects no response has no serial, so its command may take effect more than once.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from happysim.model.host import Host
from happysim.model.script import Operation
from happysim.protocols import requests
from happysim.protocols.machine import deduplicate
from happysim.protocols.raft import membership, reads, transfer
from happysim.protocols.raft.configuration import Configuration
from happysim.protocols.raft.messages import (
    ChangeMembership,
    Entry,
    ReadRequest,
    TransferLeadership,
)
from happysim.protocols.requests import (
    ClientRequest,
    Forwarded,
    Overwritten,
    answer,
    operation_of,
    operation_of_script,
)

if TYPE_CHECKING:
    from happysim.protocols.raft.server import RaftNode

AnyRequest = ClientRequest | ReadRequest | ChangeMembership | TransferLeadership


def handle_request(node: RaftNode, host: Host, client: str, request: AnyRequest) -> None:
    """Handle a `request` that comes directly from `client`."""
    if isinstance(request, ClientRequest):
        route_request(node, host, operation_of(host, client, request), request, hops=0)
        return
    route_request(node, host, operation_of_script(host, client, request), request, hops=0)


def route_request(
    node: RaftNode, host: Host, operation: Operation | None, request: AnyRequest, hops: int
) -> None:
    """Serve `request` as the leader; otherwise hold, forward or reject it (section 6.2).

    Only a server with `patient=True` holds it, for the next leader. `hops` is 0 if the request
    comes directly from its client, and 1 if it was forwarded.
    """
    entry = entry_for(node, operation, request)
    if entry is not None and not is_new_command(node, host, entry):
        return
    if node.is_leader and node.transfer is None:
        serve(node, host, operation, request, entry)
    elif node.patient and isinstance(request, ClientRequest):
        hold_request(node, host, Forwarded(operation, request))
    elif node.forward and hops == 0 and node.leader not in (None, node.name):
        host.send(node.leader, Forwarded(operation, request))
    elif operation is not None:
        node.refuse(host, operation)


def serve(
    node: RaftNode,
    host: Host,
    operation: Operation | None,
    request: AnyRequest,
    entry: Entry | None,
) -> None:
    """Start the read, leadership transfer, membership change or command that `request` asks for.

    `node` is the leader. `entry` is the log entry for `request`, or None if it needs none.
    """
    match request:
        case ReadRequest(command) if operation is not None:
            reads.start_read(node, host, operation, command)
        case TransferLeadership(to) if operation is not None:
            transfer.start_transfer(node, host, operation, to)
        case ChangeMembership() if entry is not None and operation is not None:
            membership.propose_change(node, host, operation, entry)
        case ClientRequest() if entry is not None:
            node.append(host, entry)


def entry_for(node: RaftNode, operation: Operation | None, request: AnyRequest) -> Entry | None:
    """Return the log entry for `request`, or None if it needs none."""
    if isinstance(request, ReadRequest | TransferLeadership):
        return None
    if operation is None:
        command = request.command if isinstance(request, ClientRequest) else None
        return Entry(node.current_term, command)
    serial = operation.number if request.serial is None else request.serial
    if isinstance(request, ChangeMembership):
        return Entry(node.current_term, membership.target_of(request), operation, serial)
    return Entry(node.current_term, request.command, operation, serial)


def is_new_command(node: RaftNode, host: Host, entry: Entry) -> bool:
    """Return whether the command of `entry` is neither in the log nor applied (section 6.3).

    For a retry of an applied command, resend the cached response.
    """
    operation = entry.operation
    if operation is None:
        return True
    if operation in node.pending:
        return False  # A duplicate. The leader that commits the entry will respond.
    is_new, answers = deduplicate(node.sessions, operation, entry.serial)
    for asked, result in answers:
        answer(host, result, asked)
    return is_new


# -- patient servers -----------------------------------------------------------------------------


def hold_request(node: RaftNode, host: Host, asked: Forwarded) -> None:
    """Keep the client request `asked` until it is applied, and forward it to any known leader."""
    leader = None if node.leader == node.name else node.leader
    requests.add_held(node.kept, asked, leader)
    if leader is not None:
        host.send(leader, asked)


def resubmit_held(node: RaftNode, host: Host) -> None:
    """Submit to a new leader the client requests that this server keeps until they are applied."""
    kept, node.kept = node.kept, []
    for each in kept:
        route_request(node, host, each.operation, each.request, hops=1)


def drop_held(node: RaftNode, applied: Operation) -> None:
    """Stop resubmitting the client call `applied`, and earlier calls of the same client."""
    if node.kept:
        node.kept = requests.without_applied(node.kept, applied)


def notify_overwritten(node: RaftNode, host: Host, entry: Entry) -> None:
    """Send `Overwritten` to the client of the removed `entry`.

    A server with `patient=True` retries the command instead.
    """
    if entry.operation is None:
        return
    if node.patient and not isinstance(entry.command, Configuration):
        request = ClientRequest(entry.command, entry.serial)
        hold_request(node, host, Forwarded(entry.operation, request))
    else:
        answer(host, Overwritten(), entry.operation)
