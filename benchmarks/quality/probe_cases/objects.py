"""Plain classes for `connect`. A subclass often plants a bug in the class before it."""

# ruff: noqa: PLW0603, TID251
import enum
import functools
import hashlib
import heapq
import itertools
import json
import logging
import random
import sqlite3
import threading
import time
import uuid
import weakref
from collections import Counter, OrderedDict, defaultdict, deque
from dataclasses import dataclass, field
from pathlib import Path

from benchmarks.quality.probe_cases.kit import BUG, OK, connected

log = logging.getLogger("cluster")
audit = None
ticket_numbers = itertools.count(1)


class Peer:
    """What all these objects have. Each does its `act` once, when `go` is first called."""

    def __init__(self, name, peers, send):
        self.name, self.peers, self.send, self.began = name, peers, send, False
        self.setup()

    def go(self):
        if not self.began:
            self.began = True
            self.act()

    def tell(self, message):
        for peer in self.peers:
            self.send(peer, message)

    def receive(self, sender, message):
        """Ignore it."""


def agree(objects, view):
    """All objects give the same view."""
    first, *others = map(view, objects.values())
    return all(each == first for each in others)


GO = {"timeouts": ["go"]}


@connected(OK, names="abc", faults={"partitions": 1}, **GO)
class Gossip(Peer):
    """Each new member is forwarded to all, so the sets converge."""

    def setup(self):
        self.members = set()

    def act(self):
        if self.name == "a":
            self.receive(self.name, {"x", "y"})

    def receive(self, sender, message):
        if message - self.members:
            self.members |= message
            self.tell(self.members)

    final = staticmethod(lambda objects: agree(objects, lambda it: it.members))


@connected(BUG, **GO)
class TagsWithoutTombstones(Peer):
    """A removal that overtakes its addition is lost."""

    def setup(self):
        self.tags = set()

    def act(self):
        self.tell(("add", self.name))
        self.tell(("discard", self.name))

    def receive(self, sender, message):
        getattr(self.tags, message[0])(message[1])

    final = staticmethod(lambda objects: not any(it.tags for it in objects.values()))


@connected(OK, faults={"duplicates": 1}, **GO)
class PageViews(Peer):
    """The union of Counters is a maximum, so duplicates do no harm."""

    def setup(self):
        self.views = Counter()

    def act(self):
        self.views[self.name] += 1
        self.tell(self.views)

    def receive(self, sender, message):
        self.views |= message

    invariant = staticmethod(lambda objects: all(it.views.total() <= 2 for it in objects.values()))


@connected(BUG, faults={"duplicates": 1}, **GO)
class PageViewsAdded(PageViews):
    """Adding counts a view twice."""

    def receive(self, sender, message):
        self.views.update(message)


@connected(BUG, names="abc", **GO)
class FirstKeyLeads(Peer):
    """Dicts with equal items differ in order, so the first key depends on the arrivals."""

    def setup(self):
        self.seen, self.leader = {}, None

    def act(self):
        if self.name != "c":
            self.send("c", "hello")
        else:
            self.pick()

    def pick(self):
        if len(self.seen) == 2:
            self.leader = next(iter(self.seen))

    def receive(self, sender, message):
        self.seen[sender] = True

    invariant = staticmethod(lambda objects: objects["c"].leader != "b")


@connected(OK, names="abc", **GO)
class SmallestKeyLeads(FirstKeyLeads):
    """The minimum does not depend on the arrivals."""

    def pick(self):
        if len(self.seen) == 2:
            self.leader = min(self.seen)


@connected(BUG, **GO)
class AnyIdleWorker(Peer):
    """set.pop may give the draining worker, depending on the hash seed."""

    def setup(self):
        self.idle, self.chosen = {"fresh", "old-draining"}, None

    def act(self):
        self.chosen = self.idle.pop()

    invariant = staticmethod(lambda objects: objects["a"].chosen != "old-draining")


@connected(OK, **GO)
class SetUnchangedWhileIterated(Peer):
    """Two iterations over one unchanged set agree, so zip pairs each key with its value."""

    def setup(self):
        self.keys, self.copy = {8, 1, 3}, {}

    def act(self):
        self.tell((list(self.keys), [key * 2 for key in self.keys]))

    def receive(self, sender, message):
        self.copy = dict(zip(*message, strict=True))

    invariant = staticmethod(lambda objects: all(v == 2 * k for k, v in objects["a"].copy.items()))


