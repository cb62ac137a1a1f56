"""One shard of the Fabric-X orderer: four batchers, of which the primary is a traitor.

The primary numbers batches of requests. Each batcher stores the first batch that it gets for a
number, and attests its digest. Consensus, here one node, orders a digest with f + 1 attestations,
so that a correct batcher can serve the batch.

Source of the bug: hyperledger/fabric-x-orderer issue 1035.
"""

from happysim import Node, World, action, always, message, on
from happysim.faults import byzantine

PRIMARY = "t"
THRESHOLD = 2


@message
class Request:
    number: int


@message
class Batch:
    sequence: int
    requests: tuple[int, ...]


@message
class Attest:
    sequence: int
    digest: tuple[int, ...]


class Client(Node):
    sent: int = 0

    @action
    def submit(self, host):
        self.sent += 1
        host.send(PRIMARY, Request(self.sent))


class Batcher(Node):
    pool: list[int] = []
    ledger: list[tuple[int, ...]] = []

    @on(Request)
    def request(self, host, sender, m):
        self.pool.append(m.number)
        host.set_timer("cut")

    @on.timer("cut")
    def cut(self, host):
        batch = Batch(len(self.ledger), tuple(self.pool))
        self.pool = []
        host.broadcast(batch)
        self.store(host, self.name, batch)

    @on(Batch)
    def store(self, host, sender, m):
        if sender == PRIMARY and m.sequence == len(self.ledger):
            self.ledger.append(m.requests)
            host.send("consensus", Attest(m.sequence, m.requests))


class Consensus(Node):
    pending: list[tuple[str, Attest]] = []
    ordered: dict[int, tuple[int, ...]] = {}

    @on(Attest)
    def attest(self, host, sender, m):
        if m.sequence in self.ordered or (sender, m) in self.pending:
            return
        self.pending.append((sender, m))
        group = [other for _, other in self.pending if other.sequence == m.sequence]
        if group.count(m) >= THRESHOLD:
            self.ordered[m.sequence] = self.digest_of(group)
            self.pending = [(name, other) for name, other in self.pending if other not in group]

    def digest_of(self, group):
        return max(group, key=group.count).digest


class OrdersFirstDigest(Consensus):
    """Takes the first digest for a number, even if another has reached the threshold."""

    def digest_of(self, group):
        return group[0].digest


def shard(consensus=Consensus):
    primary = byzantine(Batcher, traitor=True)(PRIMARY)
    return World.of(primary, *map(Batcher, "abc"), consensus("consensus"), Client("client"))


@always(shard)
def a_correct_batcher_has_each_ordered_batch(world):
    stored = {entry for name in "abc" for entry in enumerate(world[name].ledger)}
    return set(world["consensus"].ordered.items()) <= stored


CORRECT = a_correct_batcher_has_each_ordered_batch
BUGS = {"orders_first_digest": CORRECT.over(shard, consensus=OrdersFirstDigest)}
