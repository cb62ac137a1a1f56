"""A server of Raft: elects a leader, replicates its log, and applies what is committed, in order.

**Source**: Ongaro and Ousterhout, *In search of an understandable consensus algorithm (extended
version)*, 2014, figure 2 and sections 5 and 8; Ongaro, *Consensus: bridging theory and practice*,
2014, sections 6.3 and 6.4 (clients). Sections named below are the paper's, unless said otherwise.

**Assumes**: messages may be lost, delayed, reordered and copied. Servers crash, and restart with
what they have synced to disk. A client numbers its commands and has one open at a time, which the
host's operations see to.

**Deviates**:
- Messages instead of remote calls. A lost RequestVote is made up for by the next election, a lost
  AppendEntries by the next heartbeat. A vote that is not granted is not answered.
- A reply must say what it replies to. A refused AppendEntries names the place that it was refused
  at, so that a late or copied refusal does not move next_index again. A request of an older term is
  answered with `NewerTerm`: its sender may lead that term by then, and would take a refusal for one
  of what it has sent since.
- last_applied is not kept: an entry is applied in the step that commits it.
- A copy of an operation that is in the log already is not appended again. A command that its client
  repeats as another operation is, and is passed over when applied (dissertation, section 6.3).
- Whichever leader commits a command answers it, even where another took it on. A client whose
  command is removed from a log is told so (`Overwritten`); the paper's clients wait for a timeout.
- A read is a command like others, or a `ReadRequest`, which is not put in the log.

What a server keeps is in `state`. Below is a handler for each message, as in figure 2. What most
do is next door, by what it is for, with its source and what that deviates from: `elections`,
`replication`, `applying`, and of the dissertation `clients`, `snapshots`, `membership`, `transfer`
and `reads`.
"""

from __future__ import annotations

from typing import Any

from happysim.model.host import Host
from happysim.model.node import on
from happysim.model.script import Operation
from happysim.protocols import rounds
from happysim.protocols.raft import (
    applying,
    clients,
    elections,
    membership,
    reads,
    replication,
    snapshots,
    transfer,
)
from happysim.protocols.raft.configuration import Configuration
from happysim.protocols.raft.elections import Role
from happysim.protocols.raft.messages import (
    AppendEntries,
    AppendEntriesRefusal,
    AppendEntriesReply,
    ChangeMembership,
    Entry,
    InstallSnapshot,
    NewerTerm,
    PreVote,
    PreVoteGranted,
    Probe,
    ProbeReply,
    ReadRequest,
    RequestVote,
    RequestVoteAtOnce,
    Snapshot,
    TimeoutNow,
    TransferLeadership,
    Vote,
)
from happysim.protocols.raft.state import RaftState
from happysim.protocols.requests import ClientRequest, Forwarded, NotLeader, answer

# In Python 3.11 it takes longer to look up a member of an enum than to compare it.
_FOLLOWER = Role.FOLLOWER


