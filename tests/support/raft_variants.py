"""Subclasses of `RaftNode` that test its suite: `BUGGY` ones must fail, and `CORRECT` ones pass.

Each bug is of a kind that Raft implementations commonly have. The suite was tuned on them.
"""

from __future__ import annotations

from dataclasses import replace

from happysim.protocols.raft import (
    Configuration,
    NotLeader,
    RaftNode,
    ReadRequest,
    Role,
    TimeoutNow,
    Vote,
    elections,
    membership,
    replication,
)
from happysim.protocols.raft.transfer import Transfer

BUGGY: list[type[RaftNode]] = []
CORRECT: list[type[RaftNode]] = []


def buggy(kind):
    BUGGY.append(kind)
    return kind


def correct(kind):
    CORRECT.append(kind)
    return kind


class SkipsSyncs(RaftNode):
    """Lets a subclass run a handler without syncing."""

    skips: bool = False

    def persist(self, host):
        if not self.skips:
            super().persist(host)

    def unsynced_call(self, handler, *arguments):
        self.skips = True
        handler(*arguments)
        self.skips = False


# -- elections ------------------------------------------------------------------------------------


@buggy
class VoteNotSynced(SkipsSyncs):
    def vote(self, host, sender, request):
        if not self.has_leader():
            self.observe_term(host, request.term)
        self.unsynced_call(super().vote, host, sender, request)


@buggy
class CandidacyNotSynced(SkipsSyncs):
    def miss_leader(self, host):
        self.unsynced_call(super().miss_leader, host)


@buggy
class TermNotSynced(SkipsSyncs):
    def observe_term(self, host, term):
        self.unsynced_call(super().observe_term, host, term)


@buggy
class VotesBeforeSync(RaftNode):
    def vote(self, host, sender, request):
        if request.term < self.current_term or self.has_leader():
            return super().vote(host, sender, request)
        self.observe_term(host, request.term)
        if self.voted_for in (None, sender) and elections.is_up_to_date(self, request):
            self.voted_for = sender
            host.send(sender, Vote(self.current_term))
            self.persist(host)
            self.set_election_timer(host)
        return None


@buggy
class CountsStaleVotes(RaftNode):
    def take_vote(self, host, sender, vote):
        super().take_vote(host, sender, Vote(self.current_term))


@buggy
class CountsDuplicateVotes(RaftNode):
    granted: tuple[int, int] = (0, 0)

    def take_vote(self, host, sender, vote):
        super().take_vote(host, sender, vote)
        if self.role is Role.CANDIDATE and vote.term == self.current_term:
            term, count = self.granted
            self.granted = vote.term, count + 1 if term == vote.term else 2
            plain = not self.configuration.is_joint and self.name in self.configuration.voters
            if plain and 2 * self.granted[1] > len(self.configuration.voters):
                elections.become_leader(self, host)


@buggy
class CountsPreVotesAsVotes(RaftNode):
    def take_pre_vote(self, host, sender, vote):
        super().take_pre_vote(host, sender, vote)
        if sender not in self.votes and vote.term == self.current_term and len(self.rivals()) > 2:
            self.take_vote(host, sender, Vote(vote.term))


@buggy
class ComparesOnlyLogLengths(RaftNode):
    def vote(self, host, sender, request):
        super().vote(host, sender, replace(request, last_term=self.log.last_term))


@buggy
class IgnoresLogBehindSnapshot(RaftNode):
    """With an empty log after compaction, it votes as if it had never had an entry."""

    def vote(self, host, sender, request):
        is_empty = not self.log.entries
        super().vote(
            host, sender, replace(request, last_term=request.term) if is_empty else request
        )


@buggy
class DropsStalePreVotes(RaftNode):
    """A server with the newest log and an old term never learns of the newer one."""

    def advise(self, host, sender, request):
        if request.term > self.current_term:
            super().advise(host, sender, request)


@buggy
class PreVoteRaisesTerm(RaftNode):
    def advise(self, host, sender, request):
        self.observe_term(host, request.term if self.is_leader else 0)
        super().advise(host, sender, request)


@buggy
class LeaderGrantsPreVotes(RaftNode):
    def has_leader(self):
        return self.check_quorum and self.hears_leader and not self.is_leader


@buggy
class QuorumCheckCountsLearners(RaftNode):
    def count_heard(self, host):
        if self.heard & self.configuration.learners:
            self.heard |= set(self.configuration.voters) - {self.name}
        super().count_heard(host)


