"""The clients of the lock suite, and the guarantees that they get from either kind of lock."""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import dataclass
from itertools import count
from typing import Any

from happysim.content.prng import Random
from happysim.model.latency import NS_PER_S
from happysim.model.script import Request, TimedOut, call, sleep
from happysim.protocols.lock import (
    Acquire,
    AcquireLock,
    DistributedLock,
    FencedStore,
    FencedWrite,
    LockGrant,
    LockLost,
    LockServer,
    Release,
    ReleaseLock,
    Renew,
    Renewed,
    RenewLock,
    TryLock,
    WriteRefused,
)
from happysim.suites.protocols.raft.liveness import process_names
from happysim.worlds.world import World

# The last request of a client that is done. The store rejects it, unless it has seen no token.
LAST_WRITE = FencedWrite(0, 0)


# -- clients for searches: no retries, and each ends -----------------------------------------------


def visit(lock: DistributedLock, server: str, times: int = 1) -> Generator[Any, Any, None]:
    """Acquire the lock, write its token to the store, and release it."""
    for _ in range(times):
        grant = yield lock.acquire(to=server)
        yield call("store", FencedWrite(grant.token, grant.token))
        yield grant.release(to=server)


def acquire(lock: DistributedLock, server: str) -> Generator[Any, Any, None]:
    """Acquire the lock, and never release it."""
    yield lock.acquire(to=server)


def nest(lock: DistributedLock, server: str) -> Generator[Any, Any, None]:
    """Take an outer and an inner hold, and release the inner one first."""
    outer = yield lock.acquire(to=server)
    inner = yield lock.acquire(to=server)
    yield inner.release(to=server)
    yield outer.release(to=server)


def give_up(lock: DistributedLock, server: str) -> Generator[Any, Any, None]:
    """After a timeout, withdraw the request and try without queueing. Release twice."""
    grant = yield lock.acquire(timeout=1.0, to=server)
    if not grant:
        yield lock.withdraw(to=server)
        grant = yield lock.try_acquire(to=server)
    if grant:
        grant.release(to=server)
        yield grant.release(to=server)


def visit_server(lock: str, holds: int) -> Generator[Any, Any, None]:
    """Acquire `lock` `holds` times at a `LockServer`, renew once, write, and release all holds."""
    grants: list[LockGrant] = []
    for hold in range(holds):
        grants.append((yield call("lock", Acquire(lock, hold))))
    yield call("lock", Renew(lock, grants[0].token, 0))
    yield call("store", FencedWrite(grants[0].token, grants[0].token))
    for grant in reversed(grants):
        yield call("lock", Release(lock, grant.token, grant.hold))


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
    """Use locks in every way: nested, renewed, past the lease, and without a release."""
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


# -- guarantees ------------------------------------------------------------------------------------


def progress(world: World) -> bool | str:
    """Once faults stop, every client gets the lock, also if a holder never releases it."""
    nodes = {each.name for each in world.nodes()}
    for name in process_names(world):
        calls = world.history.of(name)
        if name not in nodes and not (
            calls and calls[-1].done and calls[-1].operation == LAST_WRITE
        ):
            return f"the client {name} is not done"
    return True


def store_is_fenced(world: World) -> bool | str:
    """The store holds the write with the highest token. The clients write their token as value."""
    (store,) = world.nodes(FencedStore)
    if (store.value or 0) != store.token:
        return f"the store has seen token {store.token}, and holds the write with {store.value}"
    return True


class MutualExclusion:
    """A monitor that no other client gets a lock until it is released or its lease expires.

    A lease lasts at least `lease_seconds` from the request that acquired or renewed it. The store
    takes the writes of the latest holder. A `LockServer` that restarts is allowed to forget leases.
    """

    def __init__(self) -> None:
        self.nodes: tuple[str, ...] = ()
        self.lease = self.forgot_at = -1
        # By client: the time and number of its open call, and when it began to wait for a lock.
        self.open: dict[str, tuple[int, int]] = {}
        self.waiting_since: dict[str, int] = {}
        # By lock, token and hold: the holder, and the earliest end of its lease.
        self.leases: dict[tuple[str, int, int], tuple[str, int]] = {}
        # By lock and token: when a client first received it.
        self.granted_at: dict[tuple[str, int], int] = {}

    def __call__(self, world: Any, name: str) -> bool | str:
        if not self.nodes:
            self.nodes = tuple(each.name for each in world.nodes())
            first = world.nodes()[0]
            is_single = isinstance(first, LockServer)
            self.lease = int(
                NS_PER_S * (first.lease_seconds if is_single else first.machine.round_seconds)
            )
        if name in self.nodes:
            if name == "lock" and not world[name].is_up:
                self.leases, self.forgot_at = {}, world.now
            return True
        calls = world.history.of(name)
        if name not in self.open:
            if calls and not calls[-1].done:
                self.open[name] = world.now, len(calls)
                self._invoked(name, calls[-1].operation, world.now)
        elif len(calls) < self.open[name][1]:
            del self.open[name]  # It timed out.
        elif calls[-1].done:
            return self._returned(name, calls[-1], self.open.pop(name)[0], world.now) or True
        return True

    def _invoked(self, client: str, request: Any, now: int) -> None:
        command = getattr(request, "command", request)
        if isinstance(command, Acquire | AcquireLock | TryLock):
            self.waiting_since.setdefault(client, now)
        elif isinstance(command, Release | ReleaseLock):
            self.leases.pop((command.lock, command.token, command.hold), None)

    def _returned(self, client: str, done: Any, sent: int, now: int) -> str | None:
        command, result = getattr(done.operation, "command", done.operation), done.result
        if isinstance(result, WriteRefused) and result.token >= result.newest:
            return f"the store rejected token {result.token}, although it has seen no higher one"
        if isinstance(result, LockGrant):
            self.granted_at.setdefault((result.lock, result.token), now)
            sent, key = self.waiting_since.pop(client), (result.lock, result.token, result.hold)
        elif isinstance(command, Renew | RenewLock):
            key = command.lock, command.token, command.hold
            if isinstance(result, LockLost) and now < self.leases.get(key, ("", 0))[1]:
                return f"{client} lost token {command.token} before its lease was over"
            if not isinstance(result, Renewed):
                return None
        else:
            return None
        if sent > self.forgot_at:
            self.leases[key] = client, sent + self.lease
        return self._overlap()

    def _overlap(self) -> str | None:
        for (lock, token, _), (holder, until) in self.leases.items():
            for (other, later), at in self.granted_at.items():
                if other == lock and later > token and at < until:
                    return (
                        f"token {later} was granted during the lease of {holder} on token {token}"
                    )
        return None
