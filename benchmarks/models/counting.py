"""Designs whose counters grow without end. Each scenario has a bug if it `is_buggy`."""

from __future__ import annotations

from contextlib import suppress

from happysim import Faults, Host, Node, Timing, World, action, always, durable, remote, step_always
from happysim.invariants import single_leader_per_term

_FAULTS = Faults(crashes=1, drops=1)
_LEASE_SECONDS = 10


class Member(Node):
    """Votes once in each term. The bug: it also grants the term that it already has."""

    is_buggy: bool
    term: int = durable(0)
    leads: bool = False

    @action
    def campaign(self, host: Host) -> None:
        self.term += 1
        self.leads = False
        host.broadcast(Member.ask(self.term))

    @remote
    def ask(self, host: Host, term: int) -> None:
        if term > self.term or (self.is_buggy and term == self.term):
            self.term = term
            self.leads = False
            host.send(host.sender, Member.vote(term))

    @remote
    def vote(self, host: Host, term: int) -> None:
        if term == self.term:
            self.leads = True


def election(is_buggy: bool = False) -> World:
    return World.of(*(Member(name, is_buggy) for name in "abc"), faults=_FAULTS)


class Lock(Node):
    """Lends a lease. The bug: a holder that follows another gets the same token."""

    is_buggy: bool
    token: int = durable(0)
    expires: float = 0.0

    @remote
    def acquire(self, host: Host) -> int | None:
        if host.now_seconds < self.expires:
            return None
        if not (self.is_buggy and self.token):
            self.token += 1
        self.expires = host.now_seconds + _LEASE_SECONDS
        return self.token


class Disk(Node):
    fence: int = durable(0)
    writer: str | None = durable(None)

    @remote
    def write(self, host: Host, token: int) -> None:
        if token >= self.fence:
            self.fence = token
            self.writer = host.sender


class Writer(Node):
    async def on_start(self, host: Host) -> None:
        while True:
            with suppress(TimeoutError):
                if token := await host.call("lock", Lock.acquire(), timeout=1):
                    await host.call("disk", Disk.write(token), timeout=1)
            await host.sleep(3)


def lease(is_buggy: bool = False) -> World:
    nodes = Lock("lock", is_buggy), Disk("disk"), Writer("a"), Writer("b")
    return World.of(*nodes, faults=_FAULTS, timing=Timing(latency=(0, 0.5)))


@step_always(lease)
def writers_are_fenced(before: World, after: World) -> bool:
    old = before.node(Disk, "disk")
    new = after.node(Disk, "disk")
    return old.writer in (None, new.writer) or new.fence > old.fence


class Register(Node):
    """Accepts only the next version. The bug: it accepts any."""

    is_buggy: bool
    version: int = durable(0)

    @remote
    def read(self, host: Host) -> int:
        return self.version

    @remote
    def swap(self, host: Host, version: int) -> bool:
        if version != self.version + 1 and not self.is_buggy:
            return False
        self.version = version
        return True


class Adder(Node):
    written: int = 0

    async def on_start(self, host: Host) -> None:
        while True:
            with suppress(TimeoutError):
                version = await host.call("register", Register.read(), timeout=1) + 1
                if await host.call("register", Register.swap(version), timeout=1):
                    self.written = version
            await host.sleep(1)


def register(is_buggy: bool = False) -> World:
    return World.of(Register("register", is_buggy), Adder("a"), Adder("b"), faults=_FAULTS)


@always(register)
def no_lost_increment(world: World) -> bool:
    first, second = world.nodes(Adder)
    return first.written == 0 or first.written != second.written


one_leader = single_leader_per_term(election, term="term", leads="leads")
one_leader.name = "one_leader"
PROPERTIES = (one_leader, writers_are_fenced, no_lost_increment)
