"""Correct protocols in each style of model, which wait for their timeouts in several ways."""

from __future__ import annotations

import asyncio
import time
from dataclasses import dataclass

from happysim import (
    Node,
    TimedOut,
    action,
    call,
    durable,
    message,
    on,
)
from happysim.sans_io import connect

NS = 10**9


@dataclass(frozen=True)
class Timeout:
    """A timeout of `ticks` ticks, kept as a count of "ticks", a "deadline" or a "back-off"."""

    style: str
    ticks: int
    value: int = 0
    limit: int = 0
    factor: int = 1

    def restarted(self, has_expired: bool = False) -> Timeout:
        factor = min(2 * self.factor, 4) if has_expired and self.style == "back-off" else 1
        value, limit = {
            "ticks": (0, self.ticks),
            "deadline": (self.value, self.value + self.ticks * NS),
            "back-off": (self.ticks * factor, 0),
        }[self.style]
        return Timeout(self.style, self.ticks, value, limit, factor)

    def ticked(self) -> Timeout:
        step = {"ticks": 1, "deadline": NS, "back-off": -1}[self.style]
        return Timeout(self.style, self.ticks, self.value + step, self.limit, self.factor)

    @property
    def has_expired(self) -> bool:
        return self.value <= 0 if self.style == "back-off" else self.value >= self.limit


def staggered(name: str, style: str, ticks: int) -> Timeout:
    """Return a timeout that is longer for each server, so that votes do not split for ever."""
    return Timeout(style, ticks * int(name[1:]) + 2).restarted()


# -- an election among three servers ---------------------------------------------------------------


@message
class Vote:
    kind: str
    term: int


class Election:
    """Each server votes once in a term, for the first candidate that it hears of."""

    def on_tick(self, peers):
        if self.leads:
            return [(peer, Vote("beat", self.term)) for peer in peers]
        if not self.has_waited():
            return []
        self.term, self.asks = self.term + 1, True
        self.wait(has_expired=True)
        return [(peer, Vote("ask", self.term)) for peer in peers]

    def on_vote(self, sender, vote):
        if vote.term < self.term:
            return [(sender, Vote("no", self.term))] * (vote.kind == "beat")
        is_news = vote.term > self.term
        if is_news:
            self.term, self.leads, self.asks = vote.term, False, False
        self.leads |= vote.kind == "yes" and self.asks
        if is_news or vote.kind == "beat":
            self.wait()
        return [(sender, Vote("yes", self.term))] * (is_news and vote.kind == "ask")

    def has_waited(self):
        self.timeout = self.timeout.ticked()
        return self.timeout.has_expired

    def wait(self, has_expired=False):
        self.timeout = self.timeout.restarted(has_expired)


class ElectionNode(Election, Node):
    timeout: Timeout
    seconds: float
    term: int = durable(0)
    leads: bool = False
    asks: bool = False

    def on_start(self, host):
        host.set_timer("tick", seconds=self.seconds)

    @on.timer("tick")
    def tick(self, host):
        self.send(host, self.on_tick(host.peers))
        self.on_start(host)

    @on(Vote)
    def receive(self, host, sender, vote):
        self.send(host, self.on_vote(sender, vote))

    def send(self, host, messages):
        host.sync()
        for to, each in messages:
            host.send(to, each)


class ElectionObject(Election):
    def __init__(self, peers, timeout, term):
        self.peers, self.timeout, self.term = peers, timeout, term
        self.leads, self.asks, self.outbox = False, False, []

    def tick(self):
        self.outbox += self.on_tick(self.peers)

    def receive(self, sender, vote):
        self.outbox += self.on_vote(sender, vote)


