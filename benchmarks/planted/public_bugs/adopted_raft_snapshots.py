"""A tick-driven Raft library with snapshots and read barriers, and the node that hosts it.

The bugs are from github.com/scylladb/scylladb/issues/10578 and
github.com/camunda/camunda/issues/6092.
"""

from dataclasses import dataclass

from happysim import Faults, Node, World, action, adopt, always, durable, on

SERVERS = ("a", "b", "c")
ELECTION_TICKS = 3


@dataclass(frozen=True)
class Entry:
    term: int
    command: str | None


@dataclass(frozen=True)
class Snapshot:
    index: int = 0
    term: int = 0
    commands: tuple[str | None, ...] = ()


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
class Install:
    term: int
    snapshot: Snapshot


@dataclass(frozen=True)
class Ack:
    term: int
    success: bool
    index: int


@dataclass(frozen=True)
class ReadQuorum:
    term: int
    read_id: int
    commit: int


@dataclass(frozen=True)
class ReadAck:
    term: int
    read_id: int


class Raft:
    """The library. After each call, store `persistent_state()` and then send `take_messages()`."""

    def __init__(self, me, servers, stored=None):
        self.me, self.peers = me, [server for server in servers if server != me]
        self.term, self.voted_for, self.snapshot, log = stored or (0, None, Snapshot(), ())
        self.log = list(log)
        self.commit = self.snapshot.index
        self.role, self.elapsed, self.votes = "follower", 0, set()
        self.next_index, self.match_index = {}, {}
        self.read_id, self.read_acks = 0, {}
        self.outbox = []

    def persistent_state(self):
        return self.term, self.voted_for, self.snapshot, tuple(self.log)

    def take_messages(self):
        messages, self.outbox = self.outbox, []
        return messages

    def applied(self):
        entries = self.log[: self.commit - self.snapshot.index]
        return self.snapshot.commands + tuple(entry.command for entry in entries)

    def last_index(self):
        return self.snapshot.index + len(self.log)

    def term_at(self, index):
        offset = index - self.snapshot.index
        return self.log[offset - 1].term if offset else self.snapshot.term

    def contains(self, index, term):
        return index <= self.last_index() and self.term_at(index) == term

    def is_quorum(self, count):
        return 2 * count > len(self.peers) + 1

    def is_reading(self):
        return not self.is_quorum(1 + sum(ack == self.read_id for ack in self.read_acks.values()))

    def can_read(self):
        is_settled = self.role == "leader" and self.term_at(self.commit) == self.term
        return is_settled and not self.is_reading()

    def tick(self):
        if self.role == "leader":
            self.replicate_to_all()
            if self.is_reading():
                self.confirm_leadership()
            return
        self.elapsed += 1
        if self.elapsed >= ELECTION_TICKS:
            self.term += 1
            self.role, self.voted_for, self.elapsed = "candidate", self.me, 0
            self.votes = {self.me}
            request = RequestVote(self.term, self.term_at(self.last_index()), self.last_index())
            self.outbox += [(peer, request) for peer in self.peers]

    def propose(self, command):
        self.log.append(Entry(self.term, command))
        self.replicate_to_all()

    def start_read(self):
        self.read_id += 1
        self.confirm_leadership()

    def compact(self):
        snapshot = Snapshot(self.commit, self.term_at(self.commit), self.applied())
        self.log, self.snapshot = self.log[self.commit - self.snapshot.index :], snapshot

    def confirm_leadership(self):
        for peer in self.peers:
            self.outbox.append((peer, ReadQuorum(self.term, self.read_id, self.commit_for(peer))))

    def commit_for(self, peer):
        return min(self.commit, self.match_index[peer])

    def replicate_to_all(self):
        for peer in self.peers:
            self.replicate(peer)

    def replicate(self, peer):
        prev = self.next_index[peer] - 1
        if prev < self.snapshot.index:
            message = Install(self.term, self.snapshot)
        else:
            entries = tuple(self.log[prev - self.snapshot.index :])
            message = Append(self.term, prev, self.term_at(prev), entries, self.commit)
        self.outbox.append((peer, message))

    def step(self, sender, msg):
        if msg.term > self.term:
            self.term, self.voted_for, self.role = msg.term, None, "follower"
        match msg:
            case RequestVote():
                self.outbox.append((sender, self.vote(sender, msg)))
            case Append() | Install() | ReadQuorum():
                self.outbox.append((sender, self.follow(msg)))
            case Vote(self.term, True) if self.role == "candidate":
                self.count_vote(sender)
            case Ack(self.term) if self.role == "leader":
                self.track(sender, msg)
            case ReadAck(self.term) if self.role == "leader":
                self.read_acks[sender] = max(self.read_acks[sender], msg.read_id)

    def vote(self, sender, msg):
        own = self.term_at(self.last_index()), self.last_index()
        is_free = msg.term == self.term and self.voted_for in (None, sender)
        granted = is_free and (msg.last_term, msg.last_index) >= own
        if granted:
            self.voted_for, self.elapsed = sender, 0
        return Vote(self.term, granted)

    def count_vote(self, sender):
        self.votes.add(sender)
        if self.is_quorum(len(self.votes)):
            self.role, self.elapsed = "leader", 0
            self.next_index = dict.fromkeys(self.peers, self.last_index() + 1)
            self.match_index = dict.fromkeys(self.peers, 0)
            self.read_id, self.read_acks = 0, dict.fromkeys(self.peers, 0)
            self.propose(None)

    def follow(self, msg):
        if msg.term < self.term:
            return Ack(self.term, False, self.last_index())
        self.role, self.elapsed = "follower", 0
        if isinstance(msg, Append):
            return self.append(msg)
        if isinstance(msg, ReadQuorum):
            self.commit = max(self.commit, min(msg.commit, self.last_index()))
            return ReadAck(self.term, msg.read_id)
        if msg.snapshot.index > self.commit:
            self.log = self.entries_after(msg.snapshot)
            self.snapshot, self.commit = msg.snapshot, msg.snapshot.index
        return Ack(self.term, True, self.commit)

    def entries_after(self, snapshot):
        if self.contains(snapshot.index, snapshot.term):
            return self.log[snapshot.index - self.snapshot.index :]
        return []

    def append(self, msg):
        if msg.prev_index < self.commit:
            return Ack(self.term, True, self.commit)
        if not self.contains(msg.prev_index, msg.prev_term):
            return Ack(self.term, False, min(msg.prev_index - 1, self.last_index()))
        for index, entry in enumerate(msg.entries, msg.prev_index + 1):
            if not self.contains(index, entry.term):
                self.log[index - self.snapshot.index - 1 :] = [entry]
        last = msg.prev_index + len(msg.entries)
        self.commit = max(self.commit, min(msg.commit, last))
        return Ack(self.term, True, last)

    def track(self, peer, msg):
        if not msg.success:
            if self.match_index[peer] <= msg.index < self.next_index[peer] - 1:
                self.next_index[peer] = msg.index + 1
                self.replicate(peer)
            return
        self.match_index[peer] = max(self.match_index[peer], msg.index)
        self.next_index[peer] = max(self.next_index[peer], msg.index + 1)
        for index in range(self.commit + 1, self.last_index() + 1):
            copies = 1 + sum(match >= index for match in self.match_index.values())
            if self.is_quorum(copies) and self.term_at(index) == self.term:
                self.commit = index


