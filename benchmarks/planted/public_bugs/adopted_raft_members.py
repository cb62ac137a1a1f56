"""A tick-driven Raft library in which a membership change takes effect when it is applied.

As in etcd, servers join and leave one at a time, and the application applies committed entries at
its own pace. The bug is described in github.com/etcd-io/etcd/issues/5004 and 11284. etcd's code
guards against it; github.com/etcd-io/raft/pull/469 reports that its TLA+ specification does not.
"""

from happysim import Faults, Node, World, action, adopt, always, durable, on

SERVERS = ("a", "b", "c", "d")
FIRST_VOTERS = ("a", "b", "c")
ELECTION_TICKS = 3


class Storage:
    """The state that survives a crash. An entry is a tuple of term, kind and data."""

    def __init__(self):
        self.term, self.vote, self.commit = 0, None, 0
        self.entries = []

    def term_at(self, index):
        return self.entries[index - 1][0] if index else 0

    def last(self):
        return self.term_at(len(self.entries)), len(self.entries)


class Progress:
    def __init__(self, next_index):
        self.match, self.next = 0, next_index


class RawNode:
    """The library. Its messages are dicts, which the caller takes with `ready()`."""

    def __init__(self, me, voters):
        self.me, self.first_voters, self.storage = me, voters, Storage()
        self.restart()

    def restart(self):
        self.voters, self.applied = self.first_voters, 0
        self.messages = []
        self.reset("follower")

    def reset(self, role):
        self.role, self.elapsed = role, 0
        self.votes, self.progress, self.pending_change = set(), {}, 0

    def ready(self):
        messages, self.messages = self.messages, []
        return messages

    def send(self, to, kind, **fields):
        self.messages.append((to, {"type": kind, "term": self.storage.term, **fields}))

    def others(self):
        return [voter for voter in self.voters if voter != self.me]

    def is_quorum(self, servers):
        return 2 * sum(voter in servers for voter in self.voters) > len(self.voters)

    def unapplied(self):
        return self.storage.entries[self.applied : self.storage.commit]

    def committed(self):
        return self.storage.entries[: self.storage.commit]

    def tick(self):
        if self.role == "leader":
            self.broadcast_append()
            return
        self.elapsed += 1
        if self.elapsed >= ELECTION_TICKS:
            self.elapsed = 0
            if self.me in self.voters and self.may_campaign():
                self.campaign()

    def may_campaign(self):
        return all(kind != "voters" for _, kind, _ in self.unapplied())

    def campaign(self):
        self.reset("candidate")
        self.storage.term, self.storage.vote = self.storage.term + 1, self.me
        for peer in self.others():
            self.send(peer, "vote", last=self.storage.last())
        self.count_vote(self.me)

    def count_vote(self, voter):
        self.votes.add(voter)
        if self.is_quorum(self.votes):
            self.reset("leader")
            self.track_voters()
            self.pending_change = len(self.storage.entries)
            self.propose("empty", None)

    def track_voters(self):
        start = len(self.storage.entries) + 1
        self.progress = {peer: self.progress.get(peer) or Progress(start) for peer in self.others()}

    def propose(self, kind, data):
        self.storage.entries.append((self.storage.term, kind, data))
        self.maybe_commit()
        self.broadcast_append()

    def can_change(self, server):
        is_idle = self.role == "leader" and self.applied >= self.pending_change
        return is_idle and self.voters != (server,)

    def propose_change(self, server):
        """Propose to add `server`, or to remove it if it is a voter."""
        self.propose("voters", tuple(sorted(set(self.voters) ^ {server})))
        self.pending_change = len(self.storage.entries)

    def apply_committed(self):
        for _, kind, data in self.unapplied():
            if kind == "voters":
                self.voters = data
        self.applied = self.storage.commit
        if self.me not in self.voters:
            self.reset("follower")
        elif self.role == "leader":
            self.track_voters()
            self.maybe_commit()

    def maybe_commit(self):
        for index in range(self.storage.commit + 1, len(self.storage.entries) + 1):
            holders = [peer for peer, progress in self.progress.items() if progress.match >= index]
            is_own = self.storage.term_at(index) == self.storage.term
            if is_own and self.is_quorum([self.me, *holders]):
                self.storage.commit = index

    def broadcast_append(self):
        for peer in self.progress:
            self.send_append(peer)

    def send_append(self, peer):
        storage, index = self.storage, self.progress[peer].next - 1
        prev, entries = (storage.term_at(index), index), tuple(storage.entries[index:])
        self.send(peer, "append", prev=prev, entries=entries, commit=storage.commit)

    def step(self, sender, msg):
        if msg["term"] > self.storage.term:
            self.storage.term, self.storage.vote = msg["term"], None
            self.reset("follower")
        if msg["term"] == self.storage.term:
            getattr(self, f"on_{msg['type']}")(sender, msg)
        elif msg["type"] == "append":
            self.send(sender, "rejected", hint=len(self.storage.entries))

    def on_vote(self, sender, msg):
        granted = self.storage.vote in (None, sender) and msg["last"] >= self.storage.last()
        if granted:
            self.storage.vote, self.elapsed = sender, 0
        self.send(sender, "voted", granted=granted)

    def on_voted(self, sender, msg):
        if self.role == "candidate" and msg["granted"]:
            self.count_vote(sender)

    def on_append(self, sender, msg):
        self.reset("follower")
        storage, (prev_term, prev) = self.storage, msg["prev"]
        if prev > len(storage.entries) or storage.term_at(prev) != prev_term:
            self.send(sender, "rejected", hint=min(prev - 1, len(storage.entries)))
            return
        for index, entry in enumerate(msg["entries"], prev + 1):
            if index > len(storage.entries) or storage.term_at(index) != entry[0]:
                storage.entries[index - 1 :] = [entry]
        last = prev + len(msg["entries"])
        storage.commit = max(storage.commit, min(msg["commit"], last))
        self.send(sender, "appended", index=last)

    def on_appended(self, sender, msg):
        if progress := self.progress.get(sender):
            progress.match = max(progress.match, msg["index"])
            progress.next = max(progress.next, msg["index"] + 1)
            self.maybe_commit()

    def on_rejected(self, sender, msg):
        progress = self.progress.get(sender)
        if progress and progress.match <= msg["hint"] < progress.next - 1:
            progress.next = msg["hint"] + 1
            self.send_append(sender)


