"""Correct protocols that reach their goal only after a long count, each in another way.

Each is stuck instead if its `never` is set.
"""

from __future__ import annotations

import heapq
import itertools
import math
import random
import time
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from decimal import Decimal

from happysim import Node, Script, World, adopt, call, message, on, sleep
from happysim.sans_io import connect
from tests.models.stalls import Beat, Beating, Waiting

LIMIT = 30_011
EPOCH = datetime(2024, 5, 1, 4, 30, tzinfo=UTC)


class Ticking(Waiting):
    def wait(self, host):
        host.set_timer("wait", seconds=0.1)


class Counting(Ticking):
    ticks: int = 0

    def is_ready(self, host):
        self.ticks += 1
        return self.has_counted(host)


class Nanoseconds(Ticking):
    now: int = 1_700_000_000 * 10**9
    deadline: int = 1_700_003_000 * 10**9

    def is_ready(self, host):
        self.now += 10**8
        return self.now == self.deadline


class EpochSeconds(Ticking):
    now: float = 1.7e9

    def is_ready(self, host):
        self.now += 0.1
        return self.now - 1.7e9 > 7200


class ComputedLimit(Counting):
    def has_counted(self, host):
        return self.ticks == 173 * len(self.name) * 41


class CloseToZero(Ticking):
    weight: float = 1.0

    def is_ready(self, host):
        self.weight *= 0.9995
        return math.isclose(self.weight, 0, abs_tol=1e-6)


class ThreeStages(Ticking):
    left: list[int] = [4000, 30, 9000]

    def is_ready(self, host):
        for stage, left in enumerate(self.left):
            if left:
                self.left[stage] -= 1
                return False
        return True


@dataclass
class Peer:
    misses: dict[str, list[int]] = field(default_factory=lambda: {"beat": [0]})


class Nested(Ticking):
    peers: dict[str, Peer] = {"alive": Peer(), "dead": Peer()}

    def is_ready(self, host):
        self.peers["dead"].misses["beat"][0] += 1
        return any(each.misses["beat"][0] == LIMIT for each in self.peers.values())


class GrowingList(Ticking):
    misses: list[None] = []

    def is_ready(self, host):
        self.misses.append(None)
        return len(self.misses) > LIMIT


class ShrinkingText(Ticking):
    fuse: str = "-" * LIMIT

    def is_ready(self, host):
        self.fuse = self.fuse[1:]
        return not self.fuse


class Dates(Ticking):
    now: datetime = EPOCH

    def is_ready(self, host):
        self.now += timedelta(seconds=0.1)
        return self.now - EPOCH == timedelta(hours=2)


class AtNight(Dates):
    def is_ready(self, host):
        self.now += timedelta(seconds=0.1)
        return self.now.hour == 3


class Durations(Ticking):
    left: timedelta = timedelta(hours=1)

    def is_ready(self, host):
        self.left -= timedelta(seconds=0.1)
        return not self.left


class Money(Ticking):
    credit: Decimal = Decimal(0)

    def is_ready(self, host):
        self.credit += Decimal("0.001")
        return self.credit >= 50


class Decay(Ticking):
    trust: float = 1.0

    def is_ready(self, host):
        self.trust *= 0.9995
        return self.trust < 1e-6


class Leaky(Counting):
    level: int = 0

    def has_counted(self, host):
        self.level += 3 if self.ticks % 3 else -5
        return self.level == LIMIT


class BackOffInTicks(Counting):
    pause: int = 1
    attempts: int = 0

    def has_counted(self, host):
        if self.ticks >= self.pause:
            self.ticks, self.pause, self.attempts = 0, 3 * self.pause, self.attempts + 1
        return self.attempts == 12


class Odometer(Counting):
    hours: int = 0

    def has_counted(self, host):
        if self.ticks < 3600:
            return False
        self.ticks, self.hours = 0, self.hours + 1
        return self.hours == 24


class Mask(Counting):
    def has_counted(self, host):
        return not self.ticks & 0x7FFF


class Divides(Counting):
    def has_counted(self, host):
        return divmod(self.ticks, LIMIT) == (2, 0)


class Rounds(Counting):
    def has_counted(self, host):
        return int(self.ticks / LIMIT) == 1


class Wheel(Counting):
    slots: dict[int, str] = {LIMIT: "expire"}

    def has_counted(self, host):
        return self.slots.get(self.ticks) == "expire"


class Window(Counting):
    def has_counted(self, host):
        return self.ticks in range(LIMIT, LIMIT + 3)


class Heap(Counting):
    due: list[tuple[int, str]] = [(1, "beat"), (LIMIT, "expire")]

    def has_counted(self, host):
        while self.due[0][0] <= self.ticks:
            if heapq.heappop(self.due)[1] == "expire":
                return True
            heapq.heappush(self.due, (self.ticks + 1, "beat"))
        return False


class Ages(Counting):
    def has_counted(self, host):
        return max([(self.ticks, "me"), (LIMIT, "other")])[1] == "me"


class RarelyCounts(Ticking):
    hits: int = 0

    def is_ready(self, host):
        self.hits += host.choose(range(20)) == 0
        return self.hits == 2000


class RarelyTries(Counting):
    def has_counted(self, host):
        return self.ticks % 700 == 0 and host.choose(range(12)) == 11


