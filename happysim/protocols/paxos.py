"""Single-decree Paxos: nodes choose exactly one of the proposed values, despite crashes.

**Source**: Lamport, *Paxos made simple*, 2001, section 2. As in section 2.4, every node is a
proposer, an acceptor and a learner. Section numbers in this module refer to that paper.

**Assumes**: messages may be lost, delayed, reordered and duplicated. Nodes crash, and restart with
what they have synced. Membership is fixed. Progress needs a live, connected majority and one
proposer that is undisturbed for long enough, which randomized backoff provides.

**Deviates**:

- A proposer contacts all acceptors, not just a majority, and itself without a message. A single
  node decides immediately.
- The proposer learns the outcome of its own ballots and tells the others (section 2.3, the
  distinguished learner). A node that knows the decision responds to every request with it.
- A node that has accepted a value but hears no decision starts its own ballot, even without a value
  to propose (section 2.3). So the decision does not depend on the original proposer.
- An acceptor that ignores a request sends `Rejected`, as section 2.5 recommends, so that the next
  ballot exceeds its promise. A retry always uses a new ballot.
- A duplicate `Prepare` gets the same response as the first, because it asks for no new promise.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import InitVar
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.host import Host
from happysim.model.message import message
from happysim.model.node import Node, durable, on, optional
from happysim.model.script import Operation
from happysim.model.topology import Network
from happysim.protocols.ballot import NO_BALLOT, Ballot
from happysim.protocols.cluster import (
    check_one_cluster,
    check_peers,
    check_range,
    nearest_quorum,
    timeout_problem,
)
from happysim.protocols.requests import operation_of_script
from happysim.protocols.roll_call import CallsTheRoll, RollCall, check_roll_call

# The backoff stops growing after this many attempts.
_DOUBLINGS_MAX = 6

# -- clients -------------------------------------------------------------------------------------


@message
class Propose:
    """A client script's proposal of a `value` other than None. The response is the decision."""

    value: Any


# -- nodes ---------------------------------------------------------------------------------------


@message
class Proposal:
    """A ballot and its value. Each ballot has at most one value."""

    ballot: Ballot
    value: Any


@message
class Prepare:
    """Phase 1a: asks an acceptor to promise `ballot` and to report what it has accepted."""

    ballot: Ballot


@message
class Promise:
    """Phase 1b: promises `ballot`, and reports the sender's highest accepted proposal."""

    ballot: Ballot
    accepted: Proposal | None


@message
class Accept:
    """Phase 2a: asks an acceptor to accept `proposal`."""

    proposal: Proposal


@message
class Accepted:
    """Phase 2b: the sender has accepted the proposal of this ballot."""

    ballot: Ballot


@message
class Rejected:
    """The response to a `Prepare` or `Accept` below `ballot`, which the sender has promised."""

    ballot: Ballot


@message
class Decided:
    """The value that was chosen."""

    value: Any


@message
class Ask:
    """Asks whether a value has been chosen. The response is `Decided`, or there is none."""