@connected(BUG, **GO)
class UnsubscribesWhileIterating(Peer):
    """Removing from a set during its iteration raises RuntimeError."""

    def setup(self):
        self.subscribers = set()

    def act(self):
        self.tell("subscribe")
        self.tell("close")

    def receive(self, sender, message):
        if message == "subscribe":
            self.subscribers.add(sender)
        else:
            for subscriber in self.subscribers:
                self.subscribers.discard(subscriber)

    invariant = staticmethod(lambda objects: len(objects["a"].subscribers) < 2)


@connected(BUG, faults={"duplicates": 1}, **GO)
class DedupWindowTooSmall(Peer):
    """A window of one id forgets the first payment before its duplicate arrives."""

    size = 1

    def setup(self):
        self.recent, self.paid = deque(maxlen=self.size), 0

    def act(self):
        if self.name == "a":
            self.tell(1)
            self.tell(2)

    def receive(self, sender, message):
        if message not in self.recent:
            self.recent.append(message)
            self.paid += 1

    invariant = staticmethod(lambda objects: objects["b"].paid <= 2)


@connected(OK, faults={"duplicates": 1}, **GO)
class DedupByUuid(DedupWindowTooSmall):
    """Two UUIDs differ, and the window holds both, so each payment is made once."""

    size = 2

    def act(self):
        if self.name == "a":
            self.tell(uuid.uuid4().hex)
            self.tell(uuid.uuid4().hex)

    final = staticmethod(lambda objects: objects["b"].paid == 2 * objects["a"].began)


@connected(OK, faults={"crashes": 1}, durable=["ids"], **GO)
class BootIds(Peer):
    """A UUID that is drawn after a restart differs from all that were drawn before."""

    def setup(self):
        self.ids, self.boot = [], str(uuid.uuid4())

    def act(self):
        self.ids.append(self.boot)

    @staticmethod
    def invariant(objects):
        ids = [each for it in objects.values() for each in it.ids]
        return len(ids) == len(set(ids))


@connected(OK, **GO)
class Callbacks(Peer):
    """Each reply finds the callback of its request."""

    def setup(self):
        self.waiting, self.results, self.ids = {}, {}, itertools.count()

    def act(self):
        for key in "xy":
            self.ask(key, functools.partial(self.results.__setitem__, key))

    def ask(self, key, callback):
        self.waiting[number := next(self.ids)] = callback
        self.tell({"id": number, "key": key})

    def receive(self, sender, message):
        if "key" in message:
            self.send(sender, {"id": message["id"], "value": message["key"].upper()})
        else:
            self.waiting.pop(message["id"])(message["value"])

    @staticmethod
    def final(objects):
        return all(it.results == {"x": "X", "y": "Y"} for it in objects.values() if it.began)


@connected(BUG, **GO)
class LateBindingCallbacks(Callbacks):
    """Both lambdas see the last key."""

    def act(self):
        for key in "xy":
            self.ask(key, lambda value: self.results.update({key: value}))  # noqa: B023


@connected(OK, **GO)
class WeakListeners(Peer):
    """A listener that is held strongly stays in the WeakSet, and hears the event."""

    class Listener:
        heard = False

    def setup(self):
        self.listener, self.got = self.Listener(), False
        self.listeners = weakref.WeakSet([self.listener])

    def act(self):
        self.tell("event")

    def receive(self, sender, message):
        self.got = True
        for listener in self.listeners:
            listener.heard = True

    invariant = staticmethod(lambda objects: objects["a"].listener.heard == objects["a"].got)


@connected(BUG, **GO)
class SharedDefaultList(Peer):
    """dict.fromkeys gives both topics one list."""

    def setup(self):
        self.topics = dict.fromkeys(["news", "billing"], [])  # noqa: RUF024

    def act(self):
        self.tell("news")

    def receive(self, sender, message):
        self.topics[message].append(sender)

    invariant = staticmethod(lambda objects: not objects["a"].topics["billing"])


@dataclass(order=True)
class Packet:
    """A numbered part of a stream."""

    number: int
    text: str = field(compare=False)


@connected(OK, **GO)
class ReorderBuffer(Peer):
    """The heap releases packets by number."""

    def setup(self):
        self.heap, self.text, self.lock = [], "", threading.RLock()

    def act(self):
        for number, text in enumerate("xyz" if self.name == "a" else ""):
            self.tell(Packet(number, text))

    def receive(self, sender, message):
        with self.lock:
            heapq.heappush(self.heap, message)
            while self.heap and self.heap[0].number == len(self.text):
                self.text += heapq.heappop(self.heap).text
                log.info("have %s", self.text)

    invariant = staticmethod(lambda objects: "xyz".startswith(objects["b"].text))


