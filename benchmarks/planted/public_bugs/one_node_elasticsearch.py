"""An Elasticsearch shard in one node: a primary, and two replicas with translogs and commits.

Operations have sequence numbers and reach a replica in any order. A deleted document leaves a
tombstone only in memory. The primary does not fail. The bug is from
github.com/elastic/elasticsearch/pull/25827.
"""

from dataclasses import dataclass

from happysim import Node, World, action, always
from happysim.specifications import UnorderedDict

REPLICAS = ("r1", "r2")
DOCUMENTS = ("x", "y")


@dataclass(frozen=True)
class Operation:
    seq_no: int
    kind: str
    document: str


@dataclass(frozen=True)
class Replicate:
    replica: str
    operation: Operation
    attempt: int


@dataclass(frozen=True)
class Ack:
    replica: str
    seq_no: int
    checkpoint: int


@dataclass(frozen=True)
class Commit:
    """A Lucene commit, with the first translog generation that recovery has to replay."""

    documents: tuple[tuple[str, int], ...] = ()
    checkpoint: int = 0
    generation: int = 0


def messages_of(kind):
    return lambda self: {msg for msg in self.messages if isinstance(msg, kind)}


def is_started(self, replica):
    return self.state[replica] == "started"


class Shard(Node):
    """An index maps each live document to the sequence number of its last write."""

    history: list[Operation] = []
    primary_index: dict[str, int] = UnorderedDict()
    attempts: dict[tuple[str, int], int] = UnorderedDict()
    known_checkpoint: dict[str, int] = dict.fromkeys(REPLICAS, 0)
    global_checkpoint: int = 0

    state: dict[str, str] = dict.fromkeys(REPLICAS, "started")
    index: dict[str, dict[str, int]] = {replica: UnorderedDict() for replica in REPLICAS}
    tombstones: dict[str, dict[str, int]] = {replica: UnorderedDict() for replica in REPLICAS}
    checkpoint: dict[str, int] = dict.fromkeys(REPLICAS, 0)
    processed_ahead: dict[str, set[int]] = {replica: set() for replica in REPLICAS}
    translog: dict[str, list[list[Operation]]] = {replica: [[]] for replica in REPLICAS}
    commit: dict[str, Commit] = dict.fromkeys(REPLICAS, Commit())

    messages: set = set()
    crashes_left: int = 1

    @action(over=DOCUMENTS)
    def put(self, host, document):
        self.primary_index[document] = len(self.history) + 1
        self.replicate("put", document)

    @action(over=DOCUMENTS, when=lambda self, document: document in self.primary_index)
    def delete(self, host, document):
        del self.primary_index[document]
        self.replicate("delete", document)

    def replicate(self, kind, document):
        self.history.append(Operation(len(self.history) + 1, kind, document))
        for replica in REPLICAS:
            self.send(replica, len(self.history))

    def send(self, replica, seq_no):
        attempt = self.attempts[replica, seq_no] = self.attempts.get((replica, seq_no), 0) + 1
        self.messages.add(Replicate(replica, self.history[seq_no - 1], attempt))

    @action(over=lambda self: list(self.attempts))
    def time_out(self, host, replica, seq_no):
        self.send(replica, seq_no)

    @action(over=messages_of(Ack))
    def on_ack(self, host, msg):
        self.messages.remove(msg)
        self.attempts.pop((msg.replica, msg.seq_no), None)
        self.known_checkpoint[msg.replica] = max(self.known_checkpoint[msg.replica], msg.checkpoint)
        self.global_checkpoint = min(self.known_checkpoint.values())

    @action(over=messages_of(Replicate), when=lambda self, msg: is_started(self, msg.replica))
    def on_replicate(self, host, msg):
        self.messages.remove(msg)
        self.process(msg.replica, msg.operation)
        self.translog[msg.replica][-1].append(msg.operation)
        self.messages.add(Ack(msg.replica, msg.operation.seq_no, self.checkpoint[msg.replica]))

    def is_superseded(self, replica, op):
        latest = self.index[replica].get(op.document) or self.tombstones[replica].get(op.document)
        return op.seq_no <= (latest or 0)

    def is_stale(self, replica, op):
        return op.seq_no <= self.checkpoint[replica] or self.is_superseded(replica, op)

    def process(self, replica, op):
        if not self.is_stale(replica, op):
            self.index[replica].pop(op.document, None)
            self.tombstones[replica].pop(op.document, None)
            target = self.index if op.kind == "put" else self.tombstones
            target[replica][op.document] = op.seq_no
        if op.seq_no > self.checkpoint[replica]:
            self.processed_ahead[replica].add(op.seq_no)
        while self.checkpoint[replica] + 1 in self.processed_ahead[replica]:
            self.checkpoint[replica] += 1
            self.processed_ahead[replica].remove(self.checkpoint[replica])

    @action(over=REPLICAS, when=is_started)
    def roll_translog(self, host, replica):
        if self.translog[replica][-1]:
            self.translog[replica].append([])

    @action(over=REPLICAS, when=is_started)
    def flush(self, host, replica):
        translog, checkpoint = self.translog[replica], self.checkpoint[replica]
        if translog[-1]:
            translog.append([])
        needed = (n for n, ops in enumerate(translog) if any(op.seq_no > checkpoint for op in ops))
        documents = tuple(self.index[replica].items())
        self.commit[replica] = Commit(documents, checkpoint, next(needed, len(translog) - 1))

    @action(over=REPLICAS, when=lambda self, r: self.crashes_left > 0 and is_started(self, r))
    def crash(self, host, replica):
        self.crashes_left -= 1
        self.state[replica], self.checkpoint[replica] = "down", 0
        self.index[replica].clear()
        self.tombstones[replica].clear()
        self.processed_ahead[replica].clear()

    @action(over=REPLICAS, when=lambda self, replica: self.state[replica] == "down")
    def recover(self, host, replica):
        commit = self.commit[replica]
        self.index[replica].update(commit.documents)
        self.state[replica], self.checkpoint[replica] = "started", commit.checkpoint
        for generation in self.translog[replica][commit.generation :]:
            for op in generation:
                self.process(replica, op)


class ReindexesBelowCheckpoint(Shard):
    """Indexes an operation again after a restart, when the tombstone that superseded it is gone."""

    def is_stale(self, replica, op):
        return self.is_superseded(replica, op)


def shard(model=Shard):
    return World.of(model("shard"))


@always(shard)
def caught_up_replicas_match_the_primary(world):
    shard = world["shard"]
    if shard.global_checkpoint < len(shard.history):
        return True
    return all(shard.index[r] == shard.primary_index for r in REPLICAS if is_started(shard, r))


CORRECT = caught_up_replicas_match_the_primary
BUGS = {"reindexes_below_checkpoint": CORRECT.over(shard, model=ReindexesBelowCheckpoint)}
