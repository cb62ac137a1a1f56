"""A Multi-Paxos server: one leader proposes a command for each slot, and all servers apply them.

**Source**: Lamport, *Paxos made simple*, 2001, section 3 (phase 1 once for all slots,
no-ops for gaps); van Renesse and Altinbuken, *Paxos made moderately complex*, 2015 (preempted
leaders, commands applied once); Howard, Malkhi and Spiegelman, *Flexible Paxos*, 2016 (the
requirements on quorums).

**Assumes**: messages may be lost, delayed, reordered and duplicated. Servers crash, and restart
with what they have synced. Membership is fixed. A client numbers its commands and has one
outstanding at a time; the host's operations ensure both.

**Deviates**:
- Every server is a proposer, an acceptor and a learner. It promises any higher ballot that it sees
  in any message, and becomes a follower. So one field is both its promise and its own ballot.
- Slots are applied in order, and only the prefix before the first gap counts as chosen. The length
  of that prefix is durable, so a restarted server or a new leader continues from there.
- Only the leader counts acceptances. The others learn the chosen prefix from each Accept and
  Heartbeat, and ask for the entries that they did not accept in that ballot (`Missing`).
- A leader that makes no progress steps down. Otherwise one that can send but not receive would
  block elections.
- Lost Accepts are resent with each heartbeat. After a lost Prepare, the next election retries.
- Whichever leader learns that a command is chosen responds. A client whose command is replaced in
  some log receives `Overwritten`.
- Reads go through the log. There are no leases, snapshots or membership changes, and no limit on
  open slots.

This module has a handler for each message. Most of them delegate to `elections` (phase 1),
`learning` or `clients`. `quorums` defines the quorums of each phase.
"""

from __future__ import annotations

from typing import Any

from happysim.model.host import Host
from happysim.model.node import on
from happysim.model.script import Operation
from happysim.protocols import rounds
from happysim.protocols.ballot import Ballot
from happysim.protocols.multi_paxos import clients, elections, learning
from happysim.protocols.multi_paxos.elections import Role
from happysim.protocols.multi_paxos.messages import (
    Accept,
    Accepted,
    Chosen,
    Entry,
    Heartbeat,
    Missing,
    Prepare,
    Promise,
    Rejected,
)
from happysim.protocols.multi_paxos.state import DOUBLINGS_MAX, MultiPaxosState
from happysim.protocols.requests import ClientRequest, Forwarded, NotLeader, answer, operation_of


