"""Raft as a sans-I/O class that counts ticks, checked by `suites.replicated_log`.

Each witness takes the class of the server, and returns True if two logs disagree.
"""

import random  # noqa: TID251 - a connected object draws its timeouts from it
from functools import partial

from happysim import suites
from happysim.sans_io import connect


class Raft:
    def __init__(self, name, peers):
        self.name, self.peers, self.outbox = name, peers, []
        self.quorum = (len(peers) + 1) // 2 + 1
        self.term, self.vote, self.log = 0, None, []
        self.role, self.commit, self.idle = "follower", 0, 0
        self.votes, self.next, self.match = set(), {}, {}

    def send(self, to, *message):
        self.outbox.append((to, message))

    def term_at(self, length):
        return self.log[length - 1][0] if length else 0

    def last(self):
        return self.term_at(len(self.log)), len(self.log)

    def tick(self):
        if self.role == "leader":
            return self.replicate()
        self.idle += 1
        if self.idle >= 5 or (self.idle >= 3 and random.randrange(2)):
            self.campaign()

    def campaign(self):
        self.term, self.vote, self.role = self.term + 1, self.name, "candidate"
        self.votes, self.idle = {self.name}, 0
        for peer in self.peers:
            self.send(peer, "ask", self.term, self.last())

    def submit(self, command):
        if self.role != "leader":
            return False
        self.log.append((self.term, command))
        self.replicate()
        return True

    def replicate(self):
        for peer in self.peers:
            self.append_to(peer)

    def append_to(self, peer):
        start = self.next[peer]
        entries = tuple(self.log[start:])
        self.send(peer, "append", self.term, start, self.term_at(start), entries, self.commit)

    def receive(self, sender, message):
        kind, term, *fields = message
        if term > self.term:
            self.term, self.vote, self.role = term, None, "follower"
        if term == self.term:
            getattr(self, f"on_{kind}")(sender, *fields)
        elif kind in ("ask", "append"):
            self.send(sender, "outdated", self.term)

    def on_outdated(self, sender):
        """Do nothing, because `receive` has already adopted the term."""

    def on_ask(self, sender, last):
        if self.vote in (None, sender) and last >= self.last():
            self.vote, self.idle = sender, 0
            self.send(sender, "vote", self.term)

    def on_vote(self, sender):
        if self.role == "candidate":
            self.votes.add(sender)
            if len(self.votes) >= self.quorum:
                self.role = "leader"
                self.reset_progress()
                self.replicate()

    def reset_progress(self):
        self.next = dict.fromkeys(self.peers, len(self.log))
        self.match = dict.fromkeys(self.peers, 0)

    def on_append(self, sender, start, previous, entries, commit):
        self.role, self.idle = "follower", 0
        if start > len(self.log) or self.term_at(start) != previous:
            return self.send(sender, "mismatch", self.term, min(start - 1, len(self.log)))
        for index, entry in enumerate(entries, start):
            if index >= len(self.log) or self.log[index][0] != entry[0]:
                self.log[index:] = [entry]
        self.commit = max(self.commit, min(commit, start + len(entries)))
        self.send(sender, "stored", self.term, self.matched(start, entries))

    def matched(self, start, entries):
        return start + len(entries)

    def on_mismatch(self, sender, length):
        if self.role == "leader" and length < self.next[sender]:
            self.next[sender] = length
            self.append_to(sender)

    def on_stored(self, sender, length):
        if self.role != "leader":
            return
        self.next[sender] = min(length, len(self.log))
        self.match[sender] = max(self.match[sender], self.next[sender])
        lengths = sorted([len(self.log), *self.match.values()], reverse=True)
        stored = min(lengths[self.quorum - 1], len(self.log))
        if stored > self.commit and self.term_at(stored) == self.term:
            self.commit = stored

    def committed(self):
        return [command for _, command in self.log[: self.commit]]


class KeepsMatchIndex(Raft):
    """A server that is elected again keeps the match indexes of its earlier term.

    Modelled on https://github.com/atomix/copycat/issues/29
    """

    def reset_progress(self):
        earlier = self.match
        super().reset_progress()
        self.match.update(earlier)


class HeartbeatAcksWholeLog(Raft):
    """The reply to a heartbeat counts the follower's whole log, with its unchecked tail.

    Modelled on https://github.com/apache/ratis/pull/1519
    """

    def matched(self, start, entries):
        return start + len(entries) if entries else len(self.log)


def suite(kind):
    server = connect(
        kind,
        receive="receive",
        outbox="outbox",
        tick="tick",
        seconds=0.3,
        durable=["term", "vote", "log"],
    )
    return suites.replicated_log(
        server,
        submit="submit",
        committed="impl.committed",
        log=lambda node: [command for _, command in node.impl.log],
        term="impl.term",
        leads=lambda node: node.impl.role == "leader",
    )


def cluster(kind, names):
    return [kind(name, [peer for peer in names if peer != name]) for name in names]


def deliver(sender, receiver):
    """Deliver the newest message from `sender` to `receiver`, and lose the older ones."""
    messages = [message for to, message in sender.outbox if to == receiver.name]
    sender.outbox = [item for item in sender.outbox if item[0] != receiver.name]
    if messages:
        receiver.receive(sender.name, messages[-1])


def exchange(server, *others):
    for other in others:
        deliver(server, other)
        deliver(other, server)


def disagree(one, other):
    return any(a != b for a, b in zip(one.committed(), other.committed(), strict=False))


def old_match_completes_a_quorum(kind=KeepsMatchIndex):
    a, b, c, d, e = cluster(kind, "abcde")
    a.campaign()
    exchange(a, b, c)
    a.submit("a1")
    a.submit("a2")
    exchange(a, b)
    c.campaign()
    exchange(c, d, e)
    c.submit("c1")
    exchange(c, a)
    a.campaign()
    exchange(a, d, e)
    a.submit("a3")
    exchange(a, d, d)
    c.campaign()
    c.campaign()
    exchange(c, b, e)
    c.submit("c2")
    exchange(c, b, b, e, e)
    return disagree(a, c)


def stale_tail_completes_a_quorum(kind=HeartbeatAcksWholeLog):
    a, b, c = cluster(kind, "abc")
    a.campaign()
    exchange(a, b)
    a.submit("a1")
    b.campaign()
    exchange(b, c)
    deliver(b, a)
    b.submit("b1")
    deliver(a, b)
    a.campaign()
    exchange(a, c)
    a.submit("a2")
    exchange(a, c, c)
    return disagree(a, b)


CORRECT = partial(suite, Raft)
BUGS = {
    "keeps_match_index": partial(suite, KeepsMatchIndex),
    "heartbeat_acks_whole_log": partial(suite, HeartbeatAcksWholeLog),
}
WITNESSES = {
    "keeps_match_index": old_match_completes_a_quorum,
    "heartbeat_acks_whole_log": stale_tail_completes_a_quorum,
}
