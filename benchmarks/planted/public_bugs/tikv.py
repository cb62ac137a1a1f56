"""TiKV's pessimistic transactions, after Percolator, on two keys in separate stores.

A client locks both keys, prewrites them, and commits its primary key, which decides the outcome. A
client that finds another's lock asks that lock's primary, and resolves the lock accordingly. To
save space, a rollback record replaces older ones that are not protected. Writes are blind, so
values and write conflicts are left out.

Source of the bug: tikv/tikv issue 7364.
"""

from dataclasses import dataclass

from happysim import Faults, Node, World, action, always, durable, message, on

KEYS = ("k1", "k2")
ROLLED_BACK = 0  # In the place of a commit timestamp.


@dataclass(frozen=True)
class Txn:
    start: int
    primary: str


@message
class GetTimestamp:
    request: int


@message
class Timestamp:
    request: int
    value: int


@message
class Lock:
    txn: Txn


@message
class Prewrite:
    txn: Txn


@message
class Commit:
    txn: Txn
    at: int


@message
class Reply:
    to: Lock | Prewrite | Commit
    is_ok: bool


@message
class Blocked:
    by: Txn


@message
class CheckStatus:
    txn: Txn
    key: str


@message
class Status:
    txn: Txn
    key: str
    at: int


@message
class Resolve:
    txn: Txn
    at: int


class Oracle(Node):
    now: int = 0

    @on(GetTimestamp)
    def get_timestamp(self, host, sender, m):
        self.now += 1
        host.reply(Timestamp(m.request, self.now))


class Store(Node):
    holder: Txn | None = durable(None)
    is_prewritten: bool = durable(False)
    outcomes: dict[int, int] = durable({})
    unprotected: frozenset[int] = durable(frozenset())
    is_expired: bool = False

    def on_start(self, host):
        if self.holder:
            host.set_timer("ttl")

    @on.timer("ttl")
    def expire(self, host):
        self.is_expired = True

    @on(Lock)
    def lock(self, host, sender, m):
        if m.txn.start in self.outcomes:
            host.reply(Reply(m, False))
        elif self.holder in (None, m.txn):
            self.holder, self.is_expired = m.txn, False
            host.set_timer("ttl")
            host.reply(Reply(m, True))
        else:
            host.reply(Blocked(self.holder))

    @on(Prewrite)
    def prewrite(self, host, sender, m):
        self.is_prewritten |= self.holder == m.txn
        host.reply(Reply(m, self.holder == m.txn))

    @on(Commit)
    def commit(self, host, sender, m):
        self.resolve(host, sender, m)
        host.reply(Reply(m, self.outcomes.get(m.txn.start) == m.at))

    @on(CheckStatus)
    def check_status(self, host, sender, m):
        if self.holder != m.txn or self.is_expired:
            self.roll_back(host, m.txn)
            host.reply(Status(m.txn, m.key, self.outcomes[m.txn.start]))

    @on(Resolve)
    def resolve(self, host, sender, m):
        if m.at == ROLLED_BACK:
            self.roll_back(host, m.txn)
        elif self.holder == m.txn and self.is_prewritten:
            self.finish(host, m.txn, m.at)

    def roll_back(self, host, txn):
        if txn.start in self.outcomes:
            return
        collapsed = {start for start in self.unprotected if start < txn.start}
        self.outcomes = {k: at for k, at in self.outcomes.items() if k not in collapsed}
        self.unprotected -= collapsed
        if not self.protects(txn):
            self.unprotected |= {txn.start}
        self.finish(host, txn, ROLLED_BACK)

    def protects(self, txn):
        return txn.primary == self.name

    def finish(self, host, txn, at):
        self.outcomes[txn.start] = at
        if self.holder == txn:
            self.holder, self.is_prewritten, self.is_expired = None, False, False
            host.cancel_timer("ttl")


class CollapsesPrimaryRollback(Store):
    """Protects a rollback only if it removes a lock, so a late request can still lock the key."""

    def protects(self, txn):
        return super().protects(txn) and self.holder == txn


class Client(Node):
    timestamps: int = 0
    txn: Txn | None = None
    pending: GetTimestamp | Lock | Prewrite | Commit | None = None
    waiting: tuple[str, ...] = ()

    @action(when=lambda self: not self.pending)
    def begin(self, host):
        self.get_timestamp(host)

    def get_timestamp(self, host):
        self.timestamps += 1
        self.ask(host, GetTimestamp(self.timestamps), ("oracle",))

    def ask(self, host, request, to):
        self.pending, self.waiting = request, to
        self.transmit(host)

    @on.timer("retry")
    def transmit(self, host):
        host.broadcast(self.pending, to=self.waiting)
        host.set_timer("retry")

    @on(Timestamp)
    def timestamp(self, host, sender, m):
        if self.pending != GetTimestamp(m.request):
            return
        if self.txn:
            self.ask(host, Commit(self.txn, m.value), (self.txn.primary,))
        else:
            self.txn = Txn(m.value, host.choose(KEYS))
            self.ask(host, Lock(self.txn), KEYS)

    @on(Reply)
    def reply(self, host, sender, m):
        if m.to != self.pending:
            return
        self.waiting = tuple(key for key in self.waiting if key != sender)
        if not m.is_ok:
            self.end(host, ROLLED_BACK, KEYS)
        elif not self.waiting:
            match m.to:
                case Lock():
                    self.ask(host, Prewrite(self.txn), KEYS)
                case Prewrite():
                    self.get_timestamp(host)
                case Commit():
                    self.end(host, m.to.at, [key for key in KEYS if key != sender])

    def end(self, host, at, keys):
        host.broadcast(Resolve(self.txn, at), to=keys)
        self.txn, self.pending, self.waiting = None, None, ()
        host.cancel_timer("retry")

    @on(Blocked)
    def blocked(self, host, sender, m):
        host.send(m.by.primary, CheckStatus(m.by, sender))

    @on(Status)
    def status(self, host, sender, m):
        if m.key != sender:
            host.send(m.key, Resolve(m.txn, m.at))


def cluster(store=Store):
    nodes = Oracle("oracle"), *map(store, KEYS), Client("c1"), Client("c2")
    return World.of(*nodes, faults=Faults(crashes=1, crashable=KEYS, drops=1))


@always(cluster)
def transactions_are_atomic(world):
    one, other = (store.outcomes for store in world.nodes(Store))
    assert all(other.get(start, at) == at for start, at in one.items())


CORRECT = transactions_are_atomic
BUGS = {"collapses_primary_rollback": CORRECT.over(cluster, store=CollapsesPrimaryRollback)}
