"""A Raft server: it elects a leader, replicates the log, and applies committed entries in order.

**Source**: Ongaro and Ousterhout, *In search of an understandable consensus algorithm (extended
version)*, 2014, figure 2 and sections 5 and 8; Ongaro, *Consensus: bridging theory and practice*,
2014, sections 6.3 and 6.4 (clients). Section numbers refer to the paper unless stated otherwise.

**Assumes**: messages may be lost, delayed, reordered and duplicated. Servers crash, and restart
with what they have synced. A client numbers its commands and has one outstanding at a time; the
host's operations ensure both.

**Deviates**:
- Servers exchange messages instead of RPCs. The next election replaces a lost RequestVote, and the
  next heartbeat a lost AppendEntries. A denied vote gets no response.
- A response must identify its request. A rejected AppendEntries names the index of the mismatch, so
  that a late or duplicated rejection does not move next_index again. A request from an older term
  gets `NewerTerm` instead of a rejection, because its sender may lead the new term by then and
  would attribute a rejection to a newer request.
- There is no last_applied, because an entry is applied in the step that commits it.
- A duplicate of an operation that is already in the log is not appended again. A retry as a new
  operation is appended, and skipped when it is applied (dissertation, section 6.3).
- Whichever leader commits a command responds, even if another appended it. A client whose command
  is removed from a log receives `Overwritten`, whereas the paper's clients time out.
- A read is either an ordinary command, or a `ReadRequest`, which bypasses the log.

The fields are in `state`. This module has a handler for each message, as in figure 2. Most of them
delegate to `elections`, `replication` and `applying` for the paper, or to `clients`, `snapshots`,
`membership`, `transfer` and `reads` for the dissertation. Each of those gives its own source and
deviations.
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

# Cached, because looking up an enum member is slow in Python 3.11.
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
            next command or election. Use None in a search by `bfs()`, unless the network is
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
        """Start or restart as a follower (section 5.2)."""
        snapshots.restore(self, host)
        self.call_roll(host)
        # It may have responded to a leader just before it crashed, and a lease relies on that.
        self.hears_leader = self.lease_reads and self.current_term > 0
        self.set_election_timer(host)

    def configure(self, host: Host) -> None:
        """Use the newest configuration in the log."""
        newest = membership.configuration_at(self, host, self.log.last_index)
        membership.adopt(self, *newest)

    def observe_term(self, host: Host, term: int) -> None:
        """Move to `term` as a follower if it is newer (figure 2, all servers)."""
        if term > self.current_term:
            self.current_term = term
            self.voted_for = None
            self.persist(host)
            self.become_follower(host)

    @on(NewerTerm)
    def take_term(self, host: Host, sender: str, news: NewerTerm) -> None:
        """Step down if this server's term is out of date (section 5.1)."""
        self.observe_term(host, news.term)

    def become_follower(self, host: Host) -> None:
        """Become a follower without a known leader, and restart the election timer."""
        self.role, self.leader = Role.FOLLOWER, None
        self.votes, self.probing, self.heard = set(), set(), set()
        self.next_index, self.match_index = {}, {}
        host.cancel_timer("heartbeat")
        host.cancel_timer("quorum")
        host.cancel_timer("round")
        if self.transfer is not None:
            transfer.abort_transfer(self, host, f"{self.name} leads no more")
        reads.reject_pending(self, host)
        self.set_election_timer(host)

    def set_election_timer(self, host: Host) -> None:
        """Set a randomized election timeout, so that split votes are rare (section 5.2)."""
        host.set_timer("election", seconds=self.election_seconds)

    # -- section 5.2: leader election ------------------------------------------------------------

    @on.timer("election")
    def miss_leader(self, host: Host) -> None:
        """Start an election on election timeout (figure 2, followers and candidates)."""
        elections.campaign(self, host)

    def ask_around(self, host: Host) -> None:
        """Start a pre-vote for the next term (dissertation, section 9.6)."""
        elections.start_pre_vote(self, host)

    @on(PreVote)
    def advise(self, host: Host, sender: str, request: PreVote) -> None:
        """Grant a pre-vote if `sender` would get the real vote (dissertation, section 9.6)."""
        elections.handle_pre_vote(self, host, sender, request)

    @on(PreVoteGranted)
    def take_pre_vote(self, host: Host, sender: str, vote: PreVoteGranted) -> None:
        """Count a pre-vote, and start an election on a majority (dissertation, section 9.6)."""
        elections.handle_pre_vote_granted(self, host, sender, vote)

    def has_leader(self) -> bool:
        """Return whether to ignore candidates because a leader is live (dissertation, 4.2.3).

        That leader may have lost its quorum. So this applies only with `check_quorum`, which makes
        such a leader step down.
        """
        return self.check_quorum and (self.hears_leader or self.is_leader)

    @on(RequestVote)
    def vote(self, host: Host, sender: str, request: RequestVote) -> None:
        """Handle a RequestVote, unless a leader is live (dissertation, section 4.2.3).

        That holds even for a request in this server's own term, because a late `NewerTerm` may have
        moved it to a term that its leader has not seen. That leader's lease relies on this.
        """
        if request.term < self.current_term or not self.has_leader():
            elections.handle_request_vote(self, host, sender, request)

    @on(RequestVoteAtOnce)
    def vote_at_once(self, host: Host, sender: str, request: RequestVoteAtOnce) -> None:
        """Handle a vote request for a leadership transfer, even if the leader is live.

        See the dissertation, section 4.2.3.
        """
        elections.handle_request_vote(self, host, sender, request)

    @on(Vote)
    def take_vote(self, host: Host, sender: str, vote: Vote) -> None:
        """Count a vote, and become the leader on a majority (figure 2, candidates)."""
        elections.handle_vote(self, host, sender, vote)

    @on.timer("quorum")
    def count_heard(self, host: Host) -> None:
        """Step down unless a majority has responded recently (dissertation, section 6.2).

        Otherwise a leader that can send but not receive would block elections forever.
        """
        elections.check_quorum(self, host)

    def hear(self, sender: str) -> None:
        """Record that `sender` has responded, because a leader that hears no quorum steps down."""
        if self.check_quorum:
            self.heard.add(sender)

    def set_heartbeat_timer(self, host: Host) -> None:
        """Schedule the next heartbeat, which prevents elections (section 5.2)."""
        if self.heartbeat_seconds is not None:
            host.set_timer("heartbeat", seconds=self.heartbeat_seconds)

    # -- section 5.3: log replication ------------------------------------------------------------

    @on(ClientRequest, ReadRequest, ChangeMembership, TransferLeadership)
    def serve(self, host: Host, client: str, request: clients.AnyRequest) -> None:
        """Handle a client's `request`. The leader appends each command once (section 8)."""
        clients.handle_request(self, host, client, request)

    @on(Forwarded)
    def serve_forwarded(self, host: Host, sender: str, passed_on: Forwarded) -> None:
        """Handle a request that another server has forwarded (dissertation, section 6.2)."""
        clients.route_request(self, host, passed_on.operation, passed_on.request, hops=1)

    def refuse(self, host: Host, operation: Operation) -> None:
        """Respond to `operation` with `NotLeader`, naming the leader if known (section 8)."""
        leader = self.leader if self.transfer is None else self.transfer.to
        answer(host, NotLeader(leader), operation)

    def append(self, host: Host, entry: Entry) -> None:
        """Append `entry` to the leader's log, and replicate it."""
        self.record(host, entry)
        self.persist(host)
        self.replicate(host)
        # In a cluster of one there is no reply to wait for.
        applying.advance_commit_index(self, host)

    def record(self, host: Host, entry: Entry) -> None:
        """Add `entry` to the log. A configuration takes effect at once (dissertation, 4.1)."""
        self.log.append(entry)
        if entry.operation is not None:
            self.pending[entry.operation] = self.log.last_index
        if isinstance(entry.command, Configuration):
            self.configure(host)

    @on.timer("heartbeat")
    def beat(self, host: Host) -> None:
        """Send heartbeats, which also retransmit lost entries (figure 2, leaders)."""
        self.replicate(host)
        if self.reads or self.leases:
            reads.on_heartbeat(self, host)
        if self.kept:
            clients.resubmit_held(self, host)  # These were held during an aborted transfer.
        self.set_heartbeat_timer(host)

    def replicate(self, host: Host) -> None:
        """Send every follower the entries that it lacks."""
        for peer in self.next_index:
            self.send_entries(host, peer)

    def send_entries(self, host: Host, peer: str) -> None:
        """Send `peer` the entries from its next_index on, if any (figure 2, leaders)."""
        replication.send_entries(self, host, peer)

    @on(AppendEntries)
    def take_entries(self, host: Host, sender: str, request: AppendEntries) -> None:
        """Handle AppendEntries: check the term and the log, append, commit and reply (figure 2)."""
        if not self.obeys(host, sender, request.term):
            return
        if not self.log.agrees(request.prev_index, request.prev_term):
            refusal = replication.rejection_for(self.log, self.current_term, request.prev_index)
            host.send(sender, refusal)
            return
        replication.append_entries(self, host, request)
        self.commit(host, min(request.commit_index, request.prev_index + len(request.entries)))
        host.send(sender, AppendEntriesReply(self.current_term, self.matched_index(request)))

    def obeys(self, host: Host, sender: str, term: int) -> bool:
        """Follow `sender` and return True, or send `NewerTerm` if `term` is old (section 5.1)."""
        self.observe_term(host, term)
        if term < self.current_term:
            host.send(sender, NewerTerm(self.current_term))
            return False
        self.follow(host, sender)
        return True

    def follow(self, host: Host, leader: str) -> None:
        """Follow `leader` in the current term. A candidate steps down (section 5.2)."""
        if self.role is not _FOLLOWER:
            self.become_follower(host)
        is_new, self.leader = self.leader != leader, leader
        self.hears_leader = self.check_quorum
        self.set_election_timer(host)
        if is_new:
            clients.resubmit_held(self, host)

    def matched_index(self, request: AppendEntries) -> int:
        """Return how far `request` proves that the logs match. Later entries may be stale."""
        return request.prev_index + len(request.entries)

    @on(AppendEntriesReply)
    def take_reply(self, host: Host, sender: str, reply: AppendEntriesReply) -> None:
        """Handle a successful reply. Ignore older terms, whose log may have been replaced."""
        self.observe_term(host, reply.term)
        if self.is_answer(sender, reply.term):
            self.hear(sender)
            self.note_progress(host, sender, reply.index)

    def is_answer(self, sender: str, term: int) -> bool:
        """Return whether this server leads `term`, and `sender` is a member of the cluster."""
        return self.is_leader and term == self.current_term and sender in self.next_index

    def note_progress(self, host: Host, peer: str, index: int) -> None:
        """Record that `peer` matches up to `index`, and send any unsent entries (figure 2)."""
        replication.handle_success(self, host, peer, index)

    @on(AppendEntriesRefusal)
    def take_refusal(self, host: Host, sender: str, refusal: AppendEntriesRefusal) -> None:
        """Lower next_index of `sender` after a log mismatch, and retry (figure 2, leaders)."""
        self.observe_term(host, refusal.term)
        if self.is_answer(sender, refusal.term):
            self.hear(sender)
            replication.handle_rejection(self, host, sender, refusal)

    # -- dissertation, section 5: snapshots ------------------------------------------------------

    @on(InstallSnapshot)
    def take_snapshot(self, host: Host, sender: str, request: InstallSnapshot) -> None:
        """Install the snapshot if new; acknowledge it either way (dissertation, figure 5.3)."""
        if not self.obeys(host, sender, request.term):
            return
        if self.is_new(request.snapshot):
            snapshots.install(self, host, request.snapshot)
        host.send(sender, AppendEntriesReply(self.current_term, request.snapshot.index))

    def is_new(self, snapshot: Snapshot) -> bool:
        """Return whether `snapshot` goes beyond the entries that this server has applied."""
        return snapshot.index > self.commit_index

    def keeps_suffix(self, snapshot: Snapshot) -> bool:
        """Return whether the log has the last entry of `snapshot`, so later entries may stay.

        See InstallSnapshot in the dissertation, figure 5.3.
        """
        return self.log.agrees(snapshot.index, snapshot.term)

    def make_snapshot(self, host: Host) -> Snapshot:
        """Return a snapshot of everything applied so far."""
        return snapshots.make(self, host)

    # -- dissertation, section 4: cluster membership ---------------------------------------------

    def next_step(self, target: Configuration) -> Configuration:
        """Return the configuration to append for `target`: a joint one if several voters change.

        See the dissertation, section 4.3.
        """
        return self.configuration.step_to(target)

    def has_caught_up(self, server: str) -> bool:
        """Return whether `server` can vote without stalling commits (dissertation, 4.2.1)."""
        return membership.has_caught_up(self, server)

    def has_committed_in_term(self) -> bool:
        """Return whether an entry of this term is committed, and with it all earlier ones."""
        return self.log.term_at(self.commit_index) == self.current_term

    # -- sections 5.3 and 5.4: committing and applying -------------------------------------------

    def may_commit(self, index: int) -> bool:
        """Return whether the entry at `index` is of this term, so that a majority commits it.

        Entries of earlier terms are not committed by counting replicas (section 5.4.2).
        """
        return self.log.term_at(index) == self.current_term

    def commit(self, host: Host, index: int) -> None:
        """Commit and apply the entries up to `index`, in order (figure 2, all servers)."""
        applying.commit(self, host, index)

    def answer(self, host: Host, index: int, operation: Operation, result: Any) -> None:
        """As the leader, send `result` for the applied entry at `index` (figure 2)."""
        if self.is_leader:
            answer(host, result, operation)

    # -- rounds, for state machines that observe time --------------------------------------------

    @on.timer("round")
    def end_round(self, host: Host) -> None:
        """Propose the command with which a `Service` state machine sees time pass, if it has one.

        This runs every `round_seconds` on the leader. The command takes effect at its log position.
        """
        proposed = (each.command for each in self.log.behind(self.commit_index))
        command = rounds.command_at_end(self.machine, self.state, proposed)
        if command is not None:
            self.append(host, Entry(self.current_term, command))
        rounds.start_round(host, self.machine)

    # -- dissertation, section 3.10: leadership transfer -----------------------------------------

    @on(TimeoutNow)
    def take_over(self, host: Host, sender: str, order: TimeoutNow) -> None:
        """Start an election immediately and without a pre-vote, at the leader's request."""
        waits = self.role in (Role.FOLLOWER, Role.PRE_CANDIDATE)
        if waits and order.term == self.current_term and membership.may_campaign(self, host):
            elections.start_election(self, host, at_once=True)

    @on.timer("transfer")
    def keep_leading(self, host: Host) -> None:
        """Abort a leadership transfer that has timed out.

        If the target still starts an election, that is as safe as any other.
        """
        transfer.abort_transfer(self, host, "it did not catch up in time")

    # -- dissertation, section 6.4: reads --------------------------------------------------------

    @on(Probe)
    def confirm(self, host: Host, sender: str, probe: Probe) -> None:
        """Confirm that `sender` leads, so it can serve reads, or depose it with a newer term."""
        if self.obeys(host, sender, probe.term):
            host.send(sender, ProbeReply(self.current_term, probe.round))

    @on(ProbeReply)
    def take_confirmation(self, host: Host, sender: str, reply: ProbeReply) -> None:
        """Count a follower's confirmation of this leader, and serve the reads with a quorum."""
        self.observe_term(host, reply.term)
        if self.is_answer(sender, reply.term):
            self.hear(sender)
            reads.handle_probe_reply(self, host, sender, reply.round)

    def is_confirmed(self, number: int) -> bool:
        """Return whether a quorum has confirmed this leader in probe round `number` or later."""
        return number <= reads.confirmed(self)

    def lease_seconds(self) -> float:
        """Return the length of a read lease: the shortest election timeout, less clock drift.

        See the dissertation, section 6.4.1.
        """
        return self.election_seconds[0] * (1 - self.clock_drift) / (1 + self.clock_drift)
