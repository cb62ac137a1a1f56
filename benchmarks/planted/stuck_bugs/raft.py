"""Raft with pre-vote, a quorum check, snapshots, membership changes and election priorities."""

from happysim import (
    Faults,
    Node,
    World,
    action,
    durable,
    eventual_synchrony,
    eventually,
    eventually_always,
    message,
    on,
)

NAMES = ("n1", "n2", "n3")
ENTRIES = 3
SNAPSHOT_ENTRIES = 2


@message
class RequestVote:
    term: int
    last: tuple[int, int]  # the term and the index of the last entry


@message
class Vote:
    term: int


@message
class Poll:
    term: int
    last: tuple[int, int]


@message
class Polled:
    term: int
    granted: bool


@message
class Append:
    term: int
    index: int  # of the entry before `entries`
    index_term: int
    entries: tuple
    commit: int


@message
class Install:
    term: int
    index: int
    entry: tuple


@message
class Appended:
    term: int
    ok: bool
    index: int


class Server(Node):
    """An entry is its term and the voters from then on. `log[0]` is the entry at index `first`."""

    term: int = durable(0)
    voted: str | None = durable(None)
    log: list[tuple] = durable([(0, NAMES)])
    first: int = durable(0)
    snapshot: int = durable(0)
    commit: int = 0
    role: str = "follower"
    leader: str | None = None
    heard: set[str] = set()  # the votes of a candidate, or a leader's recent responders
    next: dict[str, int] = {}
    match: dict[str, int] = {}

    def last(self):
        return self.first + len(self.log) - 1

    def entry(self, index):
        return self.log[index - self.first]

    def voters(self):
        return self.log[-1][1]

    def position(self):
        return self.log[-1][0], self.last()

    def is_quorum(self, names):
        return 2 * len(set(names) & set(self.voters())) > len(self.voters())

    def is_working(self):
        """Return whether this server leads, and has committed all of its log."""
        return self.role == "leader" and self.commit == self.last()

    def on_start(self, host):
        self.commit = self.snapshot
        self.wait(host)

    def wait(self, host):
        host.set_timer("election", seconds=(0.5, 1.0))

    def follow(self, host, leader=None):
        self.role, self.leader, self.heard, self.next, self.match = (
            "follower",
            leader,
            set(),
            {},
            {},
        )
        host.cancel_timer("heartbeat")
        self.wait(host)

    def is_current(self, host, term):
        if term > self.term:
            self.term, self.voted = term, None
            self.follow(host)
        return term == self.term

    def tell_voters(self, host, msg):
        host.broadcast(msg, to=[name for name in self.voters() if name != host.name])

    def may_campaign(self, host):
        return host.name in self.voters() or host.name in self.entry(self.commit)[1]

    def may_vote(self, host, candidate):
        return True

    @on.timer("election")
    def time_out(self, host):
        if self.role == "leader" and self.is_quorum(self.heard):
            self.heard = {host.name}
            self.wait(host)
            return
        self.follow(host)
        if self.may_campaign(host):
            self.role = "polling"
            self.tell_voters(host, Poll(self.term, self.position()))
            self.count(host, host.name)

    @on(Poll)
    def poll(self, host, sender, msg):
        granted = self.leader is None and msg.term >= self.term and msg.last >= self.position()
        host.reply(Polled(max(self.term, msg.term), granted))

    @on(Polled)
    def polled(self, host, sender, msg):
        if self.is_current(host, msg.term) and self.role == "polling" and msg.granted:
            self.count(host, sender)

    def campaign(self, host):
        self.follow(host)
        self.term, self.voted, self.role = self.term + 1, host.name, "candidate"
        self.tell_voters(host, RequestVote(self.term, self.position()))
        self.count(host, host.name)

    @on(RequestVote)
    def request_vote(self, host, sender, msg):
        is_free = self.is_current(host, msg.term) and self.voted in (None, sender)
        if is_free and msg.last >= self.position() and self.may_vote(host, sender):
            self.voted = sender
            host.reply(Vote(self.term))

    @on(Vote)
    def vote(self, host, sender, msg):
        if msg.term == self.term and self.role == "candidate":
            self.count(host, sender)

    def count(self, host, voter):
        self.heard.add(voter)
        if self.is_quorum(self.heard) and self.role == "polling":
            self.campaign(host)
        elif self.is_quorum(self.heard):
            self.role, self.leader, self.heard = "leader", host.name, {host.name}
            self.wait(host)
            self.propose(host, self.voters())

    def propose(self, host, voters):
        self.log.append((self.term, voters))
        self.match[host.name] = self.last()
        self.replicate(host)
        self.advance(host)

    @on.timer("heartbeat")
    def replicate(self, host):
        for name in self.voters():
            if name == host.name:
                continue
            index = self.next.setdefault(name, self.last()) - 1
            if index < self.snapshot:
                host.send(name, Install(self.term, self.snapshot, self.entry(self.snapshot)))
            else:
                entries = tuple(self.log[index + 1 - self.first :])
                host.send(
                    name, Append(self.term, index, self.entry(index)[0], entries, self.commit)
                )
        host.set_timer("heartbeat", seconds=0.1)

    def has(self, index, term):
        return index < self.first or (index <= self.last() and self.entry(index)[0] == term)

    def accepts(self, host, sender, term):
        if self.is_current(host, term):
            self.follow(host, sender)
            return True
        host.reply(Appended(self.term, False, self.last()))
        return False

    @on(Append)
    def append(self, host, sender, msg):
        if not self.accepts(host, sender, msg.term):
            return
        if not self.has(msg.index, msg.index_term):
            host.reply(Appended(self.term, False, min(self.last(), msg.index - 1)))
            return
        for index, entry in enumerate(msg.entries, msg.index + 1):
            if not self.has(index, entry[0]):
                self.log[index - self.first :] = [entry]
        end = msg.index + len(msg.entries)
        self.commit_to(min(msg.commit, end))
        host.reply(Appended(self.term, True, end))

    @on(Install)
    def install(self, host, sender, msg):
        if not self.accepts(host, sender, msg.term):
            return
        if msg.index > self.commit:
            if not self.keeps_log(msg):
                self.log, self.first = [msg.entry], msg.index
            self.snapshot = self.commit = msg.index
        host.reply(Appended(self.term, True, msg.index))

    def keeps_log(self, install):
        return self.has(install.index, install.entry[0])

    @on(Appended)
    def appended(self, host, sender, msg):
        if self.is_current(host, msg.term) and self.role == "leader":
            self.heard.add(sender)
            self.next[sender] = min(msg.index, self.last()) + 1
            if msg.ok:
                self.match[sender] = max(self.match.get(sender, 0), msg.index)
                self.advance(host)

    def advance(self, host):
        for index in range(self.commit + 1, self.last() + 1):
            holders = [name for name, match in self.match.items() if match >= index]
            if self.entry(index)[0] == self.term and self.is_quorum(holders):
                self.commit_to(index)
        if host.name not in self.entry(self.commit)[1] and host.name not in self.voters():
            self.follow(host)

    def commit_to(self, index):
        self.commit = max(self.commit, index)


