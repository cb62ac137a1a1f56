"""Client requests: the leader gives each command a slot, and other servers forward or reject it.

**Source**: Lamport, *Paxos made simple*, 2001, section 3; Ongaro, *Consensus: bridging theory and
practice*, 2014, sections 6.2 and 6.3 (forwarded requests, commands applied once).

**Assumes**: see `server.py`.

**Deviates**: a server with `patient=True` holds a request that it cannot propose, and forwards it
to each new leader until it has applied it. A request that expects no response has no serial, so its
command may take effect more than once.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from happysim.model.host import Host
from happysim.model.script import Operation
from happysim.protocols import requests
from happysim.protocols.machine import deduplicate
from happysim.protocols.multi_paxos.messages import Entry
from happysim.protocols.requests import ClientRequest, Forwarded, Overwritten, answer

if TYPE_CHECKING:
    from happysim.protocols.multi_paxos.server import MultiPaxosNode


def route_request(
    node: MultiPaxosNode, host: Host, operation: Operation | None, request: ClientRequest
) -> None:
    """As the leader, propose `request` if it is new. Other servers respond with `NotLeader`.

    With `patient=True` they keep the request instead, and forward it to each new leader.
    """
    serial = 0
    if operation is not None:
        serial = operation.number if request.serial is None else request.serial
        if not is_new_command(node, host, operation, serial):
            return
    if node.is_leader:
        # Look for a duplicate among the open slots. Chosen ones are covered by the sessions.
        open_slots = node.log[node.chosen :]
        if operation is None or not any(e and e.operation == operation for e in open_slots):
            entry = Entry(node.ballot, request.command, operation, serial)
            node.propose(host, len(node.log) + 1, entry)
    elif node.patient:
        hold_request(node, host, Forwarded(operation, request))
    elif operation is not None:
        node.refuse(host, operation)


def is_new_command(node: MultiPaxosNode, host: Host, operation: Operation, serial: int) -> bool:
    """Return whether the client's command numbered `serial` has not been applied yet.

    For a retry of an applied command, resend the cached response.
    """
    is_new, answers = deduplicate(node.sessions, operation, serial)
    for asked, result in answers:
        answer(host, result, asked)
    return is_new


def hold_request(node: MultiPaxosNode, host: Host, asked: Forwarded) -> None:
    """Keep the client request `asked` until it is applied, and forward it to any known leader."""
    leader = None if node.leader == node.name else node.leader
    requests.add_held(node.held, asked, leader)
    if leader is not None:
        node.send(host, leader, asked)


def resubmit_held(node: MultiPaxosNode, host: Host) -> None:
    """Submit to a new leader the client requests that this server keeps until they are applied."""
    held, node.held = node.held, []
    for each in held:
        route_request(node, host, each.operation, each.request)


def drop_held(node: MultiPaxosNode, applied: Operation) -> None:
    """Stop resubmitting the client call `applied`, and earlier calls of the same client."""
    if node.held:
        node.held = requests.without_applied(node.held, applied)


def notify_overwritten(node: MultiPaxosNode, host: Host, entry: Entry) -> None:
    """Send `Overwritten` to the client of the replaced `entry`.

    A server with `patient=True` retries the command instead.
    """
    if entry.operation is None:
        return
    if node.patient:
        hold_request(
            node, host, Forwarded(entry.operation, ClientRequest(entry.command, entry.serial))
        )
    else:
        answer(host, Overwritten(), entry.operation)
