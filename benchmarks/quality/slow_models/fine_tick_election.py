"""Raft's election in a connected object, with ticks of 10 ms and timeouts of 600 to 1,100 ticks.

A follower that hears no leader for its randomized timeout starts an election. The draws differ
eventually, so one candidate gets a majority, and its heartbeats, every 100 ticks, stop the others.
A stale leader or candidate learns the current term from any reply.
"""

import random  # noqa: TID251

from happysim import suites
from happysim.sans_io import connect


class Elector:
    def __init__(self, name, peers, send):
        self.name, self.peers, self.send = name, peers, send
        self.term, self.voted_for = 0, None
        self.role, self.votes = "follower", set()
        self.elapsed, self.timeout = 0, 600

    def tick(self):
        self.elapsed += 1
        if self.role == "leader":
            if self.elapsed >= 100:
                self.heartbeat()
        elif self.elapsed >= self.timeout:
            self.elapsed, self.timeout = 0, 100 * random.randint(6, 11)
            self.term, self.voted_for = self.term + 1, self.name
            self.role, self.votes = "candidate", {self.name}
            self.send(self.peers, ("ask", self.term))

    def heartbeat(self):
        self.elapsed = 0
        self.send(self.peers, ("heartbeat", self.term))

    def receive(self, sender, message):
        kind, term = message
        if term > self.term:
            self.term, self.voted_for, self.role = term, None, "follower"
        if term < self.term:
            self.send(sender, ("stale", self.term))
        elif kind == "heartbeat":
            self.role, self.elapsed = "follower", 0
        elif kind == "ask" and self.voted_for in (None, sender):
            self.voted_for, self.elapsed = sender, 0
            self.send(sender, ("vote", term))
        elif kind == "vote" and self.role == "candidate":
            self.votes.add(sender)
            if 2 * len(self.votes) > len(self.peers) + 1:
                self.role = "leader"
                self.heartbeat()


Server = connect(
    Elector, receive="receive", tick="tick", seconds=0.01, durable=["term", "voted_for"]
)
election = suites.leader_election(
    Server, leads=lambda node: node.impl.role == "leader", term="impl.term", nodes=3, timeout=8.0
)

PROPERTIES = [
    election["never_stuck[transient_faults]"],
    election["never_stuck[permanent_crashes]"],
]
