"""Kafka's transactions in one node: a producer, its coordinator and two partitions.

The bug is KAFKA-17754, from Jepsen's analysis of Bufstream 0.1.0 (2024). The correct variant
starts a new producer epoch after each transaction, as KIP-890 proposes.
"""

from dataclasses import dataclass, replace

from happysim import Node, World, action, always

PARTITIONS = ("p", "q")


@dataclass(frozen=True)
class AddPartition:
    partition: str
    epoch: int
    serial: int = 0


@dataclass(frozen=True)
class Produce:
    partition: str
    epoch: int
    value: int
    serial: int = 0


@dataclass(frozen=True)
class EndTxn:
    outcome: str
    epoch: int
    serial: int = 0


@dataclass(frozen=True)
class Response:
    serial: int
    status: str
    epoch: int


@dataclass(frozen=True)
class WriteMarker:
    partition: str
    epoch: int
    outcome: str


@dataclass(frozen=True)
class MarkerWritten:
    partition: str


def messages_of(kind):
    return lambda self: {msg for msg in self.messages if isinstance(msg, kind)}


class Transactions(Node):
    """A transaction writes its number, which is also the sequence number, to some partitions."""

    producer_epoch: int = 0
    transaction: int = 1
    written: set[str] = set()
    request: AddPartition | Produce | EndTxn | None = None
    serial: int = 0
    asked_to_commit: set[int] = set()
    acknowledged: set[int] = set()

    coordinator_epoch: int = 0
    state: str = "empty"
    enrolled: set[str] = set()
    last_end: tuple[str, int] | None = None

    partition_epoch: dict[str, int] = dict.fromkeys(PARTITIONS, 0)
    last_sequence: dict[str, int] = dict.fromkeys(PARTITIONS, 0)
    log: dict[str, list[int | str]] = {partition: [] for partition in PARTITIONS}

    messages: set = set()

    def send(self, request):
        self.serial += 1
        self.request = replace(request, serial=self.serial)
        self.messages.add(self.request)

    def respond(self, request, status, epoch):
        self.messages.remove(request)
        self.messages.add(Response(request.serial, status, epoch))

    @action(over=PARTITIONS, when=lambda self, p: self.request is None and p not in self.written)
    def write(self, host, partition):
        self.send(AddPartition(partition, self.producer_epoch))

    @action(over=["commit", "abort"], when=lambda self: self.request is None and bool(self.written))
    def end(self, host, outcome):
        if outcome == "commit":
            self.asked_to_commit.add(self.transaction)
        self.send(EndTxn(outcome, self.producer_epoch))

    @action(when=lambda self: self.request is not None)
    def time_out(self, host):
        self.send(self.request)

    @action(over=messages_of(Response))
    def on_response(self, host, msg):
        self.messages.remove(msg)
        if msg.serial != self.serial:
            return
        match self.request, msg.status:
            case _, "busy":
                self.send(self.request)
            case AddPartition(partition), "ok":
                self.send(Produce(partition, self.producer_epoch, self.transaction))
            case Produce(partition), "ok":
                self.written.add(partition)
                self.request = None
            case Produce(), "fenced":
                self.send(EndTxn("abort", self.producer_epoch))
            case EndTxn("commit"), "ok":
                self.acknowledged.add(self.transaction)
                self.begin(msg.epoch)
            case _:
                self.begin(msg.epoch)

    def begin(self, epoch):
        self.transaction += 1
        self.producer_epoch, self.written, self.request = epoch, set(), None

    @action(over=messages_of(AddPartition))
    def on_add_partition(self, host, msg):
        if msg.epoch != self.coordinator_epoch:
            status = "fenced"
        elif self.state == "ending":
            status = "busy"
        else:
            status, self.state = "ok", "ongoing"
            self.enrolled.add(msg.partition)
        self.respond(msg, status, self.coordinator_epoch)

    @action(over=messages_of(EndTxn))
    def on_end_txn(self, host, msg):
        if self.state == "ongoing" and msg.epoch == self.coordinator_epoch:
            self.last_end, self.coordinator_epoch = (msg.outcome, msg.epoch), self.next_epoch()
            self.send_markers(msg.outcome)
        status = "ok" if self.last_end == (msg.outcome, msg.epoch) else "fenced"
        self.respond(msg, status, self.coordinator_epoch)

    def next_epoch(self):
        return self.coordinator_epoch + 1

    @action(when=lambda self: self.state == "ongoing")
    def expire(self, host):
        self.last_end, self.coordinator_epoch = None, self.coordinator_epoch + 1
        self.send_markers("abort")

    def send_markers(self, outcome):
        self.state = "ending"
        self.messages |= {WriteMarker(p, self.coordinator_epoch, outcome) for p in self.enrolled}

    @action(over=messages_of(MarkerWritten))
    def on_marker_written(self, host, msg):
        self.messages.remove(msg)
        self.enrolled.remove(msg.partition)
        if not self.enrolled:
            self.state = "empty"

    @action(over=messages_of(Produce))
    def on_produce(self, host, msg):
        if msg.epoch < self.partition_epoch[msg.partition]:
            self.respond(msg, "fenced", msg.epoch)
            return
        self.partition_epoch[msg.partition] = msg.epoch
        if msg.value > self.last_sequence[msg.partition]:
            self.last_sequence[msg.partition] = msg.value
            self.log[msg.partition].append(msg.value)
        self.respond(msg, "ok", msg.epoch)

    @action(over=messages_of(WriteMarker))
    def on_write_marker(self, host, msg):
        self.messages.remove(msg)
        self.partition_epoch[msg.partition] = msg.epoch
        self.log[msg.partition].append(msg.outcome)
        self.messages.add(MarkerWritten(msg.partition))


class KeepsEpoch(Transactions):
    """Uses one epoch for many transactions, so a delayed EndTxn ends a later transaction."""

    def next_epoch(self):
        return self.coordinator_epoch


def cluster(model=Transactions):
    return World.of(model("kafka"))


@always(cluster)
def no_aborted_read_or_lost_write(world):
    kafka = world["kafka"]
    for log in kafka.log.values():
        outcome = None
        for record in reversed(log):
            if isinstance(record, str):
                outcome = record
            elif outcome == "commit" and record not in kafka.asked_to_commit:
                return f"transaction {record} is visible without a commit"
            elif outcome == "abort" and record in kafka.acknowledged:
                return f"transaction {record} committed, and lost a write"
    return True


CORRECT = no_aborted_read_or_lost_write
BUGS = {"keeps_epoch": CORRECT.over(cluster, model=KeepsEpoch)}
