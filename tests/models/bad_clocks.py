"""Small protocols that tolerate faulty clocks: a lease, timestamps, a buffer, a failure detector.

Each survives every fault in `MENU` of `tests/models/bad_nodes.py`, except those that its docstring
excludes. The variants in `tests/models/broken/bad_nodes.py` each lack one precaution, which exactly
one fault exposes.
"""

from __future__ import annotations

from happysim import (
    Host,
    Node,
    World,
    always,
    bounded,
    durable,
    message,
    on,
    simulated,
    step_always,
)
from tests.models.bad_nodes import MENU, SECOND, UNTIL, near

# -- a lease for reads -----------------------------------------------------------------------------

LEASE = 10 * SECOND
# The most that clocks may diverge during a lease, unless one stops.
MARGIN = 2 * SECOND
NEVER = -(10**15)


@message
class Ask:
    time: int  # by the sender's clock


@message
class Lent:
    asked: int
    until: int  # by the clock of the lender
    lease: int


@message
class Write:
    version: tuple[int, int]  # (lease, write number within it)


@message
class Read: ...


class Lender(Node):
    """Leases a register to one holder at a time."""

    lease: int = 0
    until: int = 0
    version: tuple[int, int] = (0, 0)

    @on(Ask)
    def ask(self, host: Host, sender: str, request: Ask) -> None:
        if host.now >= self.until:
            self.lease, self.until = self.lease + 1, host.now + LEASE
            host.reply(Lent(request.time, self.until, self.lease))

    @on(Write)
    def write(self, host: Host, sender: str, write: Write) -> None:
        self.version = max(self.version, write.version)


class Holder(Node):
    """Writes and serves reads while its lease is valid, and leaves the next lease to others.

    **Assumes** that its clock and the lender's diverge by at most `MARGIN` during a lease. A node
    whose clock has stopped cannot know that its lease has expired.
    """

    until: int = NEVER  # by its own clock
    again: int = NEVER
    version: tuple[int, int] = (0, 0)
    served: int = 0

    def on_start(self, host: Host) -> None:
        # This makes n2 the first holder.
        host.set_timer("work", seconds=0.5 if self.name == "n2" else 0.7)

    @on.timer("work")
    def work(self, host: Host) -> None:
        if self.has_lease(host):
            self.write(host)
        elif host.now >= self.again:
            host.send("n1", Ask(host.now))
        host.set_timer("work", seconds=1.0)

    @on(Lent)
    def lent(self, host: Host, sender: str, lent: Lent) -> None:
        self.until = self.end_of(lent)
        self.again = self.until + 4 * SECOND
        self.version = (lent.lease, 0)
        if self.has_lease(host):
            self.write(host)

    def end_of(self, lent: Lent) -> int:
        """Return the end of the lease, counted from its request because it cannot start earlier."""
        return lent.asked + LEASE - MARGIN

    def has_lease(self, host: Host) -> bool:
        return host.now < self.until

    def write(self, host: Host) -> None:
        self.version = (self.version[0], self.version[1] + 1)
        host.send("n1", Write(self.version))

    @on(Read)
    def read(self, host: Host, sender: str, read: Read) -> None:
        if self.has_lease(host):
            self.served += 1


class Reader(Node):
    """Reads from both holders periodically."""

    def on_start(self, host: Host) -> None:
        host.set_timer("read", seconds=0.6)

    @on.timer("read")
    def read(self, host: Host) -> None:
        host.broadcast(Read(), to=["n2", "n3"])
        host.set_timer("read", seconds=0.6)


@bounded(by=simulated(until=UNTIL, faults=MENU["pause"]), unknown_passes=True)
def reading(holder: type[Holder] = Holder) -> World:
    holders = [holder("n2"), holder("n3")]
    return World.of(Lender("n1"), *holders, Reader("n4"), network=near())


@step_always(reading)
def no_read_is_stale(before: World, after: World) -> bool:
    return all(
        now.served <= was.served or now.version >= after["n1"].version
        for was, now in zip(before.nodes(Holder), after.nodes(Holder), strict=True)
    )


# -- timestamps as versions ------------------------------------------------------------------------


@message
class Put:
    number: int
    time: int
    count: int


@message
class Say:
    number: int


class Editor(Node):
    """Requests a write periodically."""

    number: int = 0

    def on_start(self, host: Host) -> None:
        host.set_timer("say", seconds=0.4)

    @on.timer("say")
    def say(self, host: Host) -> None:
        self.number += 1
        host.send("n2", Say(self.number))
        host.set_timer("say", seconds=0.4)