# -- replication ----------------------------------------------------------------------------------


@buggy
class EntriesNotSynced(SkipsSyncs):
    def take_entries(self, host, sender, request):
        self.observe_term(host, request.term)
        self.unsynced_call(super().take_entries, host, sender, request)


@buggy
class OverwriteNotSynced(SkipsSyncs):
    def take_entries(self, host, sender, request):
        self.observe_term(host, request.term)
        self.skips = request.prev_index + len(request.entries) <= self.log.last_index
        super().take_entries(host, sender, request)
        self.skips = False


@buggy
class LeaderCountsUnsyncedEntry(SkipsSyncs):
    def append(self, host, entry):
        self.unsynced_call(super().append, host, entry)


@buggy
class TruncatesOnStaleRequest(RaftNode):
    def take_entries(self, host, sender, request):
        super().take_entries(host, sender, request)
        end = request.prev_index + len(request.entries)
        is_taken = request.term == self.current_term and request.entries
        is_taken = is_taken and self.log.agrees(request.prev_index, request.prev_term)
        if is_taken and self.commit_index <= end < self.log.last_index:
            replication.truncate(self, host, end + 1)
            self.persist(host)


@buggy
class HeartbeatSkipsLogCheck(RaftNode):
    def take_entries(self, host, sender, request):
        if not request.entries and self.log.offset <= request.prev_index <= self.log.last_index:
            request = replace(request, prev_term=self.log.term_at(request.prev_index))
        super().take_entries(host, sender, request)


@buggy
class MatchesWhatWasSent(RaftNode):
    def note_progress(self, host, peer, index):
        super().note_progress(host, peer, max(index, self.next_index[peer] - 1))


@buggy
class IgnoresRefusalAfterProbe(RaftNode):
    """It backs off once in a term, so a follower that is further behind never catches up."""

    def take_refusal(self, host, sender, refusal):
        if sender not in self.probing:
            super().take_refusal(host, sender, refusal)


@buggy
class AnswersNotLeaderForLoggedEntries(RaftNode):
    def become_follower(self, host):
        for operation in self.pending if self.is_leader else ():
            host.respond(NotLeader(None), to=operation)
        super().become_follower(host)


@buggy
class DeduplicatesOnlyOnArrival(RaftNode):
    def commit(self, host, index):
        for entry in self.log.behind(self.commit_index, max(0, index - self.commit_index)):
            if (
                entry.operation
                and self.sessions.get(entry.operation.client, (0,))[0] == entry.serial
            ):
                del self.sessions[entry.operation.client]
        super().commit(host, index)


# -- snapshots ------------------------------------------------------------------------------------


@buggy
class SnapshotNotSynced(SkipsSyncs):
    def take_snapshot(self, host, sender, request):
        self.observe_term(host, request.term)
        self.unsynced_call(super().take_snapshot, host, sender, request)


@buggy
class SnapshotHasCurrentTerm(RaftNode):
    def make_snapshot(self, host):
        return replace(super().make_snapshot(host), term=self.current_term)


@buggy
class KeepsConflictingSuffix(RaftNode):
    def keeps_suffix(self, snapshot):
        return snapshot.index <= self.log.last_index


@buggy
class SkipsSnapshotWithinLog(RaftNode):
    def is_new(self, snapshot):
        return snapshot.index > self.log.last_index


@buggy
class SnapshotKeepsOldSessions(RaftNode):
    def take_snapshot(self, host, sender, request):
        sessions = self.sessions
        super().take_snapshot(host, sender, request)
        self.sessions = sessions


@buggy
class SnapshotCountsAsDelivered(RaftNode):
    def send_entries(self, host, peer):
        is_snapshot = self.next_index[peer] <= self.log.offset
        super().send_entries(host, peer)
        if is_snapshot:
            self.match_index[peer] = self.snapshot.index


# -- membership -----------------------------------------------------------------------------------


@buggy
class LearnersCountForCommit(RaftNode):
    def note_progress(self, host, peer, index):
        super().note_progress(host, peer, index)
        if self.is_leader and peer in self.configuration.learners:
            holders = 1 + sum(each >= index for each in self.match_index.values())
            is_enough = 2 * holders > len(self.configuration.voters)
            if is_enough and index > self.commit_index and self.may_commit(index):
                self.commit(host, index)


@buggy
class RemovedLeaderCountsItself(RaftNode):
    def electorates(self):
        own = {self.name} if self.is_leader else set()
        return tuple(each | own for each in super().electorates())


