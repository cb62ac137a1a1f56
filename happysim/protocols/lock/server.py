"""A single lock server, with leases and increasing fencing tokens.

**Source**: Burrows, *The Chubby lock service for loosely-coupled distributed systems*, OSDI 2006,
section 2.4 (the sequencer: a number that increases with each new holder, and that the protected
resource can check); Kleppmann, *How to do distributed locking*, 2016, which calls it a fencing
token; Gray and Cheriton, *Leases*, SOSP 1989.

**Assumes**: messages may be lost, delayed, reordered and duplicated. Nodes crash, and restart with
what they have synced. A client never reuses a hold number, even after a restart. Safety does not
depend on clocks. A client can only estimate when its lease ends, because it does not know which
copy of its request was answered, so the store relies on the token.

**Deviates**:
- There is one server, so the lock is unavailable while it is down. Chubby is replicated by
  consensus, as is `DistributedLock`.
- Leases are not on disk, and a restarted server grants immediately, although an earlier holder may
  believe that its lease still runs. Gray and Cheriton wait for one lease period. Durable tokens
  make this safe: the new holder's token is higher, so the store rejects the old one from then on.
- One timer ages all leases, over two rounds. A lease lasts between one and two times
  `lease_seconds`, and the server reads no clock.
- There is no lock-delay (section 2.4), which protects stores that cannot check tokens.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from happysim.model.host import Host
from happysim.model.node import Node, durable, on
from happysim.model.script import Operation
from happysim.protocols.cluster import with_key
from happysim.protocols.lock.messages import (
    Acquire,
    LockGrant,
    LockLost,
    Release,
    Released,
    Renew,
    Renewed,
)
from happysim.protocols.status import ServerStatus, TellsStatus


@dataclass
class Lease:
    """The holder of a lock on a `LockServer`, with its fencing token.

    `holds` numbers the holder's reentrant acquisitions. `aged` has those that were not acquired or
    renewed in this lease period, and expire at its end.
    """

    token: int
    holder: str
    holds: set[int]
    aged: set[int] = field(default_factory=set)


@dataclass(frozen=True)
class Waiter:
    """A queued `Acquire`. `operation` is the call to answer, or None if the client is a node."""

    lock: str
    client: str
    hold: int
    operation: Operation | None = None


class LockServer(Node, TellsStatus):
    """A single server that grants named locks in FIFO order, with increasing fencing tokens.

    It handles `Acquire`, `Renew` and `Release`. Its timer runs only while a lock is held.

    Args:
        lease_seconds: A lease that is not renewed lasts between one and two times this long.
    """

    lease_seconds: float = 10.0
    token: int = durable(default=0)  # the latest token granted, for any lock
    leases: dict[str, Lease] = {}  # by lock; a free lock has none
    waiters: list[Waiter] = []  # in order of arrival

    def status(self) -> ServerStatus:
        """Return this server as both the leader and the only live server."""
        return ServerStatus(self.name, (self.name,))

    @on(Acquire)
    def acquire(self, host: Host, sender: str, request: Acquire) -> None:
        asking = Waiter(request.lock, sender, request.hold, host.operation)
        lease = self.leases.get(request.lock)
        if lease is not None and lease.holder == sender:
            # Holds are a set and not a count, so that a duplicated acquire needs no release.
            lease.holds.add(request.hold)
            lease.aged.discard(request.hold)
            _answer(host, asking, LockGrant(request.lock, lease.token, request.hold))
            return
        if asking not in self.waiters:
            self.waiters.append(asking)
        if lease is None:
            self._grant_next(host, request.lock)

    @on(Renew)
    def renew(self, host: Host, sender: str, request: Renew) -> None:
        lease = self._lease(sender, request.lock, request.token)
        if lease is None or request.hold not in lease.holds:
            host.reply(LockLost(request.lock, request.token))
            return
        lease.aged.discard(request.hold)
        host.reply(Renewed(request.lock, request.token))

    @on(Release)
    def release(self, host: Host, sender: str, request: Release) -> None:
        lease = self._lease(sender, request.lock, request.token)
        if lease is not None and self._let_go(lease, request.hold):
            self._end(host, request.lock)
        host.reply(Released(request.lock, request.token, request.hold))

    @on.timer("lease")
    def age(self, host: Host) -> None:
        """End a lease period, and expire the acquisitions not made or renewed during it.

        Each reentrant acquisition has its own lease. Otherwise a client that keeps acquiring would
        also renew a released one that a late duplicate of its request had restored.
        """
        for lease in self.leases.values():
            lease.holds -= lease.aged
            lease.aged = set(lease.holds)
        over = [lock for lock, lease in self.leases.items() if not lease.holds]
        for lock in over:
            self._end(host, lock)
        if self.leases:
            self._start_round(host)

    def _lease(self, client: str, lock: str, token: int) -> Lease | None:
        """Return the lease on `lock` if `client` still holds it under `token`, or else None."""
        lease = self.leases.get(lock)
        return lease if lease and (lease.holder, lease.token) == (client, token) else None

    def _let_go(self, lease: Lease, hold: int) -> bool:
        """Remove the acquisition `hold` from `lease`, and return whether none is left."""
        lease.holds.discard(hold)
        lease.aged.discard(hold)
        return not lease.holds

    def _end(self, host: Host, lock: str) -> None:
        """End the lease on `lock`, and grant the lock to the first waiter."""
        del self.leases[lock]
        self._grant_next(host, lock)
        if not self.leases:
            host.cancel_timer("lease")

    def _grant_next(self, host: Host, lock: str) -> None:
        queue = [waiter for waiter in self.waiters if waiter.lock == lock]
        if not queue:
            return
        # Grant all of this client's requests, or its second hold would wait for its first.
        granted = [waiter for waiter in queue if waiter.client == queue[0].client]
        self.waiters = [waiter for waiter in self.waiters if waiter not in granted]
        token = self._next_token(host)
        if not self.leases:
            self._start_round(host)
        lease = Lease(token, queue[0].client, {waiter.hold for waiter in granted})
        self.leases = with_key(self.leases, lock, lease)
        for waiter in granted:
            _answer(host, waiter, LockGrant(lock, token, waiter.hold))

    def _next_token(self, host: Host) -> int:
        """Return the next fencing token, after syncing it."""
        self.token += 1
        host.sync()
        return self.token

    def _start_round(self, host: Host) -> None:
        # Call this only if no round is running, or frequent grants would keep it from ending.
        host.set_timer("lease", self.lease_seconds)


def _answer(host: Host, waiter: Waiter, said: Any) -> None:
    if waiter.operation is None:
        host.send(waiter.client, said)
    else:
        host.respond(said, to=waiter.operation)