class RaftNode(RaftState):
    """A Raft server. Section numbers refer to Ongaro's dissertation.

    Args:
        machine: The state machine, which may be a `Service` of `happysim.protocols.machine`.
        peers: The names of the other servers in the initial configuration. The default is every
            other `RaftNode` in the scenario.
        joins: Start outside the cluster, until a `ChangeMembership` adds this server. The servers
            of the initial configuration then need `peers`.
        no_op: A new leader appends an empty entry, which commits the entries of earlier terms
            without waiting for a command.
        election_seconds: The range of the election timeout.
        heartbeat_seconds: The heartbeat interval. With None, lost messages are not resent until the
            next command or election. Use None in an exhaustive search, unless the network is
            `duplicating()`, because heartbeats make the state space infinite.
        pre_vote: Poll the voters before starting a new term (9.6).
        check_quorum: A leader steps down after an election timeout without hearing from a majority
            (6.2), and a server that hears from a leader ignores candidates (4.2.3). With
            `pre_vote`, this keeps an isolated or removed server from deposing a working leader.
        max_entries: The maximum number of entries in one `AppendEntries`.
        pipeline: Send each entry once, and go back only after a rejection (10.2). If false, each
            message carries the unacknowledged entries, which gives fewer states.
        snapshot_entries: Take a snapshot after this many entries; None for never (5).
        trailing_entries: The number of entries kept in the log after a snapshot.
        learners_first: A new server must catch up as a learner before it can vote (4.2.1).
        joint_consensus: Allow changing several voters at once (4.3), not only one (4.1).
        lease_reads: The leader serves reads locally while its lease lasts (6.4.1). This needs
            virtual time, heartbeats and `check_quorum`. No server's election timeout may be shorter
            than the leader's.
        clock_drift: The assumed bound on clock drift for leases, as a fraction.
        forward: A follower forwards a request to the leader once, instead of responding with
            `NotLeader`. If that message is lost, so is the request.
        patient: Hold each `ClientRequest` until it is applied, and forward it to each new leader.
            Its client then never receives `NotLeader` or `Overwritten`.
        network: A `Network` to join.
        roll_call: A `RollCall`, to make `status()` report the live servers.

    Attributes:
        current_term: The latest term that this server has seen.
        role: Its `Role`; `is_leader` is a shorthand.
        leader: The leader's name, if known.
        log: Its `Log`.
        commit_index: The index of the last entry that it knows to be committed, and has applied.
        state: The state of `machine` at that index.

    Raises:
        ProtocolError: If `peers` contains this server or a duplicate, heartbeats are too slow for
            the election timeout, `machine` is invalid, or an option is out of range.
    """

    # -- section 5.1: terms ----------------------------------------------------------------------

    def on_start(self, host: Host) -> None:
        """Section 5.2: servers start up as followers. So they do after a crash."""
        snapshots.restore(self, host)
        self.call_roll(host)
        # It may have answered a leader just before it crashed, which counts on that.
        self.hears_leader = self.lease_reads and self.current_term > 0
        self.set_election_timer(host)

    def configure(self, host: Host) -> None:
        """Use the newest configuration in the log."""
        newest = membership.configuration_at(self, host, self.log.last_index)
        membership.adopt(self, *newest)

    def observe_term(self, host: Host, term: int) -> None:
        """Figure 2, all servers: a newer term makes this server a follower in it."""
        if term > self.current_term:
            self.current_term = term
            self.voted_for = None
            self.persist(host)
            self.become_follower(host)

    @on(NewerTerm)
    def take_term(self, host: Host, sender: str, news: NewerTerm) -> None:
        """Section 5.1: a leader or candidate whose term is out of date steps down."""
        self.observe_term(host, news.term)

    def become_follower(self, host: Host) -> None:
        """Whatever this server was, it now waits for a leader, and not for ever."""
        self.role, self.leader = Role.FOLLOWER, None
        self.votes, self.probing, self.heard = set(), set(), set()
        self.next_index, self.match_index = {}, {}
        host.cancel_timer("heartbeat")
        host.cancel_timer("quorum")
        host.cancel_timer("round")
        if self.transfer is not None:
            transfer.give_up(self, host, f"{self.name} leads no more")
        reads.refuse_all(self, host)
        self.set_election_timer(host)

    def set_election_timer(self, host: Host) -> None:
        """Section 5.2: timeouts are random, so that split votes are rare."""
        host.set_timer("election", seconds=self.election_seconds)

    # -- section 5.2: leader election ------------------------------------------------------------

    @on.timer("election")
    def miss_leader(self, host: Host) -> None:
        """Figure 2, followers and candidates: on election timeout, start an election."""
        elections.begin(self, host)

    def ask_around(self, host: Host) -> None:
        """Dissertation, section 9.6: begin no term before a majority would vote in it."""
        elections.ask_around(self, host)

    @on(PreVote)
    def advise(self, host: Host, sender: str, request: PreVote) -> None:
        """Dissertation, section 9.6: say whether the sender would get this server's vote."""
        elections.advise(self, host, sender, request)

    @on(PreVoteGranted)
    def take_pre_vote(self, host: Host, sender: str, vote: PreVoteGranted) -> None:
        """Dissertation, section 9.6: if a majority would vote for this server, it stands."""
        elections.take_pre_vote(self, host, sender, vote)

    def has_leader(self) -> bool:
        """Dissertation, section 4.2.3: while a leader is heard, another is not asked for.

        It may be that no other server hears it any more. So this is only for clusters in which such
        a leader steps down by itself (`check_quorum`).
        """
        return self.check_quorum and (self.hears_leader or self.is_leader)

    @on(RequestVote)
    def vote(self, host: Host, sender: str, request: RequestVote) -> None:
        """Dissertation, section 4.2.3: while a leader is heard, no other gets a vote.

        Not even in this server's own term: a late NewerTerm may have told it of one that the leader
        it hears has yet to learn of. A lease of that leader counts on this.
        """
        if request.term < self.current_term or not self.has_leader():
            elections.consider(self, host, sender, request)

    @on(RequestVoteAtOnce)
    def vote_at_once(self, host: Host, sender: str, request: RequestVoteAtOnce) -> None:
        """Dissertation, section 4.2.3: the leader that is heard wants it so."""
        elections.consider(self, host, sender, request)

    @on(Vote)
    def take_vote(self, host: Host, sender: str, vote: Vote) -> None:
        """Figure 2, candidates: votes of a majority of servers make a leader."""
        elections.take_vote(self, host, sender, vote)

    @on.timer("quorum")
    def count_heard(self, host: Host) -> None:
        """Dissertation, section 6.2: a leader that a majority does not answer steps down.

        Otherwise its followers might hear it, and it not them, for ever.
        """
        elections.count_heard(self, host)

    def hear(self, sender: str) -> None:
        """A follower has answered this leader in its term."""
        if self.check_quorum:
            self.heard.add(sender)

    def set_heartbeat_timer(self, host: Host) -> None:
        """Section 5.2: heartbeats keep followers from standing."""
        if self.heartbeat_seconds is not None:
            host.set_timer("heartbeat", seconds=self.heartbeat_seconds)

    # -- section 5.3: log replication ------------------------------------------------------------

    @on(ClientRequest, ReadRequest, ChangeMembership, TransferLeadership)
    def serve(self, host: Host, client: str, request: clients.AnyRequest) -> None:
        """Figure 2, leaders: append a client's command. Section 8: each command once."""
        clients.hear(self, host, client, request)

    @on(Forwarded)
    def serve_forwarded(self, host: Host, sender: str, passed_on: Forwarded) -> None:
        """Dissertation, section 6.2: what a client has asked of another server."""
        clients.take(self, host, passed_on.operation, passed_on.request, hops=1)

    def refuse(self, host: Host, operation: Operation) -> None:
        """Section 8: a server that does not lead rejects a request, and names who does."""
        leader = self.leader if self.transfer is None else self.transfer.to
        answer(host, NotLeader(leader), operation)

    def append(self, host: Host, entry: Entry) -> None:
        """Add an entry to this leader's log, and see to it that the others add it too."""
        self.record(host, entry)
        self.persist(host)
        self.replicate(host)
        # In a cluster of one there is no reply to wait for.
        applying.advance(self, host)

    def record(self, host: Host, entry: Entry) -> None:
        """Add an entry to the log. Dissertation, section 4.1: a configuration is used from then."""
        self.log.append(entry)
        if entry.operation is not None:
            self.pending[entry.operation] = self.log.last_index
        if isinstance(entry.command, Configuration):
            self.configure(host)

    @on.timer("heartbeat")
    def beat(self, host: Host) -> None:
        """Figure 2, leaders: repeat in idle periods. It makes up for lost messages, too."""
        self.replicate(host)
        if self.reads or self.leases:
            reads.beat(self, host)
        if self.kept:
            clients.pass_on(self, host)  # Kept during a transfer that was given up.
        self.set_heartbeat_timer(host)

    def replicate(self, host: Host) -> None:
        """Send every follower what it lacks."""
        for peer in self.next_index:
            self.send_entries(host, peer)

    def send_entries(self, host: Host, peer: str) -> None:
        """Figure 2, leaders: send a follower the entries from its next_index on; perhaps none."""
        replication.send_entries(self, host, peer)

    @on(AppendEntries)
    def take_entries(self, host: Host, sender: str, request: AppendEntries) -> None:
        """Figure 2, AppendEntries, rules 1 to 5."""
        if not self.obeys(host, sender, request.term):
            return
        if not self.log.agrees(request.prev_index, request.prev_term):
            refusal = replication.refusal(self.log, self.current_term, request.prev_index)
            host.send(sender, refusal)
            return
        replication.merge(self, host, request)
        self.commit(host, min(request.commit_index, request.prev_index + len(request.entries)))
        host.send(sender, AppendEntriesReply(self.current_term, self.matched_index(request)))

    def obeys(self, host: Host, sender: str, term: int) -> bool:
        """Section 5.1: True where the sender leads this server's term; else it is told of it."""
        self.observe_term(host, term)
        if term < self.current_term:
            host.send(sender, NewerTerm(self.current_term))
            return False
        self.follow(host, sender)
        return True

    def follow(self, host: Host, leader: str) -> None:
        """Section 5.2: who sends AppendEntries leads this term; a candidate gives up."""
        if self.role is not _FOLLOWER:
            self.become_follower(host)
        is_new, self.leader = self.leader != leader, leader
        self.hears_leader = self.check_quorum
        self.set_election_timer(host)
        if is_new:
            clients.pass_on(self, host)

    def matched_index(self, request: AppendEntries) -> int:
        """How far the log is known to be the leader's. What lies beyond may be another's."""
        return request.prev_index + len(request.entries)

    @on(AppendEntriesReply)
    def take_reply(self, host: Host, sender: str, reply: AppendEntriesReply) -> None:
        """Figure 2, leaders. A reply of an older term speaks of a log that may be gone since."""
        self.observe_term(host, reply.term)
        if self.is_answer(sender, reply.term):
            self.hear(sender)
            self.note_progress(host, sender, reply.index)

    def is_answer(self, sender: str, term: int) -> bool:
        """True for what a member of the cluster says to this leader in its term."""
        return self.is_leader and term == self.current_term and sender in self.next_index

    def note_progress(self, host: Host, peer: str, index: int) -> None:
        """Figure 2, leaders: success moves both indices up; what is still unsent follows."""
        replication.note_success(self, host, peer, index)

    @on(AppendEntriesRefusal)
    def take_refusal(self, host: Host, sender: str, refusal: AppendEntriesRefusal) -> None:
        """Figure 2, leaders: where the logs do not agree, next_index moves down; try again."""
        self.observe_term(host, refusal.term)
        if self.is_answer(sender, refusal.term):
            self.hear(sender)
            replication.note_refusal(self, host, sender, refusal)

    # -- dissertation, section 5: snapshots ------------------------------------------------------

    @on(InstallSnapshot)
    def take_snapshot(self, host: Host, sender: str, request: InstallSnapshot) -> None:
        """Figure 5.3. Whether it was new or not, this log now equals the leader's up to there."""
        if not self.obeys(host, sender, request.term):
            return
        if self.is_new(request.snapshot):
            snapshots.install(self, host, request.snapshot)
        host.send(sender, AppendEntriesReply(self.current_term, request.snapshot.index))

    def is_new(self, snapshot: Snapshot) -> bool:
        """False for one that is late: this server has applied more already."""
        return snapshot.index > self.commit_index

    def keeps_suffix(self, snapshot: Snapshot) -> bool:
        """Figure 5.3, rule 6: the log goes on where the snapshot ends, perhaps beyond it."""
        return self.log.agrees(snapshot.index, snapshot.term)

    def make_snapshot(self, host: Host) -> Snapshot:
        """All that was applied so far."""
        return snapshots.make(self, host)

    # -- dissertation, section 4: cluster membership ---------------------------------------------

    def next_step(self, target: Configuration) -> Configuration:
        """Section 4.3: many votes change by way of old and new voters jointly."""
        return self.configuration.step_to(target)

    def has_caught_up(self, server: str) -> bool:
        """Section 4.2.1: True for a server whose vote will not hold up the cluster."""
        return membership.has_caught_up(self, server)

    def has_committed_in_term(self) -> bool:
        """What others have left in the logs is committed, or never will be."""
        return self.log.term_at(self.commit_index) == self.current_term

    # -- sections 5.3 and 5.4: committing and applying -------------------------------------------

    def may_commit(self, index: int) -> bool:
        """Section 5.4.2: only entries of its own term does a leader commit by counting replicas."""
        return self.log.term_at(index) == self.current_term

    def commit(self, host: Host, index: int) -> None:
        """Figure 2, all servers: what is committed is applied, in order."""
        applying.commit(self, host, index)

    def answer(self, host: Host, index: int, operation: Operation, result: Any) -> None:
        """Figure 2, leaders: respond once the entry is applied. The entry knows whom to answer."""
        if self.is_leader:
            answer(host, result, operation)

    # -- time, for machines in which it passes ---------------------------------------------------

    @on.timer("round")
    def end_round(self, host: Host) -> None:
        """The leader proposes what the end of a round means; the log says when it is."""
        proposed = (each.command for each in self.log.behind(self.commit_index))
        command = rounds.command_at_end(self.machine, self.state, proposed)
        if command is not None:
            self.append(host, Entry(self.current_term, command))
        rounds.begin(host, self.machine)

    # -- dissertation, section 3.10: leadership transfer -----------------------------------------

    @on(TimeoutNow)
    def take_over(self, host: Host, sender: str, order: TimeoutNow) -> None:
        """Stand without waiting and without asking around: the leader of this term wants it."""
        waits = self.role in (Role.FOLLOWER, Role.PRE_CANDIDATE)
        if waits and order.term == self.current_term and membership.may_stand(self, host):
            elections.stand(self, host, at_once=True)

    @on.timer("transfer")
    def keep_leading(self, host: Host) -> None:
        """Nobody has taken over in time. Should it still happen, it is an election like another."""
        transfer.give_up(self, host, "it did not catch up in time")

    # -- dissertation, section 6.4: reads --------------------------------------------------------

    @on(Probe)
    def confirm(self, host: Host, sender: str, probe: Probe) -> None:
        """Step 3: a heartbeat. Who is in a newer term says so, and the sender leads no more."""
        if self.obeys(host, sender, probe.term):
            host.send(sender, ProbeReply(self.current_term, probe.round))

    @on(ProbeReply)
    def take_confirmation(self, host: Host, sender: str, reply: ProbeReply) -> None:
        """Step 3: once a quorum has answered a round, what came before it may be answered."""
        self.observe_term(host, reply.term)
        if self.is_answer(sender, reply.term):
            self.hear(sender)
            reads.take(self, host, sender, reply.round)

    def is_confirmed(self, number: int) -> bool:
        """True once a quorum has answered the round of that number, or a later one."""
        return number <= reads.confirmed(self)

    def lease_seconds(self) -> float:
        """Section 6.4.1: the shortest election timeout, whatever the clocks make of it."""
        return self.election_seconds[0] * (1 - self.clock_drift) / (1 + self.clock_drift)
