"""A Paxos library with one instance for each slot of a log, and the node that hosts it.

Each server has a proposer, an acceptor and a learner, which talk only through the network. The
library returns the messages to send, and its caller owns the timers. The bug is from
github.com/luohaha/MyPaxos/issues/18.
"""

from dataclasses import dataclass

from happysim import Faults, Node, World, action, adopt, always, durable, on

SERVERS = ("a", "b", "c")
NO_BALLOT = (0, "")

Ballot = tuple[int, str]


@dataclass(frozen=True)
class Prepare:
    slot: int
    ballot: Ballot


@dataclass(frozen=True)
class Promise:
    slot: int
    ballot: Ballot
    accepted: tuple[Ballot, str | None]


@dataclass(frozen=True)
class Accept:
    slot: int
    ballot: Ballot
    value: str


@dataclass(frozen=True)
class Accepted:
    slot: int
    ballot: Ballot


@dataclass(frozen=True)
class Rejected:
    slot: int
    promised: Ballot


@dataclass(frozen=True)
class Chosen:
    slot: int
    value: str


@dataclass(frozen=True)
class CatchUp:
    slot: int


class Acceptor:
    def __init__(self, stored):
        self.slots = dict(stored)

    def handle(self, msg):
        promised, accepted = self.slots.get(msg.slot, (NO_BALLOT, (NO_BALLOT, None)))
        if msg.ballot < promised:
            return Rejected(msg.slot, promised)
        if isinstance(msg, Prepare):
            self.slots[msg.slot] = msg.ballot, accepted
            return Promise(msg.slot, msg.ballot, accepted)
        self.slots[msg.slot] = msg.ballot, (msg.ballot, msg.value)
        return Accepted(msg.slot, msg.ballot)


class Proposer:
    """Gets one command at a time chosen. Each method returns a message for all servers, or None."""

    def __init__(self, me, quorum, last_round):
        self.me, self.quorum, self.round = me, quorum, last_round
        self.command = self.value = self.slot = self.ballot = None
        self.phase, self.promises, self.accepts = "idle", {}, set()

    def prepare(self, slot):
        self.round += 1
        self.slot, self.ballot = slot, (self.round, self.me)
        self.phase, self.promises, self.accepts = "prepare", {}, set()
        return Prepare(slot, self.ballot)

    def is_current(self, promise):
        return (promise.slot, promise.ballot) == (self.slot, self.ballot)

    def on_promise(self, sender, msg):
        if self.phase != "prepare" or not self.is_current(msg):
            return None
        self.promises[sender] = msg.accepted
        if len(self.promises) < self.quorum:
            return None
        _, value = max(self.promises.values(), key=lambda accepted: accepted[0])
        self.phase, self.value = "accept", value or self.command
        return Accept(self.slot, self.ballot, self.value)

    def on_accepted(self, sender, msg):
        if self.phase != "accept" or (msg.slot, msg.ballot) != (self.slot, self.ballot):
            return None
        self.accepts.add(sender)
        if len(self.accepts) < self.quorum:
            return None
        self.phase = "learn"
        return Chosen(self.slot, self.value)


class CountsOldPromises(Proposer):
    """Counts a promise for an earlier ballot toward the quorum of its retry."""

    def is_current(self, promise):
        return promise.slot == self.slot


class Paxos:
    """The library. Each call returns pairs of receiver and message, to send after a save."""

    def __init__(self, me, servers, stored, proposer=Proposer):
        last_round, slots = stored or (0, ())
        self.me, self.servers, self.chosen = me, servers, {}
        self.proposer = proposer(me, len(servers) // 2 + 1, last_round)
        self.acceptor = Acceptor(slots)

    def to_save(self):
        return self.proposer.round, tuple(sorted(self.acceptor.slots.items()))

    def is_busy(self):
        return self.proposer.command is not None

    def first_gap(self):
        return next(slot for slot in range(len(self.chosen) + 1) if slot not in self.chosen)

    def to_all(self, msg):
        return [(server, msg) for server in self.servers] if msg else []

    def submit(self, command):
        self.proposer.command = command
        return self.retry()

    def retry(self):
        return self.to_all(self.proposer.prepare(self.first_gap()))

    def catch_up(self):
        return [(peer, CatchUp(self.first_gap())) for peer in self.servers if peer != self.me]

    def handle(self, sender, msg):
        match msg:
            case Prepare() | Accept():
                return [(sender, self.acceptor.handle(msg))]
            case Promise():
                return self.to_all(self.proposer.on_promise(sender, msg))
            case Accepted():
                return self.to_all(self.proposer.on_accepted(sender, msg))
            case Rejected():
                self.proposer.round = max(self.proposer.round, msg.promised[0])
            case CatchUp(slot) if slot in self.chosen:
                return [(sender, Chosen(slot, self.chosen[slot]))]
            case Chosen(slot, value) if slot not in self.chosen:
                return self.learn(slot, value)
        return []

    def learn(self, slot, value):
        self.chosen[slot] = value
        if value == self.proposer.command:
            self.proposer.command, self.proposer.phase = None, "idle"
        return self.retry() if self.is_busy() and slot == self.proposer.slot else []


class Server(Node):
    proposer = Proposer

    paxos: Paxos | None = None
    disk: tuple | None = durable(None)
    submitted: int = durable(0)

    def on_start(self, host):
        self.paxos = adopt(Paxos, self.name, SERVERS, self.disk, self.proposer)
        host.set_timer("catch_up", 1.0)

    def flush(self, host, messages):
        self.disk = self.paxos.to_save()
        for server, msg in messages:
            host.send(server, msg)
        if self.paxos.is_busy():
            host.set_timer("retry", 0.3)
        else:
            host.cancel_timer("retry")

    @action(when=lambda self: not self.paxos.is_busy())
    def submit(self, host):
        self.submitted += 1
        self.flush(host, self.paxos.submit(f"{self.name}{self.submitted}"))

    @on.timer("retry")
    def retry(self, host):
        self.flush(host, self.paxos.retry())

    @on.timer("catch_up")
    def catch_up(self, host):
        self.flush(host, self.paxos.catch_up())
        host.set_timer("catch_up", 1.0)

    @on.foreign
    def receive(self, host, sender, msg):
        self.flush(host, self.paxos.handle(sender, msg))


class MyPaxosServer(Server):
    proposer = CountsOldPromises


def cluster(server=Server):
    return World.of(*map(server, SERVERS), faults=Faults(crashes=1))


@always(cluster)
def learners_agree(world):
    servers = [server for server in world.nodes(Server) if server.is_up]
    learned = {pair for server in servers for pair in server.paxos.chosen.items()}
    return len(learned) == len(dict(learned))


CORRECT = learners_agree
BUGS = {"counts_old_promises": CORRECT.over(cluster, server=MyPaxosServer)}
