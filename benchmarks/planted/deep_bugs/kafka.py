"""One Kafka partition: followers fetch from a leader, and a controller stores the ISR.

The ISR is the set of in-sync replicas. A record is acknowledged once all of them have it, and is
represented by the leader epoch in which it was written.
"""

from dataclasses import dataclass

from happysim import Node, World, action, always, on

BROKERS = ("a", "b", "c")


@dataclass(frozen=True)
class LeaderAndIsr:
    epoch: int
    leader: str
    isr: frozenset[str]


@dataclass(frozen=True)
class AlterIsr:
    epoch: int
    isr: frozenset[str]


@dataclass(frozen=True)
class Fetch:
    epoch: int
    offset: int
    last_epoch: int


@dataclass(frozen=True)
class Records:
    request: Fetch
    records: tuple[int, ...]
    high_watermark: int


@dataclass(frozen=True)
class Diverged:
    request: Fetch
    end_offset: int


class Controller(Node):
    state: LeaderAndIsr = LeaderAndIsr(1, "a", frozenset(BROKERS))

    @action(when=lambda self: len(self.state.isr) > 1)
    def fail_over(self, host):
        isr = self.state.isr - {self.state.leader}
        self.state = LeaderAndIsr(self.state.epoch + 1, host.choose(sorted(isr)), isr)
        host.broadcast(self.state, to=BROKERS)

    @on(AlterIsr)
    def alter_isr(self, host, sender, request):
        if request.epoch == self.state.epoch:
            self.state = LeaderAndIsr(request.epoch, sender, request.isr)
            host.reply(request)


class Broker(Node):
    epoch: int = 1
    leader: str = "a"
    isr: frozenset[str] = frozenset(BROKERS)
    proposed_isr: frozenset[str] = frozenset()
    log: list[int] = []
    high_watermark: int = 0
    epoch_start: int = 0
    offsets: dict[str, int] = {}
    acknowledged: list[int] = []

    def on_start(self, host):
        if not self.is_leader():
            host.set_timer("fetch", 0.5)

    def is_leader(self):
        return self.leader == self.name

    @on(LeaderAndIsr)
    def leader_and_isr(self, host, sender, state):
        if state.epoch > self.epoch:
            self.epoch, self.leader, self.isr = state.epoch, state.leader, state.isr
            self.proposed_isr, self.offsets, self.epoch_start = frozenset(), {}, len(self.log)
            if self.is_leader():
                host.cancel_timer("fetch")
            else:
                self.become_follower(host)

    def become_follower(self, host):
        self.fetch(host)

    def next_fetch(self):
        return Fetch(self.epoch, len(self.log), self.log[-1] if self.log else 0)

    @on.timer("fetch")
    def fetch(self, host):
        host.send(self.leader, self.next_fetch())
        host.set_timer("fetch", 0.5)

    @on(Records)
    def records(self, host, sender, response):
        if response.request == self.next_fetch():
            self.log += response.records
            self.high_watermark = min(response.high_watermark, len(self.log))
            if response.records:
                self.fetch(host)

    @on(Diverged)
    def diverged(self, host, sender, response):
        if response.request == self.next_fetch():
            del self.log[min(response.end_offset, len(self.log) - 1) :]
            self.fetch(host)

    @action(when=lambda self: self.is_leader() and len(self.isr) >= 2)
    def produce(self, host):
        self.log.append(self.epoch)

    @on(Fetch)
    def serve_fetch(self, host, sender, request):
        if request.epoch != self.epoch:
            return
        offset = request.offset
        if offset and self.log[offset - 1 : offset] != [request.last_epoch]:
            host.reply(Diverged(request, sum(each <= request.last_epoch for each in self.log)))
            return
        self.offsets[sender] = max(offset, self.offsets.get(sender, 0))
        if sender not in self.isr and not self.proposed_isr and self.is_caught_up(offset):
            self.propose_isr(host, self.isr | {sender})
        self.advance_high_watermark()
        host.reply(Records(request, tuple(self.log[offset:]), self.high_watermark))

    def is_caught_up(self, offset):
        return offset >= max(self.high_watermark, self.epoch_start)

    def lagging(self):
        followers = sorted(self.isr - {self.name})
        return [name for name in followers if self.offsets.get(name, 0) < len(self.log)]

    @action(when=lambda self: self.is_leader() and not self.proposed_isr and self.lagging())
    def shrink_isr(self, host):
        self.propose_isr(host, self.isr - {host.choose(self.lagging())})

    def propose_isr(self, host, isr):
        self.proposed_isr = isr
        host.send("controller", AlterIsr(self.epoch, isr))

    @on(AlterIsr)
    def isr_altered(self, host, sender, response):
        if response.epoch == self.epoch:
            self.isr, self.proposed_isr = response.isr, frozenset()
            self.advance_high_watermark()

    def required_replicas(self):
        return self.isr | self.proposed_isr

    def advance_high_watermark(self):
        offsets = [self.offsets.get(name, 0) for name in self.required_replicas() - {self.name}]
        if offsets and min(offsets) > self.high_watermark:
            self.high_watermark = min(offsets)
            self.acknowledged = self.log[: self.high_watermark]


class TruncatesToHighWatermark(Broker):
    """Truncates to its own high watermark, which lags the leader's: Kafka before KIP-101."""

    def become_follower(self, host):
        del self.log[self.high_watermark :]
        self.fetch(host)


class JoinsBeforeEpochStart(Broker):
    """Adds a follower to the ISR at the high watermark, which is stale on a new leader."""

    def is_caught_up(self, offset):
        return offset >= self.high_watermark


class IgnoresProposedIsr(Broker):
    """Does not wait for a follower that the controller may already have added to the ISR."""

    def required_replicas(self):
        return self.isr


def partition(broker=Broker):
    return World.of(Controller("controller"), *(broker(name) for name in BROKERS))


@always(partition)
def no_acknowledged_record_is_lost(world):
    brokers = world.nodes(Broker)
    return all(
        leader.log[: len(other.acknowledged)] == other.acknowledged
        for leader in brokers
        for other in brokers
        if leader.is_leader() and leader.epoch >= other.epoch
    )


CORRECT = no_acknowledged_record_is_lost
BUGS = {
    "truncates_to_high_watermark": CORRECT.over(partition, broker=TruncatesToHighWatermark),
    "joins_before_epoch_start": CORRECT.over(partition, broker=JoinsBeforeEpochStart),
    "ignores_proposed_isr": CORRECT.over(partition, broker=IgnoresProposedIsr),
}