class CommitsOnReadQuorum(Raft):
    """Sends its commit index with a read barrier to followers whose logs may differ (ScyllaDB)."""

    def commit_for(self, peer):
        return self.commit


class SnapshotClearsLog(Raft):
    """Drops the entries after a snapshot that covers only a prefix of the log (Zeebe)."""

    def entries_after(self, snapshot):
        return []


class Server(Node):
    library = Raft

    raft: Raft | None = None
    disk: tuple | None = durable(None)

    def on_start(self, host):
        self.raft = adopt(self.library, self.name, SERVERS, self.disk)
        host.set_timer("tick", 0.1)

    def flush(self, host):
        self.disk = self.raft.persistent_state()
        for peer, msg in self.raft.take_messages():
            host.send(peer, msg)

    @on.timer("tick")
    def tick(self, host):
        self.raft.tick()
        self.flush(host)
        host.set_timer("tick", 0.1)

    @on.foreign
    def receive(self, host, sender, msg):
        self.raft.step(sender, msg)
        self.flush(host)

    @action(when=lambda self: self.raft.role == "leader")
    def write(self, host):
        self.raft.propose(f"{self.name}{self.raft.term}.{self.raft.last_index() + 1}")
        self.flush(host)

    @action(when=lambda self: self.raft.can_read())
    def read(self, host):
        self.raft.start_read()
        self.flush(host)

    @action(when=lambda self: self.raft.commit > self.raft.snapshot.index)
    def compact(self, host):
        self.raft.compact()
        self.flush(host)


class ScyllaServer(Server):
    library = CommitsOnReadQuorum


class ZeebeServer(Server):
    library = SnapshotClearsLog


def cluster(server=Server):
    return World.of(*map(server, SERVERS), faults=Faults(crashes=1))


@always(cluster)
def state_machine_safety(world):
    applied = [server.raft.applied() for server in world.nodes(Server) if server.is_up]
    longest = max(applied, key=len)
    return all(commands == longest[: len(commands)] for commands in applied)


CORRECT = state_machine_safety
BUGS = {
    "commits_on_read_quorum": CORRECT.over(cluster, server=ScyllaServer),
    "snapshot_clears_log": CORRECT.over(cluster, server=ZeebeServer),
}
