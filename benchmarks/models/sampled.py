"""The checks of `cores.py`. None can be exhaustive, and only `election` has a bug."""

import asyncio
import random  # noqa: TID251 - a program's, which happysim intercepts
from contextlib import suppress

from happysim import (
    Faults,
    RaftNode,
    Timing,
    World,
    always,
    eventual_synchrony,
    eventually,
    program,
    rpc,
    suites,
)
from happysim.sans_io import connect


def cluster(timing=None):
    servers = [RaftNode(name) for name in ("n1", "n2", "n3")]
    return World.of(*servers, faults=Faults(crashes=1, drops=2), timing=timing)


@always(cluster)
def nodes(world):
    terms = [each.current_term for each in world.nodes() if each.is_up and each.is_leader]
    return len(terms) == len(set(terms))


timed = nodes.over(cluster, timing=Timing(latency=(0, 0.05), drift=0.01))


@eventually(cluster, fair=eventual_synchrony())
def stuck(world):
    return any(each.is_up and each.is_leader for each in world.nodes())


class Voter:
    """A small sans-I/O election."""

    def __init__(self, name, peers, send):
        self.peers, self.send = peers, send
        self.term, self.leads = 0, False

    def on_timeout(self):
        self.term, self.leads = self.term + 1, False
        self.send(self.peers, ("ask", self.term))

    def receive(self, sender, message):
        if message == ("grant", self.term):
            self.leads = True
        elif message[0] == "ask" and message[1] > self.term:
            self.term, self.leads = message[1], False
            self.send(sender, ("grant", self.term))


def voters(**options):
    server = connect(Voter, receive="receive", timeouts=["on_timeout"], **options)
    return suites.leader_election(server, leads="impl.leads", term="impl.term", nodes=3)


election, connected_suite = voters(), voters(durable=["term"])


class Candidate:
    term, leads = 0, False

    async def run(self, peers):
        rpc.serve(self)
        while True:
            await asyncio.sleep(random.uniform(0.5, 1))
            if not self.leads:
                term = self.term = self.term + 1
                with suppress(TimeoutError):
                    is_granted = await rpc.call(random.choice(peers), "vote", term, timeout=1)
                    self.leads = is_granted and self.term == term

    def vote(self, term):
        if is_granted := term > self.term and not self.leads:
            self.term = term
        return is_granted


program_suite = suites.leader_election(
    lambda name, peers: program(name, Candidate(), peers),
    leads="app.leads",
    term="app.term",
    faults=Faults(partitions=1),
).without("never_stuck")

raft = suites.raft(RaftNode)
