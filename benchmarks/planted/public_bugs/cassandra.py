"""Quorum reads and writes of one Cassandra row, while a new node takes over from a replica.

Writes also go to the new node while it joins, and then need one more acknowledgement. Cassandra
waits a fixed time for a change of the ring to spread. Here the new node waits until each
coordinator has confirmed it, and reads move to the new node before writes leave the old one.

Source of the bug: "bootstrapping and consistent range movement in Cassandra"
(intertubes.wordpress.com, 2017). CASSANDRA-2434 introduced the fix.
"""

from happysim import (
    Faults,
    Node,
    Script,
    World,
    action,
    call,
    durable,
    linearizable,
    message,
    on,
)
from happysim.objects import Read, Register, Write

COORDINATORS = ("p", "q")
LEAVING, JOINING = "c", "d"
OLD, NEW = ("a", "b", LEAVING), ("a", "b", JOINING)
BEFORE, WRITE_BOTH, READ_NEW, AFTER = range(4)


@message
class Mutate:
    request: int
    value: int


@message
class Query:
    request: int


@message
class Answer:
    request: int
    value: int


@message
class Ring:
    stage: int


@message
class RingSeen:
    stage: int


@message
class StreamRequest:
    pass


@message
class Stream:
    value: int


class Replica(Node):
    value: int = durable(0)  # The client's values grow, so each is its own timestamp.

    @on(Mutate)
    def mutate(self, host, sender, m):
        self.value = max(self.value, m.value)
        host.reply(Answer(m.request, self.value))

    @on(Query)
    def query(self, host, sender, m):
        host.reply(Answer(m.request, self.value))

    @on(StreamRequest)
    def stream_request(self, host, sender, m):
        host.reply(Stream(self.value))


class Newcomer(Replica):
    stage: int = durable(BEFORE)
    confirmed: frozenset[str] = frozenset()

    def on_start(self, host):
        if self.stage != BEFORE:
            self.proceed(host)

    @action(when=lambda self: self.stage == BEFORE)
    def bootstrap(self, host):
        self.advance(host)

    def advance(self, host):
        self.stage, self.confirmed = self.stage + 1, frozenset()
        self.proceed(host)

    @on.timer("retry")
    def proceed(self, host):
        if waiting := [name for name in COORDINATORS if name not in self.confirmed]:
            host.broadcast(Ring(self.stage), to=waiting)
        else:
            host.send(self.source(host), StreamRequest())
        host.set_timer("retry")

    def source(self, host):
        return LEAVING

    @on(RingSeen)
    def ring_seen(self, host, sender, m):
        if m.stage != self.stage or sender in self.confirmed:
            return
        self.confirmed |= {sender}
        if len(self.confirmed) < len(COORDINATORS):
            return
        if self.stage == WRITE_BOTH:
            self.proceed(host)
        elif self.stage == READ_NEW:
            self.advance(host)
        else:
            host.cancel_timer("retry")

    @on(Stream)
    def stream(self, host, sender, m):
        if self.stage == WRITE_BOTH:
            self.value = max(self.value, m.value)
            self.advance(host)


class StreamsFromAnyReplica(Newcomer):
    """May copy a replica that stays, so a write that the leaving one had loses its quorum."""

    def source(self, host):
        return host.choose(OLD)


class Coordinator(Node):
    stage: int = BEFORE
    request: int = 0
    operation: object = None
    pending: Mutate | Query | None = None
    begun_in: int = BEFORE
    answers: dict[str, int] = {}

    def replicas(self):
        if isinstance(self.pending, Query):
            return OLD if self.begun_in < READ_NEW else NEW
        return {BEFORE: OLD, AFTER: NEW}.get(self.begun_in, (*OLD, JOINING))

    @on(Write)
    def write(self, host, sender, m):
        self.begin(host, Mutate(self.request + 1, m.value))

    @on(Read)
    def read(self, host, sender, m):
        self.begin(host, Query(self.request + 1))

    def begin(self, host, pending):
        self.request, self.operation = pending.request, host.operation
        self.pending, self.begun_in = pending, self.stage
        self.send(host)

    @on.timer("retry")
    def send(self, host):
        host.broadcast(self.pending, to=[n for n in self.replicas() if n not in self.answers])
        host.set_timer("retry")

    @on(Answer)
    def answer(self, host, sender, m):
        if not self.pending or m.request != self.request:
            return
        self.answers[sender] = m.value
        if 2 * len(self.answers) > len(self.replicas()):
            result = max(self.answers.values()) if isinstance(self.pending, Query) else None
            host.respond(result, to=self.operation)
            self.operation, self.pending, self.answers = None, None, {}
            host.cancel_timer("retry")

    @on(Ring)
    def ring(self, host, sender, m):
        self.stage = max(self.stage, m.stage)
        if not self.pending or self.begun_in >= m.stage:
            host.reply(RingSeen(m.stage))


def client():
    yield call("p", Write(1))
    yield call("q", Read())
    yield call("q", Write(2))
    yield call("p", Read())


def cluster(newcomer=Newcomer):
    nodes = *map(Replica, OLD), newcomer(JOINING), *map(Coordinator, COORDINATORS)
    faults = Faults(crashes=1, crashable=(*OLD, JOINING), drops=1)
    return World.of(*nodes, Script("client", client), faults=faults)


CORRECT = linearizable(cluster, Register())
BUGS = {"streams_from_any_replica": CORRECT.over(cluster, newcomer=StreamsFromAnyReplica)}