class ElectionByClock(ElectionObject):
    """Its `timeout` is a number of seconds."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.wait()

    def has_waited(self):
        return time.monotonic() >= self.deadline

    def wait(self, has_expired=False):
        self.deadline = time.monotonic() + self.timeout


def election_server(is_connected: bool, style: str, ticks: int):
    """Return a factory of servers whose first timeout is a second long, and has `ticks` ticks."""
    if not is_connected:
        return lambda name, peers: ElectionNode(name, staggered(name, style, ticks), 1 / ticks)

    def make(name, peers, saved):
        if style == "clock":
            return ElectionByClock(peers, int(name[1:]) + 2 / ticks, saved or 0)
        return ElectionObject(peers, staggered(name, style, ticks), saved or 0)

    glue = {"receive": "receive", "outbox": "outbox", "tick": "tick", "durable": "term"}
    return connect(make, seconds=1 / ticks, **glue)


# -- a primary that streams its log, and relies on what its network guarantees ---------------------


@message
class Append:
    command: str


@message
class Copy:
    serial: int
    log: tuple


class Streamer(Node):
    """The primary n1 numbers its copies. A backup asserts the `guarantees` of its link."""

    guarantees: tuple
    timeout: Timeout
    log: tuple = durable(())
    serial: int = durable(0)

    def on_start(self, host):
        if self.name == "n1":
            host.set_timer("tick", seconds=0.5 / self.timeout.ticks)

    @on(Append)
    def append(self, host, sender, append):
        if self.name != "n1":
            host.send("n1", append)
        elif append.command not in self.log:
            self.log += (append.command,)
            host.sync()

    @on.timer("tick")
    def tick(self, host):
        self.timeout = self.timeout.ticked()
        if self.timeout.has_expired:
            self.timeout, self.serial = self.timeout.restarted(True), self.serial + 1
            host.sync()
            host.broadcast(Copy(self.serial, self.log))
        self.on_start(host)

    @on(Copy)
    def take(self, host, sender, copy):
        assert "no copies" not in self.guarantees or copy.serial != self.serial
        assert "in order" not in self.guarantees or copy.serial >= self.serial
        assert "no gaps" not in self.guarantees or copy.serial == self.serial + 1
        if copy.serial > self.serial:
            self.serial, self.log = copy.serial, copy.log
            host.sync()


# -- stop-and-wait in one node, with its messages in a field ---------------------------------------


class StopAndWait(Node):
    timeout: Timeout
    sent: int = 0
    received: tuple = ()
    wire: frozenset = frozenset()
    losses: int = 2

    @action(when=lambda self: self.sent < 2)
    def tick(self, host):
        self.timeout = self.timeout.ticked()
        if self.timeout.has_expired:
            self.timeout = self.timeout.restarted(True)
            self.wire |= {("data", self.sent)}

    @action(when=lambda self: self.wire)
    def deliver(self, host):
        kind, number = packet = min(self.wire)
        self.wire -= {packet}
        if kind == "data":
            self.received += (number,) * (number == len(self.received))
            self.wire |= {("ack", number)}
        elif number == self.sent:
            self.sent, self.timeout = self.sent + 1, self.timeout.restarted()

    @action(when=lambda self: self.wire and self.losses)
    def lose(self, host):
        self.wire, self.losses = self.wire - {host.choose(sorted(self.wire))}, self.losses - 1


# -- a program that retries an idempotent request --------------------------------------------------


class Ledger(Node):
    log: tuple = durable(())

    @on(Append)
    def append(self, host, sender, append):
        self.log += (append.command,) * (append.command not in self.log)
        host.sync()
        host.respond(len(self.log))


async def retry(style: str, ticks: int) -> None:
    pause, loop = 0.1, asyncio.get_running_loop()
    for number, command in enumerate("ab", 1):
        while isinstance(size := await call("ledger", Append(command), timeout=0.5), TimedOut):
            deadline = loop.time() + pause
            for _ in range(min(ticks, 5) * (style == "ticks")):
                await asyncio.sleep(pause / 5)
            while style == "deadline" and loop.time() < deadline:
                await asyncio.sleep(pause / 2)
            if style == "back-off":
                await asyncio.sleep(pause := min(2 * pause, 2))
        assert size == number
