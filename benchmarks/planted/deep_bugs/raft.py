"""Raft as in Figure 2 of Ongaro and Ousterhout (2014), without snapshots or membership changes."""

from dataclasses import dataclass

from happysim import Faults, Node, World, action, always, durable, on


@dataclass(frozen=True)
class Entry:
    term: int
    command: str


@dataclass(frozen=True)
class RequestVote:
    term: int
    last_term: int
    last_index: int


@dataclass(frozen=True)
class Vote:
    term: int
    granted: bool


@dataclass(frozen=True)
class Append:
    term: int
    prev_index: int
    prev_term: int
    entries: tuple[Entry, ...]
    commit: int


@dataclass(frozen=True)
class Ack:
    term: int
    success: bool
    index: int


class Server(Node):
    term: int = durable(0)
    voted_for: str | None = durable(None)
    log: list[Entry] = durable([])
    role: str = "follower"
    commit_index: int = 0
    votes: set[str] = set()
    next_index: dict[str, int] = {}
    match_index: dict[str, int] = {}

    def on_start(self, host):
        host.set_timer("election", 0.3)

    def term_at(self, index):
        return self.log[index - 1].term if index else 0

    def observe(self, host, term):
        if term > self.term:
            self.term, self.voted_for, self.role = term, None, "follower"
            host.cancel_timer("heartbeat")
            host.set_timer("election", 0.3)

    @on.timer("election")
    def start_election(self, host):
        self.term += 1
        self.role, self.voted_for, self.votes = "candidate", self.name, {self.name}
        host.broadcast(RequestVote(self.term, self.term_at(len(self.log)), len(self.log)))
        host.set_timer("election", 0.3)

    def is_up_to_date(self, msg):
        return (msg.last_term, msg.last_index) >= (self.term_at(len(self.log)), len(self.log))

    @on(RequestVote)
    def on_request_vote(self, host, sender, msg):
        self.observe(host, msg.term)
        is_free = msg.term == self.term and self.voted_for in (None, sender)
        granted = is_free and self.is_up_to_date(msg)
        if granted:
            self.voted_for = sender
        host.reply(Vote(self.term, granted))

    @on(Vote)
    def on_vote(self, host, sender, msg):
        self.observe(host, msg.term)
        if self.role == "candidate" and msg.term == self.term and msg.granted:
            self.votes.add(sender)
            if 2 * len(self.votes) > len(host.peers) + 1:
                self.become_leader(host)

    def become_leader(self, host):
        self.role = "leader"
        self.next_index = dict.fromkeys(host.peers, len(self.log) + 1)
        self.reset_match_index(host)
        host.cancel_timer("election")
        self.heartbeat(host)

    def reset_match_index(self, host):
        self.match_index = dict.fromkeys(host.peers, 0)

    @action(when=lambda self: self.role == "leader")
    def propose(self, host):
        self.log.append(Entry(self.term, f"{self.name}{len(self.log) + 1}"))
        self.heartbeat(host)

    @on.timer("heartbeat")
    def heartbeat(self, host):
        for peer in host.peers:
            self.replicate(host, peer)
        host.set_timer("heartbeat", 0.05)

    def replicate(self, host, peer):
        prev = self.next_index[peer] - 1
        entries = tuple(self.log[prev:])
        host.send(peer, Append(self.term, prev, self.term_at(prev), entries, self.commit_index))

    @on(Append)
    def on_append(self, host, sender, msg):
        self.observe(host, msg.term)
        if msg.term < self.term:
            host.reply(Ack(self.term, False, 0))
            return
        self.role = "follower"
        host.set_timer("election", 0.3)
        if msg.prev_index > len(self.log) or self.term_at(msg.prev_index) != msg.prev_term:
            host.reply(Ack(self.term, False, 0))
            return
        self.store(msg)
        last = msg.prev_index + len(msg.entries)
        self.commit_index = max(self.commit_index, min(msg.commit, last))
        host.reply(Ack(self.term, True, last))

    def store(self, msg):
        for index, entry in enumerate(msg.entries, msg.prev_index + 1):
            if index > len(self.log) or self.term_at(index) != entry.term:
                self.log[index - 1 :] = [entry]

    @on(Ack)
    def on_ack(self, host, sender, msg):
        self.observe(host, msg.term)
        if self.role != "leader" or msg.term != self.term:
            return
        if not msg.success:
            self.next_index[sender] = max(1, self.next_index[sender] - 1)
            self.replicate(host, sender)
            return
        self.match_index[sender] = max(self.match_index[sender], msg.index)
        self.next_index[sender] = msg.index + 1
        for index in range(self.commit_index + 1, len(self.log) + 1):
            copies = 1 + sum(match >= index for match in self.match_index.values())
            if 2 * copies > len(host.peers) + 1 and self.may_commit(index):
                self.commit_index = index

    def may_commit(self, index):
        return self.term_at(index) == self.term


class CommitsOldTerm(Server):
    """Commits an entry of an earlier term by counting its replicas: Figure 8 of the paper."""

    def may_commit(self, index):
        return True


class VotesByLength(Server):
    """Compares the lengths of two logs, and not the terms of their last entries."""

    def is_up_to_date(self, msg):
        return msg.last_index >= len(self.log)


class AlwaysTruncates(Server):
    """Truncates without a conflict, so a delayed request removes acknowledged entries."""

    def store(self, msg):
        self.log[msg.prev_index :] = msg.entries


def cluster(server=Server):
    return World.of(*(server(name) for name in "abc"), faults=Faults(crashes=1))


@always(cluster)
def state_machine_safety(world):
    applied = [server.log[: server.commit_index] for server in world.nodes(Server)]
    longest = max(applied, key=len)
    return all(log == longest[: len(log)] for log in applied)


CORRECT = state_machine_safety
BUGS = {
    "commits_old_term": CORRECT.over(cluster, server=CommitsOldTerm),
    "votes_by_length": CORRECT.over(cluster, server=VotesByLength),
    "always_truncates": CORRECT.over(cluster, server=AlwaysTruncates),
}
