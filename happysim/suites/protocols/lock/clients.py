"""The client scripts of the lock suite, for searches and for simulations."""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import dataclass
from itertools import count
from typing import Any

from happysim.content.prng import Random
from happysim.model.script import Request, TimedOut, call, sleep
from happysim.protocols.lock import (
    Acquire,
    DistributedLock,
    FencedWrite,
    LockGrant,
    Release,
    Renew,
)

# The last request of a client that is done. The store rejects it, unless it has seen no token.
LAST_WRITE = FencedWrite(0, 0)


# -- clients for searches: no retries, and each ends -----------------------------------------------


def visit(lock: DistributedLock, server: str, times: int = 1) -> Generator[Any, Any, None]:
    """Acquire `lock`, write its fencing token to the store, and release it, this many `times`."""
    for _ in range(times):
        grant = yield lock.acquire(to=server)
        yield call("store", FencedWrite(grant.token, grant.token))
        yield grant.release(to=server)


def acquire(lock: DistributedLock, server: str) -> Generator[Any, Any, None]:
    """Acquire the lock, and never release it."""
    yield lock.acquire(to=server)


def nest(lock: DistributedLock, server: str) -> Generator[Any, Any, None]:
    """Acquire the reentrant `lock` twice, and release the inner acquisition first."""
    outer = yield lock.acquire(to=server)
    inner = yield lock.acquire(to=server)
    yield inner.release(to=server)
    yield outer.release(to=server)


def give_up(lock: DistributedLock, server: str) -> Generator[Any, Any, None]:
    """Acquire `lock`. On a timeout, withdraw the request and try once more without queueing.

    If the lock is granted, it is released twice.
    """
    grant = yield lock.acquire(timeout=1.0, to=server)
    if not grant:
        yield lock.withdraw(to=server)
        grant = yield lock.try_acquire(to=server)
    if grant:
        grant.release(to=server)
        yield grant.release(to=server)


def visit_server(lock: str, holds: int) -> Generator[Any, Any, None]:
    """Acquire `lock` at a `LockServer`, renew it once, write to the store, and release it.

    The lock is reentrant, and `holds` is the number of nested acquisitions.
    """
    grants: list[LockGrant] = []
    for hold in range(holds):
        grants.append((yield call("lock", Acquire(lock, hold))))
    yield call("lock", Renew(lock, grants[0].token, 0))
    yield call("store", FencedWrite(grants[0].token, grants[0].token))
    for grant in reversed(grants):
        yield call("lock", Release(lock, grant.token, grant.hold))


# -- clients for the search for dead states --------------------------------------------------------


def insist(
    lock: DistributedLock | None, timeout: float, releases: bool
) -> Generator[Any, Any, None]:
    """Retry until `lock`, or if that is None the `LockServer`, grants it. Then release it or not.

    Each attempt takes at most `timeout` seconds. The release is sent only once.
    """
    grant: Any = None
    if lock is not None:
        grant = yield from lock.acquiring(attempt_seconds=timeout)
    while not grant:
        grant = yield call("lock", Acquire("mutex", 0), timeout=timeout)
    if releases and lock is None:
        yield call("lock", Release(grant.lock, grant.token, grant.hold), timeout=timeout)
    elif releases:
        yield grant.release(timeout=timeout)


# -- clients for simulations -----------------------------------------------------------------------


@dataclass(frozen=True)
class Work:
    """The settings that the lock clients of one simulated run share.

    Attributes:
        seed: Seeds their choices.
        lock: The replicated lock, or None for a `LockServer` named `lock`.
        lease: The lease, in seconds.
        timeout: How long they wait for a response.
        visits: How often each acquires a lock.
    """

    seed: int
    lock: DistributedLock | None
    lease: float
    timeout: float
    visits: int


class _Client:
    def __init__(self, name: str, work: Work) -> None:
        self.work, self.random, self.holds = work, Random(work.seed, name), count()

    def acquire(self, name: str) -> Generator[Any, Any, Any]:
        lock, timeout = self.work.lock, self.work.timeout
        grant = None
        if lock is None:
            request = Acquire(name, next(self.holds))
            while not grant:
                grant = yield call("lock", request, timeout=timeout)
            return grant
        lock = lock.named(name)
        style = self.random.below(4)
        if style == 0:
            grant = yield lock.try_acquire(timeout, to=self.random.choice(lock.servers))
        elif style == 1:
            grant = yield from lock.acquiring(2 * timeout, attempt_seconds=timeout)
        return grant or (yield from lock.acquiring(attempt_seconds=timeout))

    def request(self, grant: Any, is_release: bool) -> Request:
        lock, timeout = self.work.lock, self.work.timeout
        if lock is None:
            kind = Release if is_release else Renew
            return call("lock", kind(grant.lock, grant.token, grant.hold), timeout=timeout)
        method = grant.release if is_release else grant.renew
        made: Request = method(timeout=timeout, to=self.random.choice(lock.servers))
        return made


def work(name: str, plan: Work) -> Generator[Any, Any, None]:
    """Run the client `name`, which randomly nests, renews, overstays and abandons its locks."""
    client = _Client(name, plan)
    random, lease = client.random, plan.lease
    for _ in range(plan.visits):
        yield sleep((0.0, lease))
        grant = yield from client.acquire("mutex" if random.below(5) else "other")
        if not random.below(4):
            inner = yield from client.acquire(grant.lock)
            yield client.request(inner, is_release=True)
        for _ in range(random.choice((0, 0, 1, 4))):
            yield sleep((0.3 * lease, 0.7 * lease))
            yield client.request(grant, is_release=False)
        yield sleep((0.0, lease * random.choice((0.3, 1.0, 3.0))))
        for _ in range(1 + random.below(2) if grant.lock == "mutex" else 0):
            yield call("store", FencedWrite(grant.token, grant.token), timeout=plan.timeout)
        if random.below(6):
            yield client.request(grant, is_release=True)
    while isinstance((yield call("store", LAST_WRITE, timeout=plan.timeout)), TimedOut):
        pass
