"""A Pulsar topic in one node: a producer, a broker, three bookies, ZooKeeper and a consumer.

The broker deduplicates messages by their sequence numbers, and writes them to a list of ledgers.
ZooKeeper holds two lengths for a ledger: BookKeeper's and the topic's. Bookies lose no data, so
recovery writes nothing back. The bug is from github.com/apache/pulsar/issues/7490.
"""

from dataclasses import dataclass
from itertools import count

from happysim import Node, World, action, always

BOOKIES = ("b1", "b2", "b3")
QUORUM = 2
PENDING_MAX = 2
LEDGER_ENTRIES_MAX = 3


@dataclass(frozen=True)
class Publish:
    sequence: int


@dataclass(frozen=True)
class Receipt:
    sequence: int


@dataclass(frozen=True)
class Add:
    bookie: str
    ledger: int
    entry: int
    sequence: int


@dataclass(frozen=True)
class Added:
    bookie: str
    ledger: int
    entry: int


@dataclass(frozen=True)
class Fence:
    bookie: str
    ledger: int


@dataclass(frozen=True)
class Fenced:
    bookie: str
    ledger: int
    entries: tuple[int, ...]


def messages_of(kind):
    return lambda self: {msg for msg in self.messages if isinstance(msg, kind)}


class Topic(Node):
    published: int = 0
    receipted: int = 0
    cursor: tuple[int, int] = (0, 0)
    consumed: list[int] = []

    state: str = "creating"
    persisted: int = 0
    pending: list[int] = []
    confirmed: int = 0
    acks: set[Added] = set()
    recovering: set[int] = set()
    fence_replies: set[Fenced] = set()
    is_connected: bool = True

    closed_length: list[int | None] = []
    topic_length: list[int | None] = []

    stored: dict[str, set[tuple[int, int, int]]] = {bookie: set() for bookie in BOOKIES}
    fenced: dict[str, set[int]] = {bookie: set() for bookie in BOOKIES}

    messages: set = set()
    restarts_left: int = 1
    disconnects_left: int = 1

    def last_ledger(self):
        return len(self.topic_length) - 1

    def read(self, ledger, entry):
        copies = set().union(*self.stored.values())
        (sequence,) = (copy[2] for copy in copies if copy[:2] == (ledger, entry))
        return sequence

    @action(when=lambda self: self.published - self.receipted < PENDING_MAX)
    def publish(self, host):
        self.published += 1
        self.messages.add(Publish(self.published))

    @action(when=lambda self: self.receipted < self.published)
    def resend(self, host):
        self.messages |= set(map(Publish, range(self.receipted + 1, self.published + 1)))

    @action(over=messages_of(Receipt))
    def on_receipt(self, host, msg):
        self.messages.remove(msg)
        self.receipted = max(self.receipted, msg.sequence)

    @action(over=messages_of(Publish), when=lambda self: self.state != "loading")
    def on_publish(self, host, msg):
        self.messages.remove(msg)
        if msg.sequence <= self.persisted:
            self.messages.add(Receipt(msg.sequence))
        elif msg.sequence == self.persisted + len(self.pending) + 1:
            if self.state == "writing":
                self.add(self.confirmed + len(self.pending), msg.sequence)
            self.pending.append(msg.sequence)

    def add(self, entry, sequence):
        self.messages |= {Add(bookie, self.last_ledger(), entry, sequence) for bookie in BOOKIES}

    @action(over=messages_of(Add))
    def on_add(self, host, msg):
        self.messages.remove(msg)
        if msg.ledger not in self.fenced[msg.bookie]:
            self.stored[msg.bookie].add((msg.ledger, msg.entry, msg.sequence))
            self.messages.add(Added(msg.bookie, msg.ledger, msg.entry))

    @action(over=messages_of(Added))
    def on_added(self, host, msg):
        self.messages.remove(msg)
        if self.state != "writing" or msg.ledger != self.last_ledger():
            return
        self.acks.add(msg)
        while sum(ack.entry == self.confirmed for ack in self.acks) >= QUORUM:
            self.confirmed, self.persisted = self.confirmed + 1, self.pending.pop(0)
            self.messages.add(Receipt(self.persisted))
        if self.confirmed >= LEDGER_ENTRIES_MAX:
            self.state = "closing"

    @action(when=lambda self: self.state == "writing" and bool(self.pending))
    def add_times_out(self, host):
        self.state = "closing"

    @action(when=lambda self: self.state == "closing")
    def close_ledger(self, host):
        if self.is_connected:
            self.closed_length[-1] = self.confirmed
        self.state = "creating"

    @action(when=lambda self: self.state == "creating" and self.is_connected)
    def create_ledger(self, host):
        if self.topic_length:
            self.topic_length[-1] = self.confirmed
        self.topic_length.append(None)
        self.closed_length.append(None)
        self.state, self.confirmed, self.acks = "writing", 0, set()
        for entry, sequence in enumerate(self.pending):
            self.add(entry, sequence)

    def abandoned_ledgers(self):
        end = len(self.closed_length) if self.state == "loading" else self.last_ledger()
        return [ledger for ledger in range(end) if self.closed_length[ledger] is None]

    @action(over=abandoned_ledgers, when=lambda self: self.is_connected)
    def recover(self, host, ledger):
        self.recovering.add(ledger)
        self.messages |= {Fence(bookie, ledger) for bookie in BOOKIES}

    @action(over=messages_of(Fence))
    def on_fence(self, host, msg):
        self.messages.remove(msg)
        self.fenced[msg.bookie].add(msg.ledger)
        entries = sorted(copy[1] for copy in self.stored[msg.bookie] if copy[0] == msg.ledger)
        self.messages.add(Fenced(msg.bookie, msg.ledger, tuple(entries)))

    @action(over=messages_of(Fenced))
    def on_fenced(self, host, msg):
        self.messages.remove(msg)
        if msg.ledger not in self.recovering:
            return
        self.fence_replies.add(msg)
        replies = {reply for reply in self.fence_replies if reply.ledger == msg.ledger}
        if len(replies) >= QUORUM and self.is_connected:
            found = {entry for reply in replies for entry in reply.entries}
            self.closed_length[msg.ledger] = next(entry for entry in count() if entry not in found)
            self.recovering.remove(msg.ledger)
            self.fence_replies -= replies

    @action(when=lambda self: self.restarts_left > 0 and bool(self.topic_length))
    def restart_broker(self, host):
        self.restarts_left -= 1
        self.state, self.persisted, self.pending, self.confirmed = "loading", 0, [], 0
        self.acks, self.recovering, self.fence_replies = set(), set(), set()

    def can_load(self):
        return self.state == "loading" and self.is_connected and None not in self.closed_length

    @action(when=can_load)
    def load(self, host):
        self.state, self.confirmed = "creating", self.closed_length[-1]
        for ledger, length in enumerate([*self.topic_length[:-1], self.confirmed]):
            if length:
                self.persisted = self.read(ledger, length - 1)

    @action(when=lambda self: self.is_connected and self.disconnects_left > 0)
    def disconnect_zookeeper(self, host):
        self.is_connected, self.disconnects_left = False, self.disconnects_left - 1

    @action(when=lambda self: not self.is_connected)
    def reconnect_zookeeper(self, host):
        self.is_connected = True

    def readable_length(self, ledger):
        return self.topic_length[ledger]

    def can_consume(self):
        ledger, entry = self.cursor
        if ledger < self.last_ledger():
            return self.state != "loading" and self.closed_length[ledger] is not None
        return entry < self.confirmed

    @action(when=can_consume)
    def consume(self, host):
        ledger, entry = self.cursor
        if ledger < self.last_ledger() and entry >= self.readable_length(ledger):
            self.cursor = ledger + 1, 0
        else:
            self.consumed.append(self.read(ledger, entry))
            self.cursor = ledger, entry + 1


class ReadsRecoveredTail(Topic):
    """Reads to BookKeeper's length, which after a failed close can count a rewritten entry."""

    def readable_length(self, ledger):
        return self.closed_length[ledger]


def topic(model=Topic):
    return World.of(model("topic"))


@always(topic)
def consumed_once_and_in_order(world):
    consumed = world["topic"].consumed
    return all(sequence == position for position, sequence in enumerate(consumed, 1))


CORRECT = consumed_once_and_in_order
BUGS = {"reads_recovered_tail": CORRECT.over(topic, model=ReadsRecoveredTail)}