class PaxosNode(Node, CallsTheRoll):
    """A proposer, acceptor and learner of single-decree Paxos.

    Args:
        proposal: A value to propose at the start. With None, the node proposes the value of its
            first client.
        peers: The names of the other nodes. The default is every other `PaxosNode` in the scenario.
        retry_seconds: The range of the backoff before a new ballot. It grows with each attempt.
        catch_up_seconds: How often an undecided node asks the others for the decision. With None it
            never asks, so a node that took no part may never learn. Use None in a search by
            `bfs()`, unless the network is `duplicating()`, because these messages make the state
            space infinite.
        network: A `Network` to join.
        roll_call: A `RollCall`, to make `status()` report the live nodes.

    Attributes:
        chosen: The decision, or None until this node learns it.
        promised: The highest ballot that it has promised.
        accepted: The highest proposal that it has accepted.

    Raises:
        ProtocolError: If `peers` contains this node or a duplicate, or `retry_seconds` is not a
            range.
    """

    proposal: Any = None
    peers: tuple[str, ...] | None = None
    retry_seconds: tuple[float, float] = (0.1, 0.2)
    catch_up_seconds: float | None = 1.0
    network: InitVar[Network | None] = None

    # Acceptor: its stable storage (sections 2.2 and 2.5).
    promised: Ballot = durable(default=NO_BALLOT)
    accepted: Proposal | None = durable(default=None)

    # Learner: the value that was chosen, once this node knows it.
    chosen: Any = durable(default=None)

    # Proposer: the current attempt. `value` is None in phase 1. `best` is the highest proposal that
    # the promises have reported.
    ballot: Ballot = NO_BALLOT
    promised_by: set[str] = set()
    best: Proposal | None = None
    value: Any = None
    accepted_by: set[str] = set()
    round_seen: int = 0
    waiting: list[Operation] = []

    roll_call: RollCall | None = optional()

    def __post_init__(self, network: Network | None) -> None:
        check_roll_call(self.name, self.roll_call)
        check_peers(self.name, self.peers)
        check_range(self.name, "retry_seconds", self.retry_seconds)
        if network is not None:
            network.join(self)

    def others(self, host: Host) -> tuple[str, ...]:
        """Return the names of the other nodes."""
        return host.peers if self.peers is None else self.peers

    def on_the_roll(self, host: Host) -> Iterable[str]:
        """Return the names of the peers that the optional failure detector (`roll_call`) pings."""
        return self.others(host)

    def happysim_check_together(self, peers: Sequence[Node]) -> None:
        """Raise if nodes that default to one cluster have names that suggest several clusters."""
        check_one_cluster(self, peers)

    def happysim_too_slow(self, peers: tuple[str, ...], round_trip: Callable[[str], float]) -> str:
        """Return an error message if no majority can respond within the longest backoff, or ""."""
        needed = nearest_quorum(self.name, peers if self.peers is None else self.peers, round_trip)
        longest = self.retry_seconds[1] * 2**_DOUBLINGS_MAX
        return timeout_problem(self.name, "retry_seconds", longest, needed)

    def is_quorum(self, host: Host, acceptors: Collection[str]) -> bool:
        """Return whether `acceptors` are a majority (section 2.2)."""
        return 2 * len(acceptors) > len(self.others(host)) + 1

    def persist(self, host: Host) -> None:
        """Sync, because an acceptor must record a response before sending it (section 2.5)."""
        host.sync()

    def send(self, host: Host, to: str, sent: Any) -> None:
        """Sync, and then send the message `sent` to the node `to`."""
        self.persist(host)
        host.send(to, sent)

    # -- clients -------------------------------------------------------------------------------

    def on_start(self, host: Host) -> None:
        """Start or restart. An undecided node resumes proposing and asking for the decision."""
        self.call_roll(host)
        if self.chosen is not None:
            return
        if self.catch_up_seconds is not None:
            host.set_timer("catch up", self.catch_up_seconds)
        if self.proposal is not None:
            self.prepare(host)
        elif self.accepted is not None:
            self.set_retry_timer(host)

    @on(Propose)
    def take_proposal(self, host: Host, client: str, request: Propose) -> None:
        """Propose a client's value, and respond once this node learns any decision."""
        operation = operation_of_script(host, client, request)
        if request.value is None:
            raise ProtocolError(f"{client} proposed None, which means no value; propose another")
        if self.chosen is not None:
            host.respond(self.chosen)
        elif operation not in self.waiting:
            self.waiting.append(operation)
            if self.proposal is None:
                self.proposal = request.value
                self.prepare(host)

    # -- phase 1 (section 2.2) -----------------------------------------------------------------

    @on.timer("retry")
    def prepare(self, host: Host) -> None:
        """Phase 1a: start a new ballot, promise it, and send `Prepare` to the others."""
        self.ballot = self.next_ballot()
        self.promised = self.ballot
        self.promised_by, self.best, self.value, self.accepted_by = set(), None, None, set()
        self.set_retry_timer(host)
        # This node's own promise counts towards the quorum, so it must be on disk.
        self.persist(host)
        for peer in self.others(host):
            self.send(host, peer, Prepare(self.ballot))
        self.take_promise(host, self.name, Promise(self.ballot, self.accepted))

    def next_ballot(self) -> Ballot:
        """Return a ballot above all seen. `promised` is durable, so none recurs (section 2.5)."""
        return Ballot(max(self.promised.round, self.round_seen) + 1, self.name)

    def set_retry_timer(self, host: Host) -> None:
        """Set the retry timer, with randomized backoff against duelling proposers (section 2.4)."""
        shortest, longest = self.retry_seconds
        attempts = min(self.promised.round - 1, _DOUBLINGS_MAX)
        host.set_timer("retry", (shortest, longest * 2**attempts))

    @on(Prepare)
    def promise(self, host: Host, sender: str, request: Prepare) -> None:
        """Phase 1b: promise to accept no lower ballot, and report the accepted proposal."""
        if self.tells_decision(host, sender):
            return
        if request.ballot < self.promised:
            self.send(host, sender, Rejected(self.promised))
            return
        self.promised = request.ballot
        self.send(host, sender, Promise(request.ballot, self.accepted))

    @on(Promise)
    def take_promise(self, host: Host, sender: str, promise: Promise) -> None:
        """Count `promise`, and start phase 2 once there is a quorum. Ignore later ones."""
        if promise.ballot != self.ballot or self.value is not None:
            return
        self.promised_by.add(sender)
        if promise.accepted is not None:
            self.best = self.higher(self.best, promise.accepted)
        if self.is_quorum(host, self.promised_by):
            self.propose(host, self.proposal if self.best is None else self.best.value)

    def higher(self, best: Proposal | None, other: Proposal) -> Proposal | None:
        """Return whichever of `best` and `other` has the higher ballot."""
        return other if best is None or other.ballot > best.ballot else best

    # -- phase 2 (section 2.2) -----------------------------------------------------------------

    def propose(self, host: Host, value: Any) -> None:
        """Phase 2a: ask all acceptors to accept `value` in the current ballot.

        `value` is that of the highest proposal that the promises reported, or else this node's own.
        """
        self.value = value
        proposal = Proposal(self.ballot, value)
        accepts = self.promised == self.ballot
        if accepts:
            self.accepted = proposal
            self.persist(host)
        for peer in self.others(host):
            self.send(host, peer, Accept(proposal))
        if accepts:
            self.take_accepted(host, self.name, Accepted(self.ballot))

    @on(Accept)
    def accept(self, host: Host, sender: str, request: Accept) -> None:
        """Phase 2b: accept `request`, unless a higher ballot was promised."""
        if self.tells_decision(host, sender):
            return
        proposal = request.proposal
        if self.may_accept(proposal.ballot):
            self.promised, self.accepted = proposal.ballot, proposal
            self.set_retry_timer(host)
            self.send(host, sender, Accepted(proposal.ballot))
        else:
            self.send(host, sender, Rejected(self.promised))

    def may_accept(self, ballot: Ballot) -> bool:
        """Return whether no ballot above `ballot` has been promised (*Paxos made simple*, P1a)."""
        return ballot >= self.promised

    @on(Accepted)
    def take_accepted(self, host: Host, sender: str, accepted: Accepted) -> None:
        """Count an acceptance, and decide once a quorum has accepted this ballot (section 2.3)."""
        if accepted.ballot != self.ballot:
            return
        self.accepted_by.add(sender)
        if self.is_quorum(host, self.accepted_by):
            self.decide(host, self.value)

    @on(Rejected)
    def note_round(self, host: Host, sender: str, rejected: Rejected) -> None:
        """Record the round number of the ballot in `rejected`, to exceed it next (section 2.5).

        The current attempt continues, because it may reach a quorum without `sender`.
        """
        if self.ballot != NO_BALLOT:
            self.round_seen = max(self.round_seen, rejected.ballot.round)

    # -- learning (section 2.3) ----------------------------------------------------------------

    def decide(self, host: Host, value: Any) -> None:
        """Learn `value`, which this node's ballot has chosen, and announce it."""
        self.learn(host, value)
        for peer in self.others(host):
            self.send(host, peer, Decided(value))

    @on(Decided)
    def take_decision(self, host: Host, sender: str, decided: Decided) -> None:
        """Learn the decision from another node."""
        self.learn(host, decided.value)

    def learn(self, host: Host, value: Any) -> None:
        """Store the decision `value`, end any attempt, and respond to the waiting clients."""
        if self.chosen is not None:
            return
        self.chosen = value
        self.persist(host)
        self.ballot, self.value, self.best = NO_BALLOT, None, None
        self.promised_by, self.accepted_by, self.round_seen = set(), set(), 0
        host.cancel_timer("retry")
        host.cancel_timer("catch up")
        self.answer(host)

    def answer(self, host: Host) -> None:
        """Send the decision to the waiting clients, whichever value they proposed."""
        for operation in self.waiting:
            host.respond(self.chosen, to=operation)
        self.waiting = []

    @on.timer("catch up")
    def ask(self, host: Host) -> None:
        """Ask the others for the decision, in case this node has missed it."""
        for peer in self.others(host):
            self.send(host, peer, Ask())
        host.set_timer("catch up", self.catch_up_seconds or 0)

    @on(Ask)
    def answer_ask(self, host: Host, sender: str, question: Ask) -> None:
        """Send `sender` the decision, if this node knows it."""
        self.tells_decision(host, sender)

    def tells_decision(self, host: Host, to: str) -> bool:
        """Send the decision to the node `to` if it is known, and return whether it is."""
        if self.chosen is not None:
            self.send(host, to, Decided(self.chosen))
        return self.chosen is not None