class Compacting(Server):
    """Takes writes, and a snapshot every `SNAPSHOT_ENTRIES` entries."""

    @action(when=lambda self: self.role == "leader" and self.last() < ENTRIES)
    def write(self, host):
        self.propose(host, self.voters())

    def commit_to(self, index):
        super().commit_to(index)
        if self.commit >= self.snapshot + SNAPSHOT_ENTRIES:
            self.log = self.log[self.commit - self.first :]
            self.first = self.snapshot = self.commit


class KeepsConflictingLog(Compacting):
    """Keeps a log that reaches the end of a received snapshot, even if the terms there differ.

    It then rejects the entries after the snapshot, and is sent the same snapshot again.

    Source: https://github.com/hashicorp/raft/issues/697
    """

    def keeps_log(self, install):
        return install.index <= self.last()


class Resizing(Server):
    """Adds or removes one voter at a time, until the voters are `target`."""

    target: tuple[str, ...] = NAMES

    @action(when=lambda self: self.is_working() and self.voters() != self.target)
    def resize(self, host):
        voters = set(self.voters())
        self.propose(host, tuple(sorted(voters ^ {min(voters ^ set(self.target))})))


class RemovedAtOnce(Resizing):
    """Stops campaigning when its removal is in its log, although that may not be committed.

    If the last other voter lacks the entry, that one needs this server's vote and cannot get it.

    Source: https://github.com/databendlabs/openraft/issues/2091
    """

    def may_campaign(self, host):
        return host.name in self.voters()