@buggy
class AllowsTwoPendingChanges(RaftNode):
    def serve(self, host, client, request):
        index = self.configuration_index
        if self.is_leader and not self.configuration.is_joint:
            self.configuration_index = 0
        super().serve(host, client, request)
        self.configuration_index = self.configuration_index or index


@buggy
class ChangesBeforeFirstCommit(RaftNode):
    def has_committed_in_term(self):
        return not self.reads or super().has_committed_in_term()

    lease_reads: bool = False


@buggy
class KeepsTruncatedConfiguration(RaftNode):
    def configure(self, host):
        if self.configuration_index <= self.log.last_index:
            super().configure(host)


@buggy
class NewMemberStartsMatched(RaftNode):
    def configure(self, host):
        known = set(self.match_index)
        super().configure(host)
        for name in set(self.match_index) - known:
            self.match_index[name] = self.commit_index


@buggy
class RestartsWithCommittedConfiguration(RaftNode):
    def on_start(self, host):
        super().on_start(host)
        membership.adopt(self, *membership.configuration_at(self, host, self.commit_index))


# -- reads, leases and transfers ------------------------------------------------------------------


@buggy
class ReadJoinsRoundInFlight(RaftNode):
    def serve(self, host, client, request):
        super().serve(host, client, request)
        if isinstance(request, ReadRequest) and len(self.reads) > 1:
            self.reads[-1] = replace(self.reads[-1], round=self.reads[0].round)


@buggy
class ReadsBeforeFirstCommit(RaftNode):
    def has_committed_in_term(self):
        return bool(self.reads) or super().has_committed_in_term()


@buggy
class LeaseStartsAtResponse(RaftNode):
    def take_confirmation(self, host, sender, reply):
        if reply.round in self.asked_at:
            self.asked_at[reply.round] = host.now
        super().take_confirmation(host, sender, reply)


@buggy
class LeaseIgnoresDrift(RaftNode):
    def lease_seconds(self):
        return self.election_seconds[0]


@buggy
class VotesRightAfterRestart(RaftNode):
    def on_start(self, host):
        super().on_start(host)
        self.hears_leader = False


@buggy
class TransferNeverTimesOut(RaftNode):
    def keep_leading(self, host):
        pass


@buggy
class TransferUsesPreVote(RaftNode):
    def take_over(self, host, sender, order):
        if order.term == self.current_term and not self.is_leader:
            elections.campaign(self, host)


@buggy
class TransfersBeforeCatchUp(RaftNode):
    def serve(self, host, client, request):
        super().serve(host, client, request)
        if self.transfer is not None and not self.transfer.told:
            self.transfer = Transfer(self.transfer.to, self.transfer.operation, told=True)
            self.leases = False
            host.send(self.transfer.to, TimeoutNow(self.current_term))
            host.respond(True, to=self.transfer.operation)


# -- correct variants -----------------------------------------------------------------------------


@correct
class CommitsWhatAllHold(RaftNode):
    """Section 3.6.2: an entry of an older term is safe if every server has it."""

    def may_commit(self, index):
        is_static = self.snapshot.index == 0 and self.configuration_index == 0
        everywhere = all(each >= index for each in self.match_index.values())
        return super().may_commit(index) or (is_static and everywhere)


@correct
class BacksOffOneEntry(RaftNode):
    def take_refusal(self, host, sender, refusal):
        first = (
            min(refusal.index, refusal.first_index) if not refusal.conflict_term else refusal.index
        )
        super().take_refusal(host, sender, replace(refusal, conflict_term=0, first_index=first))


@correct
class VotesForItsLeader(RaftNode):
    """It records the winner of its term as its vote, and counts its syncs."""

    syncs: int = 0

    def follow(self, host, leader):
        super().follow(host, leader)
        if self.voted_for != leader:
            self.voted_for = leader
            self.persist(host)

    def persist(self, host):
        self.syncs += 1
        super().persist(host)


@correct
class AlwaysUsesJointConsensus(RaftNode):
    def next_step(self, target):
        if target.voters == self.configuration.voters:
            return target
        return Configuration(target.voters, target.learners, self.configuration.voters)


@correct
class HandsOverWhenRemoved(RaftNode):
    """A leader that has removed itself asks the most up-to-date voter to take over."""

    def become_follower(self, host):
        voters = sorted(self.configuration.voters)
        if self.is_leader and self.name not in voters and not self.lease_reads:
            host.send(max(voters, key=self.match_index.get), TimeoutNow(self.current_term))
        super().become_follower(host)