class Author(Node):
    """Writes each request with a higher timestamp than the last, whatever its clock reads.

    **Source**: Kulkarni et al., *Logical physical clocks*, 2014: a hybrid logical clock.
    """

    time: int = durable(NEVER)
    count: int = durable(0)  # orders timestamps with the same time

    @on(Say)
    def write(self, host: Host, sender: str, say: Say) -> None:
        self.stamp(host.now)
        host.send("n3", Put(say.number, self.time, self.count))

    def stamp(self, now: int) -> None:
        self.count = 0 if now > self.time else self.count + 1
        self.time = max(self.time, now)


class Shelf(Node):
    """Shows the write with the highest timestamp."""

    stamp: tuple[int, int] = (NEVER, 0)
    shown: int = 0
    newest: int = 0

    @on(Put)
    def put(self, host: Host, sender: str, put: Put) -> None:
        self.newest = max(self.newest, put.number)
        if (put.time, put.count) > self.stamp:
            self.stamp, self.shown = (put.time, put.count), put.number


@bounded(by=simulated(until=UNTIL, faults=MENU["clock jumps back"]), unknown_passes=True)
def stamping(author: type[Author] = Author) -> World:
    return World.of(Editor("n1"), author("n2"), Shelf("n3"), network=near())


@always(stamping)
def the_last_write_wins(world: World) -> bool:
    return world["n3"].shown == world["n3"].newest


# -- a buffer --------------------------------------------------------------------------------------

ENTRIES_MAX = 45


@message
class Entry:
    number: int


class Feeder(Node):
    number: int = 0

    def on_start(self, host: Host) -> None:
        host.set_timer("feed", seconds=0.25)

    @on.timer("feed")
    def feed(self, host: Host) -> None:
        self.number += 1
        host.send("n2", Entry(self.number))
        host.set_timer("feed", seconds=0.25)


class Buffer(Node):
    """Flushes its entries after a second, or sooner if it is full."""

    since: int = 0
    entries: list[int] = []

    @on(Entry)
    def take(self, host: Host, sender: str, entry: Entry) -> None:
        if not self.entries:
            self.since = host.now
        self.entries.append(entry.number)
        if host.now - self.since >= SECOND or self.is_much():
            self.entries.clear()

    def is_much(self) -> bool:
        return len(self.entries) >= ENTRIES_MAX


@bounded(by=simulated(until=UNTIL, faults=MENU["clock stops"]), unknown_passes=True)
def buffering(buffer: type[Buffer] = Buffer) -> World:
    return World.of(Feeder("n1"), buffer("n2"), network=near())


@always(buffering)
def no_buffer_grows_too_large(world: World) -> bool:
    return len(world["n2"].entries) <= ENTRIES_MAX


# -- a failure detector ----------------------------------------------------------------------------

SILENCE = 3 * SECOND


@message
class Beat: ...


class Beating(Node):
    def on_start(self, host: Host) -> None:
        host.set_timer("beat", seconds=0.5)

    @on.timer("beat")
    def beat(self, host: Host) -> None:
        host.send("n2", Beat())
        host.set_timer("beat", seconds=0.5)


class Watcher(Node):
    """Suspects a peer only after several silent checks, because the clock may have jumped."""

    heard: dict[str, int] = {}  # the last heartbeat, by its own clock
    looks: dict[str, int] = {}  # checks since the last heartbeat
    suspected: set[str] = set()

    def on_start(self, host: Host) -> None:
        host.set_timer("look", seconds=0.7)

    @on(Beat)
    def hear(self, host: Host, sender: str, beat: Beat) -> None:
        self.heard[sender] = host.now
        self.looks[sender] = 0

    @on.timer("look")
    def look(self, host: Host) -> None:
        for name in self.heard:
            self.looks[name] += 1
            if self.is_silent(name, host.now):
                self.suspected.add(name)
        host.set_timer("look", seconds=0.7)

    def is_silent(self, name: str, now: int) -> bool:
        return now - self.heard[name] > SILENCE and self.looks[name] > 3


@bounded(by=simulated(until=UNTIL, faults=MENU["clock jumps ahead"]), unknown_passes=True)
def watching(watcher: type[Watcher] = Watcher) -> World:
    return World.of(Beating("n1"), watcher("n2"), Beating("n3"), network=near())


@always(watching)
def no_live_node_is_suspected(world: World) -> bool:
    return not world["n2"].suspected
