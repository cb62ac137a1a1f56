"""A server of Multi-Paxos: one leader proposes for one slot after the other, and all apply them.

**Source**: Lamport, *Paxos made simple*, 2001, section 3 (S3 below: phase 1 once for all slots,
no-ops for gaps); van Renesse and Altinbuken, *Paxos made moderately complex*, 2015 (leaders that
give way, commands applied once); Howard, Malkhi and Spiegelman, *Flexible Paxos*, 2016 (what a
quorum of each phase has to be).

**Assumes**: messages may be lost, delayed, reordered and copied. Servers crash, and restart with
what they have synced to disk. The set of servers does not change. A client has one command open at
a time, and numbers its commands; the host's operations see to both.

**Deviates**:
- Every server is proposer, acceptor and learner. A server that hears of a higher ballot promises
  it, whatever the message, and stops to lead or stand. So one number is its promise and its ballot.
- Slots are applied in order, and a server counts as chosen what lies before all gaps. How far it
  knows that is on disk: a restarted server, or a new leader, goes on from there.
- The leader is the learner. Others learn how far the log is chosen with each Accept and Heartbeat;
  what they did not accept under that very ballot, they ask for (`Missing`).
- A leader that gets nothing chosen for a time gives way. (Who is heard and hears nobody would keep
  all others from leading.)
- Lost Accepts are sent again with each heartbeat, a lost Prepare is made up for by the next one.
- Whichever leader learns that a command is chosen answers it. A client whose command gives way to
  another in some log is told so (`Overwritten`).
- Reads go through the log, as other commands do. No leases, no bound on open slots, no snapshots,
  no change of the set of servers.

The server itself is below, with a handler for each message. What most of them do is next door:
`elections` (phase 1), `learning`, `clients`, and in `phases` what a quorum is.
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
            None in an exhaustive search, unless the network is `duplicating()`, because heartbeats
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

    # -- starting, and giving way --------------------------------------------------------------

    def on_start(self, host: Host) -> None:
        """Servers start as followers. What is known to be chosen is applied again after a crash."""
        self.call_roll(host)
        self.check_quorums((host.name, *self.others(host)))
        self.state = self.machine.initial
        learning.apply_again(self)
        self.set_election_timer(host)

    def set_election_timer(self, host: Host) -> None:
        """Rivals must not overtake each other for ever: the pause is random, and grows."""
        shortest, longest = self.election_seconds
        host.set_timer("election", (shortest, longest * 2 ** min(self.attempts, DOUBLINGS_MAX)))

    def observe(self, host: Host, ballot: Ballot) -> bool:
        """Promise a higher ballot, and give way to it; False for one below what was promised."""
        if ballot > self.ballot:
            self.ballot = ballot
            self.become_follower(host)
        return ballot >= self.ballot

    def become_follower(self, host: Host) -> None:
        """Whatever this server was, it now waits for a leader, and not for ever."""
        self.role, self.leader = Role.FOLLOWER, None
        self.promised_by, self.reported, self.accepted_by = set(), {}, {}
        host.cancel_timer("heartbeat")
        host.cancel_timer("round")
        host.cancel_timer("progress")
        self.set_election_timer(host)

    @on.timer("progress")
    def resign(self, host: Host) -> None:
        """A leader that cannot get anything chosen must not keep others from it."""
        self.become_follower(host)

    def set_progress_timer(self, host: Host) -> None:
        """Set anew with each choice, and only while something is open."""
        if self.progress_seconds is not None and self.accepted_by:
            host.set_timer("progress", self.progress_seconds)
        else:
            host.cancel_timer("progress")

    def obey(self, host: Host, sender: str, ballot: Ballot) -> bool:
        """Whether the sender leads the highest ballot heard of. Else it is told which that is."""
        if not self.observe(host, ballot):
            self.send(host, sender, Rejected(self.ballot))
            return False
        is_new = self.leader != sender
        self.leader, self.attempts = sender, 0
        self.set_election_timer(host)
        if is_new:
            clients.pass_on(self, host)
        return True

    @on(Rejected)
    def give_way(self, host: Host, sender: str, rejected: Rejected) -> None:
        """A leader or candidate whose ballot has been overtaken gives way."""
        self.observe(host, rejected.ballot)

    # -- phase 1, for all slots (S3) -----------------------------------------------------------

    @on.timer("election")
    def stand(self, host: Host) -> None:
        """Phase 1a: no leader is heard of. Ask for a ballot of one's own, and what was accepted."""
        elections.stand(self, host)

    @on(Prepare)
    def promise(self, host: Host, sender: str, request: Prepare) -> None:
        """Phase 1b: promise, and report what was accepted for the slots asked for."""
        elections.promise(self, host, sender, request)

    @on(Promise)
    def take_promise(self, host: Host, sender: str, promise: Promise) -> None:
        """A quorum of promises of its present ballot makes a candidate the leader, once."""
        elections.take_promise(self, host, sender, promise)

    def lead(self, host: Host) -> None:
        """S3: propose again what was reported, under the new ballot, and no-ops in the gaps."""
        elections.lead(self, host)

    # -- clients -------------------------------------------------------------------------------

    @on(ClientRequest)
    def serve(self, host: Host, client: str, request: ClientRequest) -> None:
        """S3: the leader gives a command the next slot. A command is applied once."""
        clients.take(self, host, operation_of(host, client, request), request)

    @on(Forwarded)
    def serve_forwarded(self, host: Host, sender: str, passed_on: Forwarded) -> None:
        """What a client has asked of another server."""
        clients.take(self, host, passed_on.operation, passed_on.request)

    def refuse(self, host: Host, operation: Operation) -> None:
        """A server that does not lead says so, and who does."""
        answer(host, NotLeader(self.leader), operation)

    # -- phase 2, for one slot -----------------------------------------------------------------

    def propose(self, host: Host, slot: int, entry: Entry) -> None:
        """Phase 2a: accept it oneself, and ask the others to."""
        self.keep(host, slot, entry)
        self.persist(host)
        is_first = not self.accepted_by
        self.accepted_by[slot] = {host.name}
        if is_first:
            self.set_progress_timer(host)
        self.send_all(host, Accept(slot, entry, self.chosen))
        learning.advance(self, host)

    def keep(self, host: Host, slot: int, entry: Entry) -> None:
        """Accept an entry for a slot. The client of one that gives way is told."""
        self.log += [None] * (slot - len(self.log))
        given_way = self.log[slot - 1]
        self.log[slot - 1] = entry
        if given_way is None or given_way.operation in (None, entry.operation):
            return
        clients.overwrite(self, host, given_way)

    @on(Accept)
    def accept(self, host: Host, sender: str, request: Accept) -> None:
        """Phase 2b: accept, unless a higher ballot was promised."""
        ballot = request.entry.ballot
        if not self.obey(host, sender, ballot):
            return
        self.keep(host, request.slot, request.entry)
        self.send(host, sender, Accepted(ballot, request.slot))
        learning.learn(self, host, ballot, request.chosen)

    @on(Accepted)
    def take_accepted(self, host: Host, sender: str, accepted: Accepted) -> None:
        """A quorum that accepted one slot's entry under one ballot has chosen it."""
        waiting = self.accepted_by.get(accepted.slot)
        if accepted.ballot == self.ballot and waiting is not None:
            waiting.add(sender)
            learning.advance(self, host)

    # -- learning ------------------------------------------------------------------------------

    @on.timer("heartbeat")
    def beat(self, host: Host) -> None:
        """Keep others from standing, and make up for what was lost."""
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
        """There is a leader, and it knows how far the log is chosen."""
        if self.obey(host, sender, beat.ballot):
            learning.learn(self, host, beat.ballot, beat.chosen)

    def is_of(self, slot: int, ballot: Ballot) -> bool:
        """Whether the entry there is what the leader of that ballot proposed."""
        entry = self.at(slot)
        return entry is not None and entry.ballot == ballot

    @on(Missing)
    def tell(self, host: Host, sender: str, question: Missing) -> None:
        """Whoever knows more about what was chosen tells it, leader or not."""
        learning.tell(self, host, sender, question)

    @on(Chosen)
    def catch_up(self, host: Host, sender: str, news: Chosen) -> None:
        """Take over what was chosen, and give way to whoever proposed it under a higher ballot.

        A leader that stayed would tell its followers that a slot is chosen, in which they hold what
        it proposed itself.
        """
        self.observe(host, max(entry.ballot for entry in news.entries))
        learning.catch_up(self, host, news)

    def answer(self, host: Host, operation: Operation, result: Any) -> None:
        """Tell a client the result of its command, which will not be lost."""
        self.persist(host)
        answer(host, result, operation)

    # -- time, for machines in which it passes -------------------------------------------------

    @on.timer("round")
    def end_round(self, host: Host) -> None:
        """The leader proposes what the end of a round means; the log says when it is."""
        proposed = (entry.command for entry in self.log[self.chosen :] if entry is not None)
        command = rounds.command_at_end(self.machine, self.state, proposed)
        if command is not None:
            self.propose(host, len(self.log) + 1, Entry(self.ballot, command))
        rounds.begin(host, self.machine)
