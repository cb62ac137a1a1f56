"""Single-decree Paxos in a connected object, whose proposers back off for hundreds of ticks.

A proposer's first ballot is immediate. It then waits 300 ticks for each step of its rank, doubled
after each attempt up to four times that. A rejection carries the ballot to beat, and a ballot takes
far less than a tick, so one soon runs alone. A server that knows the decision answers with it, and
announces it every 500 ticks.
"""

from happysim import suites
from happysim.sans_io import connect


class Paxos:
    def __init__(self, name, servers, send):
        self.name, self.servers, self.send = name, servers, send
        self.promised, self.accepted, self.decided, self.round = (0, ""), None, None, 0
        self.wish = self.ballot = self.proposal = None
        self.promises, self.accepts = {}, set()
        self.wait, self.attempts = 0, 0

    def propose(self, value):
        if self.wish is None and self.decided is None:
            self.wish = value
            self.prepare()

    def prepare(self):
        self.round = max(self.round, self.promised[0]) + 1
        self.ballot, self.proposal = (self.round, self.name), None
        self.promises, self.accepts = {}, set()
        self.wait = 300 * (sorted(self.servers).index(self.name) + 1) << self.attempts
        self.attempts = min(self.attempts + 1, 2)
        self.send(self.servers, ("prepare", self.ballot, None))

    def tick(self):
        if self.wait:
            self.wait -= 1
        elif self.decided is not None:
            self.wait = 500
            self.send(self.servers, ("decided", None, self.decided))
        elif self.wish is not None:
            self.prepare()

    def receive(self, sender, message):
        kind, ballot, value = message
        majority = len(self.servers) // 2 + 1
        if kind == "decided":
            self.decided = value
        elif kind in ("prepare", "accept"):
            self.vote(sender, kind, ballot, value)
        elif kind == "rejected":
            self.round = max(self.round, ballot[0])
        elif kind == "promise" and ballot == self.ballot and self.proposal is None:
            self.promises[sender] = value
            if len(self.promises) == majority:
                earlier = [each for each in self.promises.values() if each]
                self.proposal = max(earlier)[1] if earlier else self.wish
                self.send(self.servers, ("accept", ballot, self.proposal))
        elif kind == "accepted" and ballot == self.ballot:
            self.accepts.add(sender)
            if len(self.accepts) == majority:
                self.send(self.servers, ("decided", None, self.proposal))

    def vote(self, sender, kind, ballot, value):
        if self.decided is not None:
            self.send(sender, ("decided", None, self.decided))
        elif ballot < self.promised:
            self.send(sender, ("rejected", self.promised, None))
        elif kind == "prepare":
            self.promised = ballot
            self.send(sender, ("promise", ballot, self.accepted))
        else:
            self.promised, self.accepted = ballot, (ballot, value)
            self.send(sender, ("accepted", ballot, None))


DURABLE = ["promised", "accepted", "decided", "round"]
Server = connect(Paxos, receive="receive", tick="tick", seconds=0.05, durable=DURABLE)
paxos = suites.consensus(Server, submit="propose", decided="impl.decided", nodes=3, timeout=15.0)

PROPERTIES = [paxos["never_stuck[transient_faults]"], paxos["never_stuck[permanent_crashes]"]]
