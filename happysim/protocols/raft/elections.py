"""Leader election, with pre-vote and the leader's quorum check.

**Source**: Ongaro and Ousterhout, *In search of an understandable consensus algorithm (extended
version)*, 2014, figure 2 and section 5.2; Ongaro, *Consensus: bridging theory and practice*, 2014,
sections 4.2.3 (followers of a live leader ignore candidates), 6.2 (a leader without a quorum steps
down) and 9.6 (pre-vote).

**Assumes**: see `server.py`.

**Deviates**: a denied vote gets no response, unless the candidate's term is out of date.
"""

from __future__ import annotations

import enum
from typing import TYPE_CHECKING

from happysim.model.host import Host
from happysim.protocols import rounds
from happysim.protocols.raft import clients, membership
from happysim.protocols.raft.messages import (
    Entry,
    NewerTerm,
    PreVote,
    PreVoteGranted,
    RequestVote,
    RequestVoteAtOnce,
    Vote,
)

if TYPE_CHECKING:
    from happysim.protocols.raft.server import RaftNode

AnyVote = RequestVote | RequestVoteAtOnce


class Role(enum.StrEnum):
    """A server's current role."""

    FOLLOWER = "follower"
    PRE_CANDIDATE = "pre_candidate"
    CANDIDATE = "candidate"
    LEADER = "leader"


def campaign(node: RaftNode, host: Host) -> None:
    """Start a pre-vote or an election, if this server may be a candidate (figure 2)."""
    node.hears_leader, node.leader = False, None
    if not membership.may_campaign(node, host):
        node.set_election_timer(host)
    elif node.pre_vote:
        node.ask_around(host)
    else:
        start_election(node, host)


def start_pre_vote(node: RaftNode, host: Host) -> None:
    """Ask whether a majority would vote for this server in the next term (dissertation, 9.6)."""
    node.role = Role.PRE_CANDIDATE
    node.votes = {node.name}
    node.set_election_timer(host)
    request = PreVote(node.current_term + 1, node.log.last_index, node.log.last_term)
    host.broadcast(request, to=node.rivals())
    tally_votes(node, host)


def handle_pre_vote(node: RaftNode, host: Host, sender: str, request: PreVote) -> None:
    """Respond to `request` as to a RequestVote, without changing state (dissertation, 9.6).

    If the requested term has already begun, the sender gets `NewerTerm`. Otherwise it would keep
    asking for a term that it cannot win.
    """
    if request.term <= node.current_term:
        host.send(sender, NewerTerm(node.current_term))
    elif not node.has_leader() and is_up_to_date(node, request):
        host.send(sender, PreVoteGranted(request.term))


def start_election(node: RaftNode, host: Host, at_once: bool = False) -> None:
    """Start a new term, vote for this server, and request the other votes (figure 2).

    `at_once` is for a leadership transfer: voters then respond despite a live leader.
    """
    node.current_term += 1
    node.voted_for = node.name
    node.role, node.leader = Role.CANDIDATE, None
    node.votes = {node.name}
    node.persist(host)
    node.set_election_timer(host)
    kind = RequestVoteAtOnce if at_once else RequestVote
    request = kind(node.current_term, node.log.last_index, node.log.last_term)
    host.broadcast(request, to=node.rivals())
    tally_votes(node, host)


def handle_request_vote(node: RaftNode, host: Host, sender: str, request: AnyVote) -> None:
    """Grant at most one vote per term, to a candidate whose log is up to date (figure 2)."""
    node.observe_term(host, request.term)
    if request.term < node.current_term:
        host.send(sender, NewerTerm(node.current_term))
    elif node.voted_for in (None, sender) and is_up_to_date(node, request):
        node.voted_for = sender
        node.persist(host)
        node.set_election_timer(host)
        host.send(sender, Vote(node.current_term))


def is_up_to_date(node: RaftNode, request: AnyVote | PreVote) -> bool:
    """Return whether the candidate's log is at least as up to date as this one (section 5.4.1)."""
    mine = (node.log.last_term, node.log.last_index)
    return (request.last_term, request.last_index) >= mine


def handle_pre_vote_granted(node: RaftNode, host: Host, sender: str, vote: PreVoteGranted) -> None:
    """Count a pre-vote for the next term (dissertation, section 9.6)."""
    if node.role is Role.PRE_CANDIDATE and vote.term == node.current_term + 1:
        node.votes.add(sender)
        tally_votes(node, host)


def handle_vote(node: RaftNode, host: Host, sender: str, vote: Vote) -> None:
    """Count a vote for the current term (figure 2, candidates)."""
    if node.role is Role.CANDIDATE and vote.term == node.current_term:
        node.votes.add(sender)
        tally_votes(node, host)


def tally_votes(node: RaftNode, host: Host) -> None:
    """If a majority has voted, go from pre-candidate to candidate, or from candidate to leader."""
    if node.is_quorum(node.votes):
        if node.role is Role.PRE_CANDIDATE:
            start_election(node, host)
        else:
            become_leader(node, host)


def become_leader(node: RaftNode, host: Host) -> None:
    """Become the leader, and announce it (figure 2) by appending a no-op (section 8)."""
    node.role, node.leader, node.votes = Role.LEADER, node.name, set()
    others = sorted(node.configuration.members - {node.name})
    node.next_index = dict.fromkeys(others, node.log.last_index + 1)
    node.match_index = dict.fromkeys(others, 0)
    host.cancel_timer("election")
    if node.no_op:
        node.append(host, Entry(node.current_term))
    else:
        node.replicate(host)
    node.set_heartbeat_timer(host)
    node.leases = node.lease_reads
    if node.check_quorum:
        set_quorum_timer(node, host)
    rounds.start_round(host, node.machine)
    clients.resubmit_held(node, host)


def set_quorum_timer(node: RaftNode, host: Host) -> None:
    """Schedule the next quorum check, after the longest election timeout."""
    host.set_timer("quorum", seconds=node.election_seconds[1])


def check_quorum(node: RaftNode, host: Host) -> None:
    """Step down unless a majority has responded since the last check (dissertation, 6.2)."""
    if node.is_quorum({*node.heard, node.name}):
        node.heard = set()
        set_quorum_timer(node, host)
    else:
        node.become_follower(host)
