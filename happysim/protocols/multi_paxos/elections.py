"""Leader election: phase 1 of Paxos, for all slots at once.

**Source**: Lamport, *Paxos made simple*, 2001, section 3.

**Assumes**, **Deviates**: see `server.py`.
"""

from __future__ import annotations

import enum
from dataclasses import replace
from typing import TYPE_CHECKING

from happysim.model.host import Host
from happysim.protocols import rounds
from happysim.protocols.ballot import Ballot
from happysim.protocols.multi_paxos import clients
from happysim.protocols.multi_paxos.messages import Entry, Prepare, Promise, Rejected

if TYPE_CHECKING:
    from happysim.protocols.multi_paxos.server import MultiPaxosNode


class Role(enum.StrEnum):
    """A server's current role."""

    FOLLOWER = "follower"
    CANDIDATE = "candidate"
    LEADER = "leader"


def prepare(node: MultiPaxosNode, host: Host) -> None:
    """Phase 1a: start a new ballot, and send `Prepare` for all slots not known to be chosen."""
    node.ballot = Ballot(node.ballot.round + 1, host.name)
    node.role, node.leader = Role.CANDIDATE, None
    node.promised_by, node.reported = set(), {}
    node.attempts += 1
    node.set_election_timer(host)
    # This server's own promise counts towards the quorum, so it must be on disk.
    node.persist(host)
    node.send_all(host, Prepare(node.ballot, node.chosen + 1))
    node.take_promise(host, host.name, promise_from(node, node.chosen + 1))


def handle_prepare(node: MultiPaxosNode, host: Host, sender: str, request: Prepare) -> None:
    """Phase 1b: promise the ballot of `request`, and report the accepted entries."""
    if node.observe(host, request.ballot):
        node.send(host, sender, promise_from(node, request.first))
    else:
        node.send(host, sender, Rejected(node.ballot))


def promise_from(node: MultiPaxosNode, first: int) -> Promise:
    """Return a promise of the current ballot, with the entries accepted from slot `first` on."""
    slots = range(first, len(node.log) + 1)
    held = [(slot, entry) for slot in slots if (entry := node.at(slot)) is not None]
    return Promise(node.ballot, tuple(held))


def handle_promise(node: MultiPaxosNode, host: Host, sender: str, promised: Promise) -> None:
    """Count a promise for the current ballot, and become the leader once there is a quorum."""
    if node.role is not Role.CANDIDATE or promised.ballot != node.ballot:
        return
    node.promised_by.add(sender)
    for slot, entry in promised.entries:
        known = node.reported.get(slot)
        if known is None or entry.ballot > known.ballot:
            node.reported[slot] = entry
    # Sort by slot, so that the order of arrival is not part of the state.
    node.reported = dict(sorted(node.reported.items()))
    if node.is_quorum(host, node.phase_1, node.promised_by):
        node.lead(host)


def become_leader(node: MultiPaxosNode, host: Host) -> None:
    """Become the leader: propose again the entries that the promises reported.

    No-ops fill the gaps between them (*Paxos made simple*, section 3).
    """
    reported, node.reported, node.promised_by = node.reported, {}, set()
    node.role, node.leader, node.attempts = Role.LEADER, host.name, 0
    host.cancel_timer("election")
    for slot in range(node.chosen + 1, max(reported, default=0) + 1):
        entry = reported.get(slot, Entry(node.ballot))
        node.propose(host, slot, replace(entry, ballot=node.ballot))
    clients.resubmit_held(node, host)
    rounds.start_round(host, node.machine)
    if node.heartbeat_seconds is not None:
        node.beat(host)