@connected(BUG, **GO)
class ReorderBufferUncompared(ReorderBuffer):
    """Both packets have the number 0, so "y" is released if it comes first."""

    def act(self):
        for text in "xy" if self.name == "a" else "":
            self.tell(Packet(0, text))


@connected(OK, **GO)
class Lru(Peer):
    """The key that was used last is never the one evicted."""

    def setup(self):
        self.cache, self.last = OrderedDict(), None

    def act(self):
        for key in "xyxz" if self.name == "a" else "":
            self.tell(key)

    def receive(self, sender, message):
        self.cache[message], self.last = True, message
        self.cache.move_to_end(message)
        if len(self.cache) > 2:
            self.cache.popitem(last=False)

    invariant = staticmethod(lambda objects: objects["b"].last in {None, *objects["b"].cache})


@connected(BUG, **GO)
class LookupCreatesMember(Peer):
    """Reading a defaultdict adds the key, so a ping makes a member."""

    def setup(self):
        self.members = defaultdict(set)

    def act(self):
        self.tell("ping")

    def receive(self, sender, message):
        if self.members[sender]:
            self.send(sender, "pong")

    invariant = staticmethod(lambda objects: not objects["a"].members)


class Phase(enum.Enum):
    """Where a transaction is."""

    OPEN, COMMITTED, ABORTED = range(3)


@connected(OK, faults={"crashes": 1}, durable=["phase"], timeouts=["go", "give_up"])
class Commit(Peer):
    """Only "a" decides, once and durably."""

    def setup(self):
        self.phase = Phase.OPEN

    def act(self):
        if self.name == "b":
            self.tell(random.choice([Phase.COMMITTED, Phase.ABORTED]))

    def give_up(self):
        if self.name == "a":
            self.receive("b", Phase.ABORTED)

    def receive(self, sender, message):
        if self.phase is Phase.OPEN:
            self.phase = message
            if self.name == "a":
                self.tell(message)

    invariant = staticmethod(lambda objects: objects["b"].phase in {Phase.OPEN, objects["a"].phase})


@connected(BUG, faults={"crashes": 1}, timeouts=["go", "give_up"])
class CommitInMemory(Commit):
    """After a restart "a" has forgotten its decision."""


@connected(OK, tick="poll", seconds=1, **GO)
class TokenBucket(Peer):
    """The clock never goes back, so the tokens stay between 0 and 2."""

    def setup(self):
        self.tokens, self.stamp = 2, time.monotonic()

    def poll(self):
        now = time.monotonic()
        self.tokens, self.stamp = min(2, self.tokens + (now - self.stamp)), now

    def act(self):
        self.poll()
        self.tokens -= self.tokens >= 1

    invariant = staticmethod(lambda objects: 0 <= objects["a"].tokens <= 2)


@connected(BUG, tick="poll", seconds=10, **GO)
class SessionsExpireInLoop(Peer):
    """After 30 s the sweep deletes from the dict that it iterates over, and raises."""

    def setup(self):
        self.sessions = {}

    def act(self):
        self.tell("login")

    def receive(self, sender, message):
        self.sessions[sender] = time.time()

    def poll(self):
        for user, since in self.sessions.items():
            if time.time() - since > 30:
                del self.sessions[user]

    invariant = staticmethod(lambda objects: len(objects["a"].sessions) < 2)


@connected(BUG, tick="poll", seconds=1, **GO)
class ResendWithoutDedup(Peer):
    """A slow answer makes "a" send again after 2 s, and "b" charges twice."""

    def setup(self):
        self.deadline, self.charges = None, 0

    def act(self):
        if self.name == "a":
            self.deadline = time.monotonic() + 2
            self.tell("charge")

    def poll(self):
        if self.deadline and time.monotonic() >= self.deadline:
            self.act()

    def receive(self, sender, message):
        self.deadline = None
        if message == "charge":
            self.charges += 1
            self.send(sender, "done")

    invariant = staticmethod(lambda objects: objects["b"].charges < 2)


@connected(BUG, **GO)
class LastWriterByClock(Peer):
    """Equal timestamps have no tie-break, so each keeps its own value."""

    def setup(self):
        self.entry = (-1, None)

    def act(self):
        self.entry = (max(int(time.time()), self.entry[0] + 1), self.name)
        self.tell(self.entry)

    def receive(self, sender, message):
        if message[0] > self.entry[0]:
            self.entry = message

    final = staticmethod(lambda objects: agree(objects, lambda it: it.entry))