class MultiPaxosNode(MultiPaxosState):
    """A Multi-Paxos server.

    Args:
        machine: The state machine, which may be a `Service` of `happysim.protocols.machine`.
        peers: The names of the other servers. The default is every other server of this class in
            the scenario.
        election_seconds: The range of the election timeout. It grows with each failed attempt.
        heartbeat_seconds: The heartbeat interval. None turns off heartbeats and retransmission. Use
            None in a search by `bfs()`, unless the network is `duplicating()`, because heartbeats
            make the state space infinite.
        progress_seconds: A leader with open proposals steps down if nothing is chosen for this
            long, because a leader that can send but not receive would block elections. None turns
            this off.
        phase_1: The quorums that elect a leader: a number of servers, a quorum system from
            `happysim.protocols.flexible_paxos`, or None for majorities.
        phase_2: The quorums that choose a command, in the same form.
        patient: Hold each request until it is applied, and forward it to each new leader, instead
            of responding with `NotLeader`.
        network: A `Network` to join.
        roll_call: A `RollCall`, to make `status()` report the live servers.

    Attributes:
        ballot: The highest ballot that this server has promised.
        role: Its `Role`.
        leader: The leader's name, if known.
        chosen: The slot up to which it knows the log to be chosen, and has applied it.
        state: The state of `machine` at that slot.

    Raises:
        ProtocolError: If `peers` contains this server or a duplicate, heartbeats are too slow for
            the election timeout, `machine` is invalid, or quorums of the two phases can be
            disjoint.
    """

    # -- starting and stepping down ------------------------------------------------------------

    def on_start(self, host: Host) -> None:
        """Start as a follower, and replay the chosen entries after a restart."""
        self.call_roll(host)
        self.check_quorums((host.name, *self.others(host)))
        # A ballot that was only heard of is not synced, so a crash may keep a later entry alone.
        self.ballot = max([self.ballot, *(entry.ballot for entry in self.log if entry)])
        self.state = self.machine.initial
        learning.replay_log(self)
        self.set_election_timer(host)

    def set_election_timer(self, host: Host) -> None:
        """Set the election timer, with randomized backoff against duelling proposers."""
        shortest, longest = self.election_seconds
        host.set_timer("election", (shortest, longest * 2 ** min(self.attempts, DOUBLINGS_MAX)))

    def observe(self, host: Host, ballot: Ballot) -> bool:
        """Promise `ballot` and step down if it exceeds this server's. Return False if lower."""
        if ballot > self.ballot:
            self.ballot = ballot
            self.become_follower(host)
        return ballot >= self.ballot

    def become_follower(self, host: Host) -> None:
        """Become a follower without a known leader, and restart the election timer."""
        self.role, self.leader = Role.FOLLOWER, None
        self.promised_by, self.reported, self.accepted_by = set(), {}, {}
        host.cancel_timer("heartbeat")
        host.cancel_timer("round")
        host.cancel_timer("progress")
        self.set_election_timer(host)

    @on.timer("progress")
    def resign(self, host: Host) -> None:
        """Step down after making no progress, so that another server can lead."""
        self.become_follower(host)

    def set_progress_timer(self, host: Host) -> None:
        """Restart the timer for stepping down if proposals await a quorum, or else cancel it."""
        if self.progress_seconds is not None and self.accepted_by:
            host.set_timer("progress", self.progress_seconds)
        else:
            host.cancel_timer("progress")

    def obey(self, host: Host, sender: str, ballot: Ballot) -> bool:
        """Follow `sender` and return True, or send `Rejected` if `ballot` is too low."""
        if not self.observe(host, ballot):
            self.send(host, sender, Rejected(self.ballot))
            return False
        is_new = self.leader != sender
        self.leader, self.attempts = sender, 0
        self.set_election_timer(host)
        if is_new:
            clients.resubmit_held(self, host)
        return True

    @on(Rejected)
    def give_way(self, host: Host, sender: str, rejected: Rejected) -> None:
        """Step down if the ballot of `rejected` is higher than this server's."""
        self.observe(host, rejected.ballot)

    # -- phase 1, for all slots ----------------------------------------------------------------

    @on.timer("election")
    def stand(self, host: Host) -> None:
        """Phase 1a: start an election, because the leader is silent."""
        elections.prepare(self, host)

    @on(Prepare)
    def promise(self, host: Host, sender: str, request: Prepare) -> None:
        """Phase 1b: promise the ballot of `request`, and report the accepted entries."""
        elections.handle_prepare(self, host, sender, request)

    @on(Promise)
    def take_promise(self, host: Host, sender: str, promise: Promise) -> None:
        """Count `promise`, and become the leader once there is a quorum."""
        elections.handle_promise(self, host, sender, promise)

    def lead(self, host: Host) -> None:
        """Become the leader: propose again the entries that the promises reported.

        No-ops fill the gaps between them (*Paxos made simple*, section 3).
        """
        elections.become_leader(self, host)

    # -- clients -------------------------------------------------------------------------------

    @on(ClientRequest)
    def serve(self, host: Host, client: str, request: ClientRequest) -> None:
        """Handle a client's `request`. The leader proposes it for the next slot."""
        clients.route_request(self, host, operation_of(host, client, request), request)

    @on(Forwarded)
    def serve_forwarded(self, host: Host, sender: str, passed_on: Forwarded) -> None:
        """Handle a request that another server has forwarded."""
        clients.route_request(self, host, passed_on.operation, passed_on.request)

    def refuse(self, host: Host, operation: Operation) -> None:
        """Respond to `operation` with `NotLeader`, naming the leader if known."""
        answer(host, NotLeader(self.leader), operation)

    # -- phase 2, for one slot -----------------------------------------------------------------

    def propose(self, host: Host, slot: int, entry: Entry) -> None:
        """Phase 2a: accept `entry` for `slot`, and ask the other servers to accept it."""
        self.keep(host, slot, entry)
        self.persist(host)
        is_first = not self.accepted_by
        self.accepted_by[slot] = {host.name}
        if is_first:
            self.set_progress_timer(host)
        self.send_all(host, Accept(slot, entry, self.chosen))
        learning.commit_accepted(self, host)

    def keep(self, host: Host, slot: int, entry: Entry) -> None:
        """Store `entry` in `slot`, and notify the client of any entry that it replaces."""
        self.log += [None] * (slot - len(self.log))
        given_way = self.log[slot - 1]
        self.log[slot - 1] = entry
        if given_way is None or given_way.operation in (None, entry.operation):
            return
        clients.notify_overwritten(self, host, given_way)

    @on(Accept)
    def accept(self, host: Host, sender: str, request: Accept) -> None:
        """Phase 2b: accept `request`, unless a higher ballot was promised."""
        ballot = request.entry.ballot
        if not self.obey(host, sender, ballot):
            return
        self.keep(host, request.slot, request.entry)
        self.send(host, sender, Accepted(ballot, request.slot))
        learning.learn(self, host, ballot, request.chosen)

    @on(Accepted)
    def take_accepted(self, host: Host, sender: str, accepted: Accepted) -> None:
        """Count an acceptance. A slot is chosen once a quorum has accepted it in one ballot."""
        waiting = self.accepted_by.get(accepted.slot)
        if accepted.ballot == self.ballot and waiting is not None:
            waiting.add(sender)
            learning.commit_accepted(self, host)

    # -- learning ------------------------------------------------------------------------------

    @on.timer("heartbeat")
    def beat(self, host: Host) -> None:
        """Send heartbeats, and resend the proposals that are not yet accepted."""
        self.send_all(host, Heartbeat(self.ballot, self.chosen))
        for slot, servers in self.accepted_by.items():
            for peer in self.others(host):
                entry = self.at(slot)
                if peer not in servers and entry is not None:
                    self.send(host, peer, Accept(slot, entry, self.chosen))
        if self.heartbeat_seconds is not None:
            host.set_timer("heartbeat", self.heartbeat_seconds)

    @on(Heartbeat)
    def follow(self, host: Host, sender: str, beat: Heartbeat) -> None:
        """Follow `sender`, and commit the slots that it reports as chosen."""
        if self.obey(host, sender, beat.ballot):
            learning.learn(self, host, beat.ballot, beat.chosen)

    def is_of(self, slot: int, ballot: Ballot) -> bool:
        """Return whether the entry in `slot` was proposed in `ballot`."""
        entry = self.at(slot)
        return entry is not None and entry.ballot == ballot

    @on(Missing)
    def tell(self, host: Host, sender: str, question: Missing) -> None:
        """Send `sender` the chosen entries that it lacks. Followers respond too."""
        learning.handle_missing(self, host, sender, question)

    @on(Chosen)
    def catch_up(self, host: Host, sender: str, news: Chosen) -> None:
        """Commit the chosen entries of `news`, and step down if one has a higher ballot.

        Otherwise a leader would report the slot as chosen, and its followers would commit its own,
        different proposal for that slot.
        """
        self.observe(host, max(entry.ballot for entry in news.entries))
        learning.handle_chosen(self, host, news)

    def answer(self, host: Host, operation: Operation, result: Any) -> None:
        """Sync, and then respond to `operation` with `result`."""
        self.persist(host)
        answer(host, result, operation)

    # -- rounds, for state machines that observe time ------------------------------------------

    @on.timer("round")
    def end_round(self, host: Host) -> None:
        """Propose the command with which a `Service` state machine sees time pass, if it has one.

        This runs every `round_seconds` on the leader. The command takes effect at its log position.
        """
        proposed = (entry.command for entry in self.log[self.chosen :] if entry is not None)
        command = rounds.command_at_end(self.machine, self.state, proposed)
        if command is not None:
            self.propose(host, len(self.log) + 1, Entry(self.ballot, command))
        rounds.start_round(host, self.machine)
