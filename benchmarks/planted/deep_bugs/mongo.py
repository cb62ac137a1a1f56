"""Pull-based replication with rollback, after MongoDB (Zhou and Mu 2021).

A secondary fetches from any member that is ahead of it, whatever that member's term.
"""

from dataclasses import dataclass
from enum import Enum

from happysim import Node, World, action, message, on, step_always

MEMBERS = "abcde"
MAJORITY = 3
State = Enum("State", "SECONDARY CANDIDATE PRIMARY")


@dataclass(frozen=True, order=True)
class OpTime:
    term: int = 0
    index: int = 0


@message
class RequestVotes:
    term: int
    last: OpTime


@message
class Vote:
    term: int


@message
class Heartbeat:
    term: int
    last: OpTime
    commit_point: OpTime


@message
class Find:
    after: OpTime


@message
class Batch:
    oplog: tuple[OpTime, ...]


@message
class UpdatePosition:
    term: int
    last: OpTime


class Member(Node):
    state: State = State.SECONDARY
    term: int = 0
    voted_in: int = 0
    votes: int = 0
    oplog: list[OpTime] = []
    committed: int = 0
    positions: dict[str, OpTime] = {}

    def on_start(self, host):
        host.set_timer("election", 10)

    def last(self):
        return self.oplog[-1] if self.oplog else OpTime()

    def update_term(self, host, term):
        if term > self.term:
            self.term, self.state = term, State.SECONDARY
            host.set_timer("election", 10)

    @on.timer("election")
    def run_for_election(self, host):
        self.update_term(host, self.term + 1)
        self.state, self.voted_in, self.votes = State.CANDIDATE, self.term, 1
        host.broadcast(RequestVotes(self.term, self.last()))

    @on(RequestVotes)
    def request_votes(self, host, sender, request):
        self.update_term(host, request.term)
        if self.voted_in < request.term == self.term and request.last >= self.last():
            self.voted_in = request.term
            host.reply(Vote(request.term))

    @on(Vote)
    def vote(self, host, sender, vote):
        if self.state is State.CANDIDATE and vote.term == self.term:
            self.votes += 1
            if self.votes == MAJORITY:
                self.state, self.positions = State.PRIMARY, {}
                host.cancel_timer("election")
                self.send_heartbeats(host)

    @action(when=lambda self: self.state is State.PRIMARY)
    def write(self, host):
        self.oplog.append(OpTime(self.term, len(self.oplog) + 1))
        self.send_heartbeats(host)

    @on.timer("heartbeat")
    def send_heartbeats(self, host):
        commit_point = self.oplog[self.committed - 1] if self.committed else OpTime()
        host.broadcast(Heartbeat(self.term, self.last(), commit_point))
        host.set_timer("heartbeat", 2)

    @on(Heartbeat)
    def heartbeat(self, host, sender, beat):
        self.update_term(host, beat.term)
        if self.state is State.SECONDARY:
            self.learn_commit_point(beat.commit_point)
            if beat.last > self.last():
                host.reply(Find(self.last()))

    def learn_commit_point(self, point):
        if point in self.oplog:
            self.committed = max(self.committed, point.index)

    @on(Find)
    def find(self, host, sender, request):
        if self.last() > request.after:
            host.reply(Batch(tuple(self.oplog)))

    @on(Batch)
    def batch(self, host, sender, batch):
        if self.state is State.SECONDARY and batch.oplog[-1] > self.last():
            self.oplog = list(batch.oplog)  # This rolls back a divergent suffix.
            host.reply(UpdatePosition(self.term, self.last()))
            host.set_timer("heartbeat", 2)

    @on(UpdatePosition)
    def update_position(self, host, sender, update):
        self.update_term(host, update.term)
        self.record_position(sender, update.last)

    def record_position(self, member, last):
        if self.state is State.PRIMARY and last in self.oplog:
            self.positions[member] = max(last, self.positions.get(member, last))
            newest = sorted([self.last(), *self.positions.values()], reverse=True)
            if len(newest) >= MAJORITY and self.may_commit(newest[MAJORITY - 1]):
                self.committed = max(self.committed, newest[MAJORITY - 1].index)

    def may_commit(self, optime):
        return optime.term == self.term


class PositionWithoutTerm(Member):
    """Counts the position of a member that has already voted for a newer primary."""

    def update_position(self, host, sender, update):
        self.record_position(sender, update.last)


class CommitsOldTerm(Member):
    """Advances the commit point to an entry that an earlier primary wrote."""

    def may_commit(self, optime):
        return True


class CommitPointOfOtherBranch(Member):
    """Takes the commit point from a heartbeat even if its own oplog has diverged."""

    def learn_commit_point(self, point):
        self.committed = max(self.committed, sum(optime <= point for optime in self.oplog))


def replica_set(member=Member):
    return World.of(*map(member, MEMBERS))


@step_always(replica_set)
def committed_entries_are_never_rolled_back(before, after):
    return all(
        after[old.name].oplog[: old.committed] == old.oplog[: old.committed]
        for old in before.nodes(Member)
    )


CORRECT = committed_entries_are_never_rolled_back
BUGS = {
    "position_without_term": CORRECT.over(replica_set, member=PositionWithoutTerm),
    "commits_old_term": CORRECT.over(replica_set, member=CommitsOldTerm),
    "commit_point_of_other_branch": CORRECT.over(replica_set, member=CommitPointOfOtherBranch),
}
