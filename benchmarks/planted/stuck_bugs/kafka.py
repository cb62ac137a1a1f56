"""The in-sync replicas (ISR) of a Kafka partition, which its leader changes at the controller."""

from happysim import (
    Faults,
    Node,
    World,
    durable,
    eventual_synchrony,
    eventually_always,
    message,
    on,
)

BROKERS = ("b1", "b2", "b3")
LEADER, FOLLOWERS = BROKERS[0], BROKERS[1:]


@message
class Register:
    boot: int


@message
class Registered:
    boot: int


@message
class Fetch: ...


@message
class LeaderAndIsr:
    epoch: int
    version: int
    isr: tuple[str, ...]


@message
class Applied:
    epoch: int


@message
class AlterIsr:
    number: int
    proposed: LeaderAndIsr


@message
class Altered:
    number: int
    current: LeaderAndIsr


INITIAL = LeaderAndIsr(0, 0, BROKERS)


class Controller(Node):
    state: LeaderAndIsr = INITIAL
    boots: dict[str, int] = dict.fromkeys(FOLLOWERS, 1)

    @on(Register)
    def register(self, host, sender, msg):
        if msg.boot > self.boots[sender]:
            self.boots[sender] = msg.boot
            isr = tuple(name for name in self.state.isr if name != sender)
            self.state = LeaderAndIsr(self.state.epoch + 1, self.state.version + 1, isr)
            self.announce(host)
        host.reply(Registered(msg.boot))

    @on.timer("announce")
    def announce(self, host):
        host.send(LEADER, self.state)
        host.set_timer("announce", seconds=0.5)

    @on(Applied)
    def applied(self, host, sender, msg):
        if msg.epoch == self.state.epoch:
            host.cancel_timer("announce")

    @on(AlterIsr)
    def alter(self, host, sender, msg):
        if msg.proposed.version == self.state.version:
            self.state = LeaderAndIsr(self.state.epoch, self.state.version + 1, msg.proposed.isr)
        host.reply(Altered(msg.number, self.state))


class Follower(Node):
    boot: int = durable(0)
    is_registered: bool = False

    def on_start(self, host):
        self.boot += 1
        self.tick(host)

    @on.timer("tick")
    def tick(self, host):
        if self.is_registered:
            host.send(LEADER, Fetch())
        else:
            host.send("controller", Register(self.boot))
        host.set_timer("tick", seconds=0.5)

    @on(Registered)
    def registered(self, host, sender, msg):
        self.is_registered |= msg.boot == self.boot


class Leader(Node):
    """The partition has at most one pending change, and the manager that sends it queues one."""

    state: LeaderAndIsr = INITIAL
    pending: int | None = None
    changes: int = 0
    queued: AlterIsr | None = None  # kept until its response arrives
    in_flight: AlterIsr | None = None

    def on_start(self, host):
        for name in FOLLOWERS:
            host.set_timer("lag", name, seconds=3.0)

    @on(Fetch)
    def fetch(self, host, sender, msg):
        host.set_timer("lag", sender, seconds=3.0)
        self.propose(host, {*self.state.isr, sender})

    @on.timer("lag")
    def lag(self, host, name):
        host.set_timer("lag", name, seconds=3.0)
        self.propose(host, set(self.state.isr) - {name})

    def propose(self, host, isr):
        if isr != set(self.state.isr) and self.pending is None and self.queued is None:
            self.pending = self.changes = self.changes + 1
            proposed = LeaderAndIsr(self.state.epoch, self.state.version, tuple(sorted(isr)))
            self.queued = AlterIsr(self.pending, proposed)
            if self.in_flight is None:
                self.in_flight = self.queued
                self.send(host)

    @on.timer("retry")
    def send(self, host):
        host.send("controller", self.in_flight)
        host.set_timer("retry", seconds=1.0)

    @on(Altered)
    def altered(self, host, sender, msg):
        if self.in_flight is None or msg.number != self.in_flight.number:
            return
        if msg.number == self.pending:
            self.pending = None
            if msg.current.epoch == self.state.epoch:
                self.state = msg.current
        self.queued = self.in_flight = None
        host.cancel_timer("retry")

    @on(LeaderAndIsr)
    def leader_and_isr(self, host, sender, msg):
        if msg.epoch > self.state.epoch:
            self.make_leader(msg)
        host.reply(Applied(msg.epoch))

    def make_leader(self, state):
        self.state, self.pending = state, None


class ClearsTheQueue(Leader):
    """Clears the queue in a new epoch, although its change may be in flight.

    The response to that change then removes the next one, which stays pending and is never sent.

    Source: KAFKA-12686, https://github.com/apache/kafka/pull/10561
    """

    def make_leader(self, state):
        super().make_leader(state)
        self.queued = None


def partition(kind):
    nodes = Controller("controller"), kind(LEADER), *map(Follower, FOLLOWERS)
    return World.of(*nodes, faults=Faults(crashes=2, crashable=FOLLOWERS, drops=1))


def all_in_sync(world):
    return world["controller"].state.isr == BROKERS


BUGS = {
    "isr_change_never_sent": (
        eventually_always(partition, fair=eventual_synchrony(), kind=Leader)(all_in_sync),
        ClearsTheQueue,
    ),
}
