"""An election with a log, whose `rules` are words that each change one detail.

It refuses stale requests, by replies with a Boolean field. It reads `votes` and `refusals` only as
a candidate, and `acked` only as a leader. Its other fields are named as in `phased.py`, so that the
same properties and constraints fit: `phase` is the role, `count` the term, and `kept` the vote.
"""

from __future__ import annotations

from happysim import Host, Node, action, durable, message, on

FOLLOWER = "a"
CANDIDATE = "b"
LEADER = "c"
DETAILS = (
    "counts_stale_votes",
    "votes_twice",
    "keeps_refusals",
    "gives_up",
    "inflates_refusals",
    "writes",
    "rolls_back",
    "keeps_acks",
)


@message
class Ask:
    term: int


@message
class Answer:
    term: int
    granted: bool


@message
class Offer:
    term: int


@message
class Taken:
    term: int
    ok: bool


class Voter(Node):
    """Campaigns for each term N that its `rules` name as `termN`."""

    rules: str
    phase: str = FOLLOWER
    count: int = durable(0)
    kept: int = durable(0)
    log: list[int] = durable([])
    votes: frozenset[str] = frozenset()
    refusals: int = 0
    acked: int = 0

    @action(when=lambda self: f"term{self.count + 1}" in self.rules)
    def campaign(self, host: Host) -> None:
        self.count += 1
        self.phase = CANDIDATE
        self.kept = 1
        self.votes = frozenset()
        if "keeps_refusals" not in self.rules:
            self.refusals = 0
        host.broadcast(Ask(self.count))

    @action(when=lambda self: "resends" in self.rules and self.phase == CANDIDATE)
    def resend(self, host: Host) -> None:
        host.broadcast(Ask(self.count))

    @on(Ask)
    def vote(self, host: Host, sender: str, ask: Ask) -> None:
        self._observe(ask.term)
        if ask.term == self.count and (not self.kept or "votes_twice" in self.rules):
            self.kept = 1
            host.reply(Answer(self.count, granted=True))
        elif ask.term < self.count and "inflates_refusals" in self.rules:
            # No other message has this term, so a search that misses this reply misses states.
            host.reply(Answer(4, granted=False))
        else:
            host.reply(Answer(self.count, granted=False))

    @on(Answer)
    def tally(self, host: Host, sender: str, answer: Answer) -> None:
        self._observe(answer.term)
        if self.phase != CANDIDATE:
            return
        if not answer.granted:
            if self.refusals and "gives_up" in self.rules:
                self.phase = FOLLOWER
            self.refusals = 1
        elif answer.term == self.count or "counts_stale_votes" in self.rules:
            self.votes |= {sender}
            if len(self.votes) == len(host.peers) or "unanimous" not in self.rules:
                self._lead(host)

    @on(Offer)
    def take(self, host: Host, sender: str, offer: Offer) -> None:
        self._observe(offer.term)
        if offer.term == self.count:
            self.log = [offer.term]
        host.reply(Taken(self.count, ok=offer.term == self.count))

    @on(Taken)
    def note(self, host: Host, sender: str, taken: Taken) -> None:
        self._observe(taken.term)
        if self.phase == LEADER and taken.ok:
            self.acked = 1
        elif not taken.ok and "rolls_back" in self.rules:
            self.log = []

    @action(when=lambda self: self.phase == LEADER and self.acked and self.count not in self.log)
    def commit(self, host: Host) -> None:
        self.log.append(self.count)

    def _lead(self, host: Host) -> None:
        self.phase = LEADER
        if "keeps_acks" not in self.rules:
            self.acked = 0
        if "writes" in self.rules:
            host.send(min(self.votes), Offer(self.count))

    def _observe(self, term: int) -> None:
        if term > self.count:
            self.count = term
            self.phase = FOLLOWER
            self.kept = 0
