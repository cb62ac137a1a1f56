"""The unmodified Raft of pysyncobj, run in nodes through its pluggable transport."""

from __future__ import annotations

from pysyncobj import SyncObj, SyncObjConf, replicated
from pysyncobj.batteries import ReplCounter
from pysyncobj.node import Node as Peer
from pysyncobj.transport import Transport

from happysim import Faults, Node, World, action, adopt, always, on, ordered, reachable


class Outbox(Transport):
    def __init__(self):
        super().__init__(None, None, None)
        self.sent = []

    def send(self, node, message):
        self.sent.append((node.id, message))
        return True


class Journal(SyncObj):
    def __init__(self, name, others):
        self.outbox, self.count = Outbox(), ReplCounter()
        peers = [Peer(each) for each in others]
        conf = SyncObjConf(autoTick=False, pollerType="select")
        super().__init__(Peer(name), peers, conf, [self.count], transport=self.outbox)
        self.lines = []
        for peer in peers:
            self.outbox._onNodeConnected(peer)

    @replicated
    def add(self, line):
        self.lines.append(line)

    def receive(self, sender, message):
        self.outbox._onMessageReceived(Peer(sender), message)

    def sent(self):
        sent, self.outbox.sent = self.outbox.sent, []
        return sent


class Server(Node):
    raft: Journal
    ticks: int
    seconds: float = 1.5  # longer than any of its election timeouts
    writes: int = 0

    def on_start(self, host):
        if self.ticks:
            host.set_timer("tick", self.seconds)

    @on.foreign
    def receive(self, host, sender, message):
        self.raft.receive(sender, message)
        self.flush(host)

    @on.timer("tick")
    def tick(self, host):
        adopt.advance(self.raft, self.seconds)
        self.flush(host)
        self.ticks -= 1
        self.on_start(host)

    @action(when=lambda self: self.writes > 0)
    def write(self, host):
        self.writes -= 1
        self.raft.add(f"by {self.name}")
        self.raft.count.inc()
        self.flush(host)

    def flush(self, host):
        self.raft.doTick()
        for to, message in self.raft.sent():
            host.send(to, message)


def cluster(ticks=(1, 0, 1), crashes=0, seconds=1.5, writes=0):
    names = "abc"[: len(ticks)]
    servers = [
        Server(name, adopt(Journal, name, names.replace(name, "")), count, seconds, writes)
        for name, count in zip(names, ticks, strict=True)
    ]
    faults = Faults(crashes=crashes, restarts=crashes, crashable=("b",))
    return World.of(*servers, network=ordered(), faults=faults)


@always(cluster)
def one_leader_a_term(world):
    rafts = [each.raft for each in world.nodes(Server)]
    led = [each.raftCurrentTerm for each in rafts if each._isLeader()]
    return len(led) == len(set(led))


@reachable(cluster)
def c_leads(world):
    return world["c"].raft._isLeader()


# Without a `journalFile` it keeps its vote in memory.
one_leader_despite_a_crash = one_leader_a_term.over(cluster, crashes=1)