class InTimerData(Waiting):
    def wait(self, host):
        host.set_timer("count", ("lease", 0), seconds=0.1)

    @on.timer("count")
    def count(self, host, data):
        self.is_done = data[1] == LIMIT and not self.never
        host.set_timer("count", ("lease", data[1] + 1), seconds=0.1)


@message
class Token:
    hops: int


class Passing(Waiting):
    """Passes a token at once, or if it `pauses` after holding it in a timer."""

    pauses: bool = False

    def wait(self, host):
        if self.name == "waiter":
            host.send("other", Token(0))

    @on(Token)
    def take(self, host, sender, token):
        self.is_done |= token.hops == LIMIT and not self.never
        if self.pauses:
            host.set_timer("pass", token, seconds=0.1)
        else:
            self.pass_on(host, token)

    @on.timer("pass")
    def pass_on(self, host, token):
        host.send(host.peers[0], Token(token.hops + 1))


class Lease:
    def __init__(self, name="", never=False):
        self.never, self.is_done = never, False
        self.began, self.at, self.counts = time.time(), datetime.now(UTC), {"ticks": [0]}

    def by_clock(self):
        self.is_done = time.time() - self.began > 3000 and not self.never

    def by_date(self):
        self.at += timedelta(seconds=0.1)
        self.is_done = self.at.timestamp() > self.began + 3000 and not self.never

    def by_count(self):
        self.counts["ticks"][0] += 1
        self.is_done = self.counts["ticks"][0] == LIMIT and not self.never


class AdoptedClock(Ticking):
    lease: Lease = adopt(Lease)

    def is_ready(self, host):
        adopt.advance(self.lease, 0.1)
        self.lease.by_clock()
        return self.lease.is_done


class Sleeper:
    def __init__(self):
        self.steps = (each == LIMIT for each in range(10 * LIMIT))

    def tick(self):
        return next(self.steps)


class AdoptedGenerator(Ticking):
    sleeper: Sleeper = adopt(Sleeper)

    def is_ready(self, host):
        return self.sleeper.tick()


class Voter:
    """Starts an election after 100 to 200 ticks."""

    def __init__(self, name, peers, never=False, ticks=100):
        self.peers, self.never, self.ticks, self.outbox = peers, never, ticks, []
        self.term, self.is_done, self.left = 0, False, ticks

    def tick(self):
        self.left -= 1
        if self.left <= 0:
            self.term, self.left = self.term + 1, self.ticks * random.choice((2, 3, 4)) // 2
            self.outbox += [(peer, ("ask", self.term)) for peer in self.peers]

    def receive(self, sender, message):
        kind, term = message
        if term > self.term:
            self.term = term
            self.outbox.append((sender, ("yes", term)))
        self.is_done |= kind == "yes" and term == self.term and not self.never


class Opened(Node):
    never: bool = False
    is_done: bool = False

    @on(Beat)
    def open(self, host, sender, beat):
        self.is_done = not self.never
        host.respond(None)


def in_for_loop():
    for _ in range(LIMIT):
        yield sleep(0.1)
    yield call("waiter", Beat())


def in_while_loop():
    waited = 0.0
    while waited < 3000:
        waited += 0.1
        yield sleep(0.1)
    yield call("waiter", Beat())


def in_product():
    for _ in itertools.product("abc", range(LIMIT)):
        yield sleep(0.1)
    yield call("waiter", Beat())


def _alone(kind):
    return lambda never: World.of(kind("waiter", never=never), Beating("pulse"))


def _ring(pauses):
    names = "waiter", "other"
    return lambda never: World.of(*(Passing(n, never=never, pauses=pauses) for n in names))


def _connected(tick):
    return lambda never: World.of(connect(lambda name: Lease(name, never), tick=tick)("waiter"))


def _scripted(script):
    return lambda never: World.of(Opened("waiter", never=never), Script("client", script))


def election(never, ticks=100):
    server = connect(
        lambda name, peers: Voter(name, peers, never, ticks),
        receive="receive",
        outbox="outbox",
        tick="tick",
    )
    return World.of(*map(server, ("waiter", "other")))


def is_done(world):
    waiter = world["waiter"]
    return getattr(waiter, "impl", waiter).is_done


_MOVED = [Nanoseconds, EpochSeconds, ComputedLimit, ThreeStages, Nested, Dates, Durations, Money]
_MOVED += [Mask, Wheel, Window, Heap, Ages, InTimerData, AdoptedClock]
# The counts of these can be moved ahead, so they are told apart from their stuck variants.
DECIDED = {each.__name__: _alone(each) for each in _MOVED}
DECIDED |= {each: _connected(each) for each in ("by_clock", "by_date", "by_count")}
_OTHERS = [GrowingList, ShrinkingText, AtNight, Decay, Leaky, BackOffInTicks, Odometer, Divides]
_OTHERS += [Rounds, RarelyCounts, RarelyTries, AdoptedGenerator, CloseToZero]
OTHERS = {each.__name__: _alone(each) for each in _OTHERS} | {"election": election}
OTHERS |= {each.__name__: _scripted(each) for each in (in_for_loop, in_while_loop, in_product)}
OTHERS |= {"token": _ring(False), "held_token": _ring(True)}
