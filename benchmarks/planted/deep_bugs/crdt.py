"""An operation-based last-writer-wins map that garbage-collects its tombstones.

A tombstone may go once every peer has acknowledged the delete, and every operation that a peer
sent before its acknowledgement has arrived.
"""

from dataclasses import dataclass

from happysim import Node, World, action, on, quiescent


@dataclass(frozen=True)
class Op:
    seq: int
    stamp: tuple[int, str]
    key: str
    is_delete: bool


@dataclass(frozen=True)
class Seen:
    stamp: tuple[int, str]
    sent: int


class Replica(Node):
    clock: int = 0
    sent: int = 0
    cells: dict[str, Op] = {}
    received: set[tuple[str, int]] = set()
    acks: dict[tuple, dict[str, int]] = {}

    def keys(self):
        return sorted(key for key, op in self.cells.items() if not op.is_delete)

    @action(when=lambda self: self.sent < 2)
    def put(self, host):
        self.issue(host, host.choose("xyz"), is_delete=False)

    @action(when=lambda self: self.sent < 2 and self.keys())
    def delete(self, host):
        self.issue(host, host.choose(self.keys()), is_delete=True)

    def issue(self, host, key, is_delete):
        self.sent += 1
        op = Op(self.sent, (self.clock + 1, self.name), key, is_delete)
        host.broadcast(op)
        self.apply(host, self.name, op)

    @on(Op)
    def apply(self, host, sender, op):
        self.clock = max(self.clock, op.stamp[0])
        self.received.add((sender, op.seq))
        if op.key not in self.cells or op.stamp > self.cells[op.key].stamp:
            self.cells[op.key] = op
        if op.is_delete:
            host.broadcast(Seen(op.stamp, self.sent))

    @on(Seen)
    def seen(self, host, sender, ack):
        self.acks.setdefault(ack.stamp, {})[sender] = ack.sent
        for key, op in list(self.cells.items()):
            acks = self.acks.get(op.stamp, {})
            if len(acks) == len(host.peers) and all(self.has_all(*each) for each in acks.items()):
                del self.cells[key]

    def has_all(self, peer, count):
        return all((peer, seq) in self.received for seq in range(1, count + 1))


class IgnoresGaps(Replica):
    """Takes a peer's latest operation as proof that its earlier ones have arrived."""

    def has_all(self, peer, count):
        return count == 0 or (peer, count) in self.received


def replicas(replica=Replica):
    return World.of(replica("a"), replica("b"), replica("c"))


@quiescent(replicas)
def converges(world):
    return len({tuple(replica.keys()) for replica in world.nodes(Replica)}) == 1


CORRECT = converges
BUGS = {"ignores_gaps": CORRECT.over(replicas, replica=IgnoresGaps)}
