"""The guarantees that clients get from either kind of lock, and from a `FencedStore`."""

from __future__ import annotations

from typing import Any

from happysim.model.latency import NS_PER_S
from happysim.protocols.lock import (
    Acquire,
    AcquireLock,
    FencedStore,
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
from happysim.suites.protocols.lock.clients import LAST_WRITE
from happysim.suites.protocols.raft.liveness import process_names
from happysim.worlds.world import World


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

    A lease lasts at least `lease_seconds` from the request that acquired or renewed it. The
    `FencedStore` must accept the writes of the latest holder. A `LockServer` that restarts is
    allowed to forget leases.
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