class CampaignsBeforeApplying(RawNode):
    """Campaigns with unapplied changes, so it can count votes in a long outdated membership."""

    def may_campaign(self):
        return True


class Member(Node):
    raft: RawNode = durable()

    def on_start(self, host):
        self.raft.restart()
        host.set_timer("tick", 0.1)

    def flush(self, host):
        for peer, msg in self.raft.ready():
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
        self.raft.propose("command", self.name)
        self.flush(host)

    @action(over=SERVERS, when=lambda self, server: self.raft.can_change(server))
    def add_or_remove(self, host, server):
        self.raft.propose_change(server)
        self.flush(host)

    @action(when=lambda self: self.raft.applied < self.raft.storage.commit)
    def apply(self, host):
        self.raft.apply_committed()


def cluster(library=RawNode):
    members = (Member(name, adopt(library, name, FIRST_VOTERS)) for name in SERVERS)
    return World.of(*members, faults=Faults(crashes=1))


@always(cluster)
def committed_entries_agree(world):
    logs = [list(member.raft.committed()) for member in world.nodes(Member)]
    longest = max(logs, key=len)
    return all(log == longest[: len(log)] for log in logs)


CORRECT = committed_entries_agree
BUGS = {"campaigns_before_applying": CORRECT.over(cluster, library=CampaignsBeforeApplying)}