@connected(OK, faults={"partitions": 1}, **GO)
class LastWriterWithTieBreak(LastWriterByClock):
    """Entries are totally ordered, so both keep the greatest."""

    def receive(self, sender, message):
        self.entry = max(self.entry, message)


@connected(BUG, **GO)
class RandomPriorityTie(Peer):
    """Both can draw one priority, and then both lead."""

    def setup(self):
        self.priority, self.leads = random.randint(1, 6), False

    def act(self):
        self.tell(self.priority)

    def receive(self, sender, message):
        self.leads = self.priority >= message

    invariant = staticmethod(lambda objects: not all(it.leads for it in objects.values()))


@connected(BUG, **GO)
class SampledTracing(Peer):
    """One request of twenty is traced, and that path forgets to answer."""

    def setup(self):
        self.answered = False

    def act(self):
        self.tell("request")

    def receive(self, sender, message):
        if message == "answer":
            self.answered = True
        elif random.random() < 0.05:
            log.debug("traced")
        else:
            self.send(sender, "answer")

    final = staticmethod(lambda objects: all(it.answered == it.began for it in objects.values()))


@connected(OK, names="abc", **GO)
class HashRing(Peer):
    """The owner depends on the members alone, in whatever order they were shuffled."""

    def setup(self):
        self.owner = None

    def act(self):
        members = [self.name, *self.peers]
        random.shuffle(members)
        self.owner = max(members, key=lambda it: hashlib.sha1(f"{it}/key".encode()).digest())

    invariant = staticmethod(
        lambda objects: len({it.owner for it in objects.values()} - {None}) < 2
    )


@connected(BUG, **GO)
class JsonKeys(Peer):
    """JSON turns the integer keys into strings."""

    def setup(self):
        self.rows = {}

    def act(self):
        self.rows[ord(self.name)] = "x"
        self.tell(json.dumps({ord(self.name): "x"}).encode())

    def receive(self, sender, message):
        self.rows.update(json.loads(message))

    final = staticmethod(lambda objects: agree(objects, lambda it: it.rows))


@connected(OK, faults={"duplicates": 1}, **GO)
class SqliteInbox(Peer):
    """The primary key drops duplicates."""

    def setup(self):
        self.db, self.count = sqlite3.connect(":memory:"), 0
        self.db.execute("create table inbox (id primary key)")

    def act(self):
        self.tell(self.name)

    def receive(self, sender, message):
        self.count += self.db.execute("insert or ignore into inbox values (?)", [message]).rowcount

    invariant = staticmethod(lambda objects: objects["a"].count < 2)


@connected(OK, before=lambda: Path("limits.json").write_text('{"seats": 1}'), **GO)
class ReadsConfigFile(Peer):
    """The limit from the file is obeyed."""

    def setup(self):
        self.sold = 0

    def act(self):
        self.tell("buy")
        self.tell("buy")

    def receive(self, sender, message):
        self.sold += self.sold < json.loads(Path("limits.json").read_text())["seats"]

    invariant = staticmethod(lambda objects: objects["a"].sold <= 1)


def open_audit():
    """Open an audit file at import."""
    global audit
    audit = Path("audit.txt").open("a")  # noqa: SIM115


@connected(OK, before=open_audit, **GO)
class AuditsToOpenFile(PageViews):
    """Writing an audit line changes no count."""

    def receive(self, sender, message):
        print(sender, message, file=audit)
        super().receive(sender, message)


@connected(OK, **GO)
class ModuleTicketNumbers(Peer):
    """A module's counter never gives one object the same number twice."""

    def setup(self):
        self.tickets = []

    def act(self):
        self.tickets.append(next(ticket_numbers))
        self.tell("ticket")

    def receive(self, sender, message):
        self.tickets.append(next(ticket_numbers))

    @staticmethod
    def invariant(objects):
        return all(len(set(it.tickets)) == len(it.tickets) for it in objects.values())


@connected(BUG, names="abc", **GO)
class StaleCachedQuorum(Peer):
    """The cached quorum is not recomputed when a member joins."""

    def setup(self):
        self.members, self.used = {self.name}, None

    @functools.cached_property
    def quorum(self):
        return len(self.members) // 2 + 1

    def act(self):
        self.tell("join")

    def receive(self, sender, message):
        self.used = self.quorum
        self.members.add(sender)

    @staticmethod
    def invariant(objects):
        return len(objects["a"].members) < 3 or objects["a"].used == 2
