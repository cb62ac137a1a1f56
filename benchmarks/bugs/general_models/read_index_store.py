"""A register with a leader and ReadIndex as a sans-I/O class, for `suites.linearizable_store`.

The leader replicates the whole value with a version, in place of a log. A read waits until the
leader has committed in its term, and a majority has echoed a probe sent after the read.
Each witness takes the class of the server, and returns True if a read is stale.
"""

from functools import partial

from happysim import suites
from happysim.sans_io import Timeout, connect


class Store:
    def __init__(self, name, peers):
        self.name, self.peers, self.outbox = name, peers, []
        self.quorum = (len(peers) + 1) // 2 + 1
        self.term, self.vote = 0, None
        self.latest = self.applied = ((0, 0), None)
        self.role, self.heard, self.votes = "follower", False, set()
        self.beat, self.acks, self.echoes = 0, {}, {}
        self.writes, self.reads, self.results = [], [], {}

    def to_peers(self, *message):
        self.outbox += [(peer, message) for peer in self.peers]

    def election_timeout(self):
        heard, self.heard = self.heard, False
        if not heard:
            self.term, self.vote, self.role = self.term + 1, self.name, "candidate"
            self.votes = {self.name}
            self.to_peers("ask", self.term, self.latest[0])

    def heartbeat(self):
        self.to_peers("sync", self.term, self.latest, self.applied)
        if self.reads:
            self.to_peers("probe", self.term, self.beat)

    def submit(self, ticket, kind, value):
        if self.role != "leader":
            return False
        if kind == "write":
            self.latest = ((self.term, self.latest[0][1] + 1), value)
            self.writes.append((ticket, self.latest))
            self.heartbeat()
        else:
            self.beat = self.next_probe()
            self.reads.append((ticket, self.beat))
            self.to_peers("probe", self.term, self.beat)
        return True

    def next_probe(self):
        return self.beat + 1

    def receive(self, sender, message):
        kind, term, *fields = message
        if term > self.term:
            self.term, self.vote, self.role = term, None, "follower"
            self.writes, self.reads = [], []
        if term == self.term:
            getattr(self, f"on_{kind}")(sender, *fields)
        elif kind == "sync":
            self.outbox.append((sender, ("outdated", self.term)))

    def on_outdated(self, sender):
        """Do nothing, because `receive` has already adopted the term."""

    def on_ask(self, sender, version):
        if self.vote in (None, sender) and version >= self.latest[0]:
            self.vote, self.heard = sender, True
            self.outbox.append((sender, ("vote", self.term)))

    def on_vote(self, sender):
        if self.role == "candidate":
            self.votes.add(sender)
            if len(self.votes) >= self.quorum:
                self.role, self.beat, self.acks, self.echoes = "leader", 0, {}, {}
                self.latest = ((self.term, 0), self.latest[1])
                self.writes = [(None, self.latest)]
                self.heartbeat()

    def on_sync(self, sender, latest, applied):
        self.role, self.heard = "follower", True
        self.latest = max(self.latest, latest, key=lambda entry: entry[0])
        self.applied = max(self.applied, applied, key=lambda entry: entry[0])
        self.outbox.append((sender, ("ack", self.term, latest[0])))

    def on_probe(self, sender, beat):
        self.outbox.append((sender, ("echo", self.term, beat)))

    def on_echo(self, sender, beat):
        self.echoes[sender] = max(self.echoes.get(sender, 0), beat)
        self.advance()

    def on_ack(self, sender, version):
        self.acks[sender] = max(self.acks.get(sender, ()), version)
        self.advance()

    def advance(self):
        while self.writes and self.is_stored(self.writes[0][1][0]):
            ticket, self.applied = self.writes.pop(0)
            self.finish(ticket, "ok")
        while self.reads and self.knows_commit() and self.is_confirmed(self.reads[0][1]):
            self.finish(self.reads.pop(0)[0], self.applied[1])

    def is_stored(self, version):
        return 1 + sum(acked >= version for acked in self.acks.values()) >= self.quorum

    def is_confirmed(self, beat):
        return 1 + sum(echoed >= beat for echoed in self.echoes.values()) >= self.quorum

    def knows_commit(self):
        return self.applied[0][0] == self.term

    def finish(self, ticket, result):
        if ticket is not None:
            self.results = dict([*self.results.items(), (ticket, result)][-16:])


class ReadsBeforeFirstCommit(Store):
    """A new leader serves reads before it has committed in its term, so it may lag.

    Modelled on https://github.com/etcd-io/etcd/issues/7331
    """

    def knows_commit(self):
        return True


class OldEchoConfirmsRead(Store):
    """A read reuses the probe number of a pending read, so a late echo confirms both.

    Modelled on https://github.com/antflydb/antfly/pull/599
    """

    def next_probe(self):
        return self.beat if self.reads else self.beat + 1


def suite(kind):
    server = connect(
        kind,
        receive="receive",
        outbox="outbox",
        timeouts=[
            Timeout("election_timeout", when=lambda it: it.role != "leader"),
            Timeout("heartbeat", when=lambda it: it.role == "leader", seconds=0.3),
        ],
        durable=["term", "vote", "latest"],
    )
    return suites.linearizable_store(
        server,
        submit=lambda it, op: it.submit(op.id, op.kind, op.value),
        results="impl.results",
    )


def cluster(kind):
    return [kind(name, [peer for peer in "abc" if peer != name]) for name in "abc"]


def deliver(sender, receiver, kind):
    """Deliver the newest message of that `kind` from `sender` to `receiver`."""
    messages = [m for to, m in sender.outbox if to == receiver.name and m[0] == kind]
    if messages:
        receiver.receive(sender.name, messages[-1])


def elect(server, voter):
    server.heard = False
    server.election_timeout()
    deliver(server, voter, "ask")
    deliver(voter, server, "vote")


def replicate(leader, follower):
    deliver(leader, follower, "sync")
    deliver(follower, leader, "ack")


def new_leader_misses_a_write(kind=ReadsBeforeFirstCommit):
    a, b, c = cluster(kind)
    elect(a, b)
    a.submit("write", "write", "new")
    replicate(a, b)
    elect(b, c)
    b.submit("read", "read", None)
    deliver(b, c, "probe")
    deliver(c, b, "echo")
    return "write" in a.results and b.results.get("read", "new") != "new"


def deposed_leader_reads(kind=OldEchoConfirmsRead):
    a, b, c = cluster(kind)
    elect(a, b)
    replicate(a, b)
    a.submit("early", "read", None)
    deliver(a, b, "probe")
    elect(b, c)
    b.submit("write", "write", "new")
    replicate(b, c)
    a.submit("read", "read", None)
    deliver(b, a, "echo")
    return "write" in b.results and a.results.get("read", "new") != "new"


CORRECT = partial(suite, Store)
BUGS = {
    "reads_before_first_commit": partial(suite, ReadsBeforeFirstCommit),
    "old_echo_confirms_read": partial(suite, OldEchoConfirmsRead),
}
WITNESSES = {
    "reads_before_first_commit": new_leader_misses_a_write,
    "old_echo_confirms_read": deposed_leader_reads,
}
