"""Chandra-Toueg consensus as a sans-I/O class, checked by `suites.consensus`.

The coordinator of each round is fixed. It collects the estimates of a majority, and proposes the
one that was adopted last. A timeout is the failure detector.
Each witness takes the class of the server, and returns True if two decisions differ.
"""

from functools import partial

from happysim import suites
from happysim.sans_io import connect


class Rotating:
    def __init__(self, name, servers, send):
        self.name, self.servers, self.send = name, sorted(servers), send
        self.round, self.proposed = 0, 0
        self.stamp, self.estimate, self.decided = 0, None, None
        self.input, self.estimates, self.acks = None, {}, set()

    def coordinator(self):
        return self.servers[(self.round - 1) % len(self.servers)]

    def is_quorum(self, names):
        return 2 * len(names) > len(self.servers)

    def to_peers(self, kind, **fields):
        for server in self.servers:
            if server != self.name:
                self.send(server, {"type": kind, "round": self.round, **fields})

    def submit(self, value):
        if self.input is None:
            self.input = value
            self.try_to_propose()

    def suspect(self):
        if self.decided is None:
            self.enter(self.round + 1)
        else:
            self.to_peers("decide", value=self.decided)

    def enter(self, number):
        self.round, self.acks = number, set()
        self.estimates = {self.name: (self.stamp, self.estimate)}
        self.to_peers("estimate", stamp=self.stamp, value=self.estimate)

    def is_current(self, message):
        return message["round"] == self.round

    def receive(self, sender, message):
        if self.decided is not None:
            return
        if message["type"] == "decide":
            self.decided = message["value"]
            return
        if message["round"] > self.round:
            self.enter(message["round"])
        if self.is_current(message):
            getattr(self, "on_" + message["type"])(sender, message)

    def on_estimate(self, sender, message):
        if self.coordinator() == self.name:
            self.estimates[sender] = (message["stamp"], message["value"])
            self.try_to_propose()

    def try_to_propose(self):
        if self.proposed == self.round or not self.is_quorum(self.estimates):
            return
        _, value = max(self.estimates.values(), key=lambda estimate: estimate[0])
        if value := value or self.input:
            self.proposed, self.acks = self.round, {self.name}
            self.adopt(value)
            self.to_peers("propose", value=value)

    def adopt(self, value):
        self.stamp, self.estimate = self.round, value

    def on_propose(self, sender, message):
        self.adopt(message["value"])
        self.send(sender, {"type": "ack", "round": self.round})

    def on_ack(self, sender, message):
        self.acks.add(sender)
        if self.is_quorum(self.acks):
            self.decided = self.estimate
            self.to_peers("decide", value=self.decided)


class CountsOldEstimates(Rotating):
    """A late estimate of an earlier round counts towards the quorum of the current one.

    Modelled on https://github.com/luohaha/MyPaxos/issues/18
    """

    def is_current(self, message):
        return message["type"] == "estimate" or super().is_current(message)


class SkipsUnchangedEstimate(Rotating):
    """The write of an equal value is skipped, so the estimate keeps its old stamp.

    Modelled on https://github.com/weaviate/weaviate/pull/11866
    """

    def adopt(self, value):
        if value != self.estimate:
            super().adopt(value)


def suite(kind):
    server = connect(
        kind,
        receive="receive",
        timeouts=["suspect"],
        durable=["round", "proposed", "stamp", "estimate", "decided"],
    )
    return suites.consensus(server, submit="submit", decided="impl.decided")


class Cluster:
    """Three servers, each with its name as its input, and the messages between them."""

    def __init__(self, kind):
        self.sent = {}
        self.servers = {name: kind(name, "abc", partial(self.post, name)) for name in "abc"}
        for name, server in self.servers.items():
            server.submit(name)

    def post(self, sender, to, message):
        self.sent[sender, to, message["type"], message["round"]] = message

    def deliver(self, sender, to, kind, number):
        if message := self.sent.pop((sender, to, kind, number), None):
            self.servers[to].receive(sender, message)

    def reach(self, name, number):
        for _ in range(number - self.servers[name].round):
            self.servers[name].suspect()

    def collect(self, number, coordinator, other):
        self.reach(other, number)
        self.deliver(other, coordinator, "estimate", number)

    def finish(self, number, coordinator, other):
        self.deliver(coordinator, other, "propose", number)
        self.deliver(other, coordinator, "ack", number)

    def disagrees(self):
        return len({server.decided for server in self.servers.values()} - {None}) > 1


def old_estimate_hides_a_decision(kind=CountsOldEstimates):
    cluster = Cluster(kind)
    cluster.collect(2, "b", "c")
    cluster.finish(2, "b", "c")
    cluster.reach("a", 4)
    cluster.deliver("c", "a", "estimate", 1)
    cluster.finish(4, "a", "c")
    return cluster.disagrees()


def decided_value_looks_older(kind=SkipsUnchangedEstimate):
    cluster = Cluster(kind)
    cluster.collect(1, "a", "c")
    cluster.collect(2, "b", "c")
    cluster.collect(3, "c", "a")
    cluster.finish(3, "c", "a")
    cluster.collect(4, "a", "b")
    cluster.finish(4, "a", "b")
    return cluster.disagrees()


CORRECT = partial(suite, Rotating)
BUGS = {
    "counts_old_estimates": partial(suite, CountsOldEstimates),
    "skips_unchanged_estimate": partial(suite, SkipsUnchangedEstimate),
}
WITNESSES = {
    "counts_old_estimates": old_estimate_hides_a_decision,
    "skips_unchanged_estimate": decided_value_looks_older,
}
