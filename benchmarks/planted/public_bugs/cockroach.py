"""CockroachDB's parallel commits: two gateways whose transactions update a key in each range.

A gateway sends its writes together with a staging record. The transaction has committed once the
record and all its write intents exist. If its gateway is silent, a transaction that it blocks has
the record's range find out. A write cannot move to a later timestamp, because its transaction has
read the key. After a definite failure, the gateway runs the statement again.

Source of the bug: cockroachdb/cockroach issue 103817 and pull request 107658.
"""

from dataclasses import dataclass

from happysim import Faults, Node, World, action, always, durable, message, on

ANCHOR, OTHER = RANGES = ("r1", "r2")


@dataclass(frozen=True)
class Txn:
    time: int
    gateway: str
    statement: int


@message
class Write:
    txn: Txn
    attempt: int


@message
class Written:
    write: Write


@message
class TooOld:
    write: Write
    time: int


@message
class Blocked:
    by: Txn


@message
class Push:
    txn: Txn


@message
class QueryIntent:
    txn: Txn


@message
class End:
    txn: Txn
    commit: bool


@message
class Resolve:
    txn: Txn
    commit: bool


class Range(Node):
    intent: Txn | None = durable(None)
    applied: tuple[Txn, ...] = durable(())
    closed: int = durable(0)  # No new intent may have this timestamp or a lower one.

    @on(Write)
    def write(self, host, sender, m):
        if self.intent != m.txn and m.txn.time <= self.closed:
            host.reply(TooOld(m, self.closed))
        elif self.intent in (None, m.txn):
            self.lay_intent(host, m.txn)
            host.reply(Written(m))
        else:
            host.reply(Blocked(self.intent))

    def lay_intent(self, host, txn):
        self.intent = txn

    @on(QueryIntent)
    def query_intent(self, host, sender, m):
        self.closed = max(self.closed, m.txn.time)
        host.reply(End(m.txn, self.intent == m.txn))

    @on(Resolve)
    def resolve(self, host, sender, m):
        self.closed = max(self.closed, m.txn.time)
        if self.intent == m.txn:
            self.intent = None
            self.applied += (m.txn,) if m.commit else ()


class Anchor(Range):
    """Also has the transaction records. An intent here stands for a staging record."""

    is_committed: dict[Txn, bool] = durable({})
    is_abandoned: bool = False

    def on_start(self, host):
        if self.intent:
            host.set_timer("liveness")

    def lay_intent(self, host, txn):
        self.intent, self.is_abandoned = txn, False
        host.set_timer("liveness")

    @on.timer("liveness")
    def abandon(self, host):
        self.is_abandoned = True

    @on(Push)
    def push(self, host, sender, m):
        if self.intent != m.txn:
            self.end(host, sender, End(m.txn, False))
        elif self.is_abandoned:
            host.send(OTHER, QueryIntent(m.txn))

    @on(End)
    def end(self, host, sender, m):
        outcome = Resolve(m.txn, self.is_committed.setdefault(m.txn, m.commit))
        self.resolve(host, sender, outcome)
        host.send(OTHER, outcome)
        if not self.intent:
            host.cancel_timer("liveness")


class Gateway(Node):
    clock: int = 0
    statements: int = 0
    pending: Write | None = None
    waiting: tuple[str, ...] = ()

    @action(when=lambda self: not self.pending)
    def execute(self, host):
        self.statements += 1
        self.begin(host)

    def begin(self, host):
        self.clock += 1
        self.pending, self.waiting = Write(Txn(self.clock, self.name, self.statements), 0), RANGES
        self.transmit(host)

    @on.timer("retry")
    def transmit(self, host):
        self.pending = Write(self.pending.txn, self.pending.attempt + 1)
        host.broadcast(self.pending, to=self.waiting)
        host.set_timer("retry")

    def finish(self, host):
        self.pending, self.waiting = None, ()
        host.cancel_timer("retry")

    @on(Written)
    def written(self, host, sender, m):
        if m.write == self.pending:
            self.waiting = tuple(name for name in self.waiting if name != sender)
            if not self.waiting:
                host.send(ANCHOR, End(m.write.txn, True))
                self.finish(host)

    @on(TooOld)
    def too_old(self, host, sender, m):
        self.clock = max(self.clock, m.time)
        if m.write != self.pending:
            return
        if self.is_ambiguous(m.write):
            self.finish(host)
        else:
            host.send(ANCHOR, End(m.write.txn, False))
            self.begin(host)

    def is_ambiguous(self, write):
        return write.attempt > 1

    @on(Blocked)
    def blocked(self, host, sender, m):
        host.send(ANCHOR, Push(m.by))


class TrustsFailedReplay(Gateway):
    """Takes the failure of a resent write as final, though the first one may have committed."""

    def is_ambiguous(self, write):
        return False


def cluster(gateway=Gateway):
    nodes = Anchor(ANCHOR), Range(OTHER), gateway("g1"), gateway("g2")
    return World.of(*nodes, faults=Faults(crashes=1, crashable=RANGES, drops=1))


@always(cluster)
def statements_apply_once_and_atomically(world):
    applied = world[ANCHOR].applied
    assert len({(txn.gateway, txn.statement) for txn in applied}) == len(applied)
    other = world[OTHER]
    assert set(other.applied) <= set(applied) <= {*other.applied, other.intent}


CORRECT = statements_apply_once_and_atomically
BUGS = {"trusts_failed_replay": CORRECT.over(cluster, gateway=TrustsFailedReplay)}
