"""A Kafka partition under a KRaft controller, with heartbeats, fencing and broker epochs.

A broker restarts with an empty log and a new broker epoch. The controller then takes it out of the
in-sync replicas (ISR), and the partition stays offline if it was the last one. The leader asks the
controller to add a follower that has caught up.

Source of the bug: KAFKA-14139, as described in KIP-903.
"""

from dataclasses import replace
from itertools import permutations

from happysim import Faults, Node, World, action, always, durable, message, on

BROKERS = ("a", "b", "c")


@message
class Partition:
    epoch: int = 0
    leader: str | None = "a"
    leader_epoch: int = 0
    isr: frozenset[str] = frozenset(BROKERS)


@message
class Heartbeat:
    broker_epoch: int


@message
class Metadata:
    broker_epoch: int
    partition: Partition


@message
class AlterPartition:
    partition_epoch: int
    added: str
    broker_epoch: int


@message
class Fetch:
    leader_epoch: int
    broker_epoch: int
    offset: int
    last_epoch: int


@message
class Fetched:
    request: Fetch
    keep: int
    records: tuple[int, ...]
    high_watermark: int


class Controller(Node):
    partition: Partition = Partition()
    broker_epochs: dict[str, int] = dict.fromkeys(BROKERS, 1)
    fenced: frozenset[str] = frozenset()

    def on_start(self, host):
        for broker in BROKERS:
            host.set_timer("session", broker, seconds=9)

    def publish(self, host, isr):
        old = self.partition
        self.partition = replace(old, epoch=old.epoch + 1, isr=isr)
        if old.leader not in isr - self.fenced:
            leader = host.choose(sorted(isr - self.fenced) or [None])
            self.partition = replace(
                self.partition, leader=leader, leader_epoch=old.leader_epoch + 1
            )
        for broker, epoch in self.broker_epochs.items():
            host.send(broker, Metadata(epoch, self.partition))

    @on.timer("session")
    def fence(self, host, broker):
        self.fenced |= {broker}
        if broker in self.partition.isr:
            self.publish(host, self.partition.isr - {broker} or self.partition.isr)

    @on(Heartbeat)
    def heartbeat(self, host, sender, m):
        if m.broker_epoch < self.broker_epochs[sender]:
            return
        has_restarted = m.broker_epoch > self.broker_epochs[sender]
        self.broker_epochs[sender] = m.broker_epoch
        self.fenced -= {sender}
        host.set_timer("session", sender, seconds=9)
        isr = self.partition.isr
        if sender in isr and (has_restarted or not self.partition.leader):
            self.publish(host, isr - {sender} if has_restarted else isr)
        else:
            host.reply(Metadata(m.broker_epoch, self.partition))

    @on(AlterPartition)
    def alter_partition(self, host, sender, m):
        if m.partition_epoch == self.partition.epoch:
            # A rejection also takes a new epoch, so that no retry of the request can succeed.
            self.publish(host, self.partition.isr | ({m.added} if self.is_eligible(m) else set()))

    def is_eligible(self, m):
        return m.added not in self.fenced and m.broker_epoch == self.broker_epochs[m.added]


class IgnoresBrokerEpoch(Controller):
    """Adds a broker to the ISR that has lost its log since it caught up."""

    def is_eligible(self, m):
        return m.added not in self.fenced


class Broker(Node):
    epoch: int = durable(0)
    partition: Partition | None = None
    log: tuple[int, ...] = ()  # A record is identified by its offset and this leader epoch.
    high_watermark: int = 0
    offsets: dict[str, int] = {}
    proposal: AlterPartition | None = None

    def on_start(self, host):
        self.epoch += 1
        host.set_timer("heartbeat")
        if self.epoch == 1:
            self.adopt(host, Partition())

    def is_leader(self):
        return self.partition is not None and self.partition.leader == self.name

    @on.timer("heartbeat")
    def heartbeat(self, host):
        host.send("controller", Heartbeat(self.epoch))
        if self.proposal:
            host.send("controller", self.proposal)
        host.set_timer("heartbeat")

    @on(Metadata)
    def metadata(self, host, sender, m):
        is_newer = not self.partition or m.partition.epoch > self.partition.epoch
        if m.broker_epoch == self.epoch and is_newer:
            self.adopt(host, m.partition)

    def adopt(self, host, partition):
        if self.partition and partition.leader_epoch > self.partition.leader_epoch:
            self.offsets = {}
        self.partition, self.proposal = partition, None
        if partition.leader in (None, self.name):
            host.cancel_timer("fetch")
        else:
            host.set_timer("fetch")
        if self.is_leader():
            self.advance()

    @action(when=lambda self: self.is_leader())
    def produce(self, host):
        self.log += (self.partition.leader_epoch,)
        self.advance()

    def advance(self):
        followers = self.partition.isr - {self.name}
        if self.proposal:
            followers |= {self.proposal.added}
        on_all = min((self.offsets.get(name, 0) for name in followers), default=len(self.log))
        self.high_watermark = max(self.high_watermark, on_all)

    def next_fetch(self):
        last_epoch = self.log[-1] if self.log else -1
        return Fetch(self.partition.leader_epoch, self.epoch, len(self.log), last_epoch)

    @on.timer("fetch")
    def send_fetch(self, host):
        host.send(self.partition.leader, self.next_fetch())
        host.set_timer("fetch")

    @on(Fetch)
    def fetch(self, host, sender, m):
        if not self.is_leader() or m.leader_epoch != self.partition.leader_epoch:
            return
        if m.offset and self.log[m.offset - 1 : m.offset] != (m.last_epoch,):
            keep = min(m.offset - 1, sum(epoch <= m.last_epoch for epoch in self.log))
            host.reply(Fetched(m, keep, (), 0))
            return
        self.offsets[sender] = max(self.offsets.get(sender, 0), m.offset)
        if m.offset == len(self.log) and sender not in self.partition.isr and not self.proposal:
            self.proposal = AlterPartition(self.partition.epoch, sender, m.broker_epoch)
            host.send("controller", self.proposal)
        self.advance()
        host.reply(Fetched(m, m.offset, self.log[m.offset :], self.high_watermark))

    @on(Fetched)
    def fetched(self, host, sender, m):
        if self.partition and m.request == self.next_fetch():
            self.log = self.log[: m.keep] + m.records
            self.high_watermark = max(self.high_watermark, m.high_watermark)


def cluster(controller=Controller):
    faults = Faults(crashes=1, crashable=BROKERS, drops=1)
    return World.of(controller("controller"), *map(Broker, BROKERS), faults=faults)


@always(cluster)
def leaders_have_the_committed_records(world):
    serving = [broker for broker in world.nodes(Broker) if broker.partition]
    for leader, other in permutations(serving, 2):
        if leader.is_leader() and leader.partition.leader_epoch >= other.partition.leader_epoch:
            assert leader.log[: other.high_watermark] == other.log[: other.high_watermark]


CORRECT = leaders_have_the_committed_records
BUGS = {"ignores_broker_epoch": CORRECT.over(cluster, controller=IgnoresBrokerEpoch)}
