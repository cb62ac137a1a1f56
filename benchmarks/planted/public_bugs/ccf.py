"""The Raft of Microsoft's CCF, whose leader sends entries without waiting for earlier answers.

A follower that rejects entries proposes an index from which to try again. Unlike in CCF, the
proposal has no term, and every entry counts as signed.

Source of the bug: microsoft/CCF issue 5325.
"""

from itertools import combinations

from happysim import Faults, Node, World, action, always, durable, message, on

NAMES = ("a", "b", "c")


@message
class RequestVote:
    term: int
    last: tuple[int, int]


@message
class Vote:
    term: int


@message
class Append:
    term: int
    prev: int
    prev_term: int
    entries: tuple[int, ...]
    commit: int


@message
class Ack:
    term: int
    index: int


@message
class Nack:
    term: int
    index: int


class Server(Node):
    term: int = durable(0)
    voted_for: str | None = durable(None)
    log: tuple[int, ...] = durable(())  # An entry is identified by its index and this term.
    role: str = "follower"
    commit: int = 0
    sent: dict[str, int] = {}
    match: dict[str, int] = {}

    def on_start(self, host):
        host.set_timer("election")

    def term_at(self, index):
        return self.log[index - 1] if index else 0

    def last(self):
        return self.term_at(len(self.log)), len(self.log)

    def is_current(self, host, term):
        if term > self.term:
            self.term, self.voted_for, self.role = term, None, "follower"
            self.sent, self.match = {}, {}
            host.cancel_timer("heartbeat")
            host.set_timer("election")
        return term == self.term

    @on.timer("election")
    def campaign(self, host):
        self.term, self.voted_for, self.role = self.term + 1, self.name, "candidate"
        host.broadcast(RequestVote(self.term, self.last()))
        host.set_timer("election")

    @on(RequestVote)
    def request_vote(self, host, sender, m):
        is_free = self.is_current(host, m.term) and self.voted_for in (None, sender)
        if is_free and m.last >= self.last():
            self.voted_for = sender
            host.reply(Vote(m.term))
            host.set_timer("election")

    @on(Vote)
    def vote(self, host, sender, m):
        if self.is_current(host, m.term) and self.role == "candidate":  # Two of three have voted.
            self.role = "leader"
            self.sent = dict.fromkeys(host.peers, len(self.log))
            self.match = dict.fromkeys(host.peers, 0)
            host.cancel_timer("election")
            self.heartbeat(host)

    @action(when=lambda self: self.role == "leader")
    def write(self, host):
        self.log += (self.term,)
        self.heartbeat(host)

    @on.timer("heartbeat")
    def heartbeat(self, host):
        for peer in host.peers:
            self.replicate(host, peer)
        host.set_timer("heartbeat")

    def replicate(self, host, peer):
        prev, self.sent[peer] = self.sent[peer], len(self.log)
        host.send(peer, Append(self.term, prev, self.term_at(prev), self.log[prev:], self.commit))

    @on(Append)
    def append(self, host, sender, m):
        if not self.is_current(host, m.term):
            host.reply(Nack(self.term, 0))
            return
        self.role = "follower"
        host.set_timer("election")
        if m.prev > len(self.log) or self.term_at(m.prev) != m.prev_term:
            host.reply(Nack(self.term, min(m.prev - 1, len(self.log))))
            return
        end = m.prev + len(m.entries)
        if self.log[m.prev : end] != m.entries:
            self.log = self.log[: m.prev] + m.entries
        self.commit = max(self.commit, min(m.commit, end))
        host.reply(Ack(self.term, end))

    @on(Ack)
    def ack(self, host, sender, m):
        if self.is_current(host, m.term) and self.role == "leader":
            self.match[sender] = max(self.match[sender], m.index)
            on_majority = max(self.match.values())
            if on_majority > self.commit and self.term_at(on_majority) == self.term:
                self.commit = on_majority

    @on(Nack)
    def nack(self, host, sender, m):
        if self.is_current(host, m.term) and self.role == "leader":
            self.rewind(sender, m.index)
            self.replicate(host, sender)

    def rewind(self, peer, index):
        self.sent[peer] = max(self.match[peer], min(self.sent[peer], index))


class ProbeCountsAsMatch(Server):
    """Keeps a follower's proposal as its match index, which a later commit then counts."""

    def rewind(self, peer, index):
        self.sent[peer] = self.match[peer] = index


def network(server=Server):
    return World.of(*map(server, NAMES), faults=Faults(crashes=1, drops=1))


@always(network)
def committed_entries_agree(world):
    for one, other in combinations(world.nodes(Server), 2):
        common = min(one.commit, other.commit)
        assert one.log[:common] == other.log[:common]


CORRECT = committed_entries_agree
BUGS = {"probe_counts_as_match": CORRECT.over(network, server=ProbeCountsAsMatch)}