class VotesOnlyAsMember(Resizing):
    """Rejects polls and votes unless its own configuration has both the candidate and itself.

    A new server is then counted for a quorum before it knows that it may vote.

    Source: https://github.com/camunda/camunda/issues/57386, the first of its three deviations.
    """

    def may_vote(self, host, candidate):
        return {host.name, candidate} <= set(self.voters())

    def poll(self, host, sender, msg):
        if self.may_vote(host, sender):
            super().poll(host, sender, msg)


PRIORITIES = {"n1": 100, "n2": 100, "n3": 50}


class Prioritized(Server):
    """Supports only candidates of at least the priority `bar`, which decays without a leader."""

    bar: int = 100

    def wait(self, host):
        host.set_timer("election", seconds=(0.3, 0.4) if host.name == "n3" else (0.5, 1.0))

    def decay(self):
        self.bar = max(1, self.bar * 4 // 5)

    def follow(self, host, leader=None):
        super().follow(host, leader)
        if leader is not None:
            self.bar = 100

    def time_out(self, host):
        if self.leader is None:
            self.decay()
        super().time_out(host)

    def request_vote(self, host, sender, msg):
        if msg.term > self.term:
            self.decay()
        super().request_vote(host, sender, msg)

    def may_campaign(self, host):
        return PRIORITIES[host.name] >= self.bar

    def may_vote(self, host, candidate):
        return PRIORITIES[candidate] >= self.bar


class DecaysOnlyOnTimeout(Prioritized):
    """Does not lower its bar when a candidate raises the term, which also resets its timer.

    A candidate of low priority with a shorter timeout then keeps the others from ever timing out.

    Source: https://github.com/eBay/NuRaft/issues/30, fixed in its pull request 33.
    """

    def request_vote(self, host, sender, msg):
        Server.request_vote(self, host, sender, msg)


def three(kind):
    return World.of(*map(kind, NAMES), faults=Faults(partitions=1, crashes=1, drops=2))


def shrinking(kind):
    return World.of(
        *(kind(name, target=("n3",)) for name in NAMES), faults=Faults(crashes=1, drops=2)
    )


def growing(kind):
    names = (*NAMES, "n4")
    faults = Faults(crashes=1, restarts=0, drops=2)
    return World.of(*(kind(name, target=names) for name in names), faults=faults)


def all_commit(world):
    return all(each.commit >= ENTRIES for each in world.nodes(Server))


def is_resized(world):
    return any(each.is_working() and each.voters() == each.target for each in world.nodes(Resizing))


def has_leader(world):
    return any(each.is_working() for each in world.nodes(Server))


FAIR = eventual_synchrony()
BUGS = {
    "snapshot_keeps_conflict": (
        eventually(three, fair=FAIR, kind=Compacting)(all_commit),
        KeepsConflictingLog,
    ),
    "removed_leader_cannot_campaign": (
        eventually_always(shrinking, fair=FAIR, kind=Resizing)(is_resized),
        RemovedAtOnce,
    ),
    "new_server_does_not_vote": (
        eventually(growing, fair=FAIR, kind=Resizing)(is_resized),
        VotesOnlyAsMember,
    ),
    "priority_never_decays": (
        eventually_always(three, fair=FAIR, kind=Prioritized)(has_leader),
        DecaysOnlyOnTimeout,
    ),
}
