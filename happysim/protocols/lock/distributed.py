"""The client's handle on a lock that a cluster replicates by consensus.

**Source**, **Assumes**, **Deviates**: see `table.py`.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable
from dataclasses import dataclass
from math import ceil
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.script import Request, TimedOut, call
from happysim.model.topology import Network
from happysim.protocols.cluster_client import result_or_raise
from happysim.protocols.lock.commands import AcquireLock, TryLock, WithdrawLock
from happysim.protocols.lock.messages import LockGrant
from happysim.protocols.lock.table import LockTable
from happysim.protocols.machine import Journal
from happysim.protocols.multi_paxos.server import MultiPaxosNode
from happysim.protocols.raft.server import RaftNode
from happysim.protocols.requests import ClientRequest

Server = RaftNode | MultiPaxosNode


@dataclass(frozen=True, init=False)
class DistributedLock:
    """A client's handle on a lock that a Raft or Multi-Paxos cluster replicates.

    Create it before `World.of`, because it gives the nodes a `LockTable` as their state machine and
    sets `patient=True`. Clients can then contact any server, even while there is no leader::

        grant = yield from lock.acquiring()
        grant.release()

    `acquire`, `try_acquire` and `withdraw` each return one request for the script to yield. It goes
    to the server `to`, by default the first. Without a `timeout`, the script waits forever if the
    request or its response is lost.

    Args:
        name: The name of the lock.
        nodes: The servers. Only their names are kept.
        network: A `Network` for the nodes to join, if they have not.
        lease_seconds: A lease lasts at least this long from the request, and at most twice as long
            from the grant or renewal. It does not expire while there is no leader.

    Raises:
        ProtocolError: If the nodes cannot replicate a lock, or `lease_seconds` is not positive.
    """

    name: str
    servers: tuple[str, ...]

    def __init__(
        self,
        name: str,
        nodes: Iterable[Server],
        network: Network | None = None,
        *,
        lease_seconds: float = 10.0,
    ) -> None:
        servers = list(nodes)
        for each in servers:
            check_server(name, each)
        if not servers:
            raise ProtocolError(f"DistributedLock {name!r}: give it nodes=[RaftNode('n1'), ...]")
        if network is not None and not isinstance(network, Network):
            raise ProtocolError(f"DistributedLock {name!r}: network={network!r} is not a Network")
        if not lease_seconds > 0:
            raise ProtocolError(
                f"DistributedLock {name!r}: lease_seconds={lease_seconds}; it must be positive"
            )
        object.__setattr__(self, "name", name)
        object.__setattr__(self, "servers", tuple(each.name for each in servers))
        table = LockTable(self.servers, lease_seconds)
        for each in servers:
            # `Journal()` is the default, so it means that the user gave no machine.
            if each.machine not in (Journal(), table):
                raise ProtocolError(
                    f"DistributedLock {name!r}: {each.name} already replicates {each.machine!r}; "
                    "for another lock on the same cluster, use lock.named('other')"
                )
            each.machine, each.patient = table, True
            if network is not None and not any(each is known for known in network.members):
                network.join(each)

    def named(self, name: str) -> DistributedLock:
        """Return a handle on the lock `name`, which the same servers keep in the same table."""
        other = object.__new__(DistributedLock)
        object.__setattr__(other, "name", name)
        object.__setattr__(other, "servers", self.servers)
        return other

    def acquire(self, timeout: float | None = None, *, to: str | None = None) -> Request:
        """Return a request that waits for the lock. The response is a grant.

        After `timeout` seconds the response is a falsy `TimedOut()`, and the client's next request
        removes it from the queue. The lock may have been granted anyway; `withdraw` releases it.
        """
        return self.ask(AcquireLock(self.name), timeout, to)

    def try_acquire(self, timeout: float | None = None, *, to: str | None = None) -> Request:
        """Return a request that does not queue. The response is a grant or a falsy `LockBusy`."""
        return self.ask(TryLock(self.name), timeout, to)

    def withdraw(
        self, timeout: float | None = None, *, to: str | None = None, back: int = 1
    ) -> Request:
        """Return a request that cancels the client's acquire from `back` calls ago, granted or not.

        Use it after an `acquire` has timed out. The response is `Withdrawn`.
        """
        return self.ask(WithdrawLock(self.name, back), timeout, to)

    def acquiring(
        self, timeout: float | None = None, *, attempt_seconds: float = 1.0
    ) -> Generator[Request, Any, LockGrant | None]:
        """Acquire the lock, retrying across servers without losing the place in the queue.

        Use it as `grant = yield from lock.acquiring()`.

        Args:
            timeout: Seconds after which to withdraw the request and return None. The default is to
                retry forever.
            attempt_seconds: How long to wait for each server.
        """
        attempts = None if timeout is None else max(1, ceil(timeout / attempt_seconds))
        again = 0
        while attempts is None or again < attempts:
            to = self.servers[again % len(self.servers)]
            command = AcquireLock(self.name, again)
            wait = attempt_seconds
            if timeout is not None:
                wait = max(0.0, min(wait, timeout - again * attempt_seconds))
            grant = result_or_raise((yield self.ask(command, wait, to)), command)
            if isinstance(grant, LockGrant):
                return grant
            again += 1
        # The hold has the number of the first attempt, which is one call further back each time.
        for back, to in enumerate(self.servers, again):
            if not isinstance((yield self.withdraw(attempt_seconds, to=to, back=back)), TimedOut):
                break
        return None

    def ask(self, command: Any, timeout: float | None, to: str | None) -> Request:
        """Return a request that sends `command` to the server `to`, or to the first if None."""
        if to is not None and to not in self.servers:
            known = ", ".join(self.servers)
            raise ProtocolError(
                f"DistributedLock {self.name!r}: {to!r} is not one of its servers: {known}"
            )
        return call(to or self.servers[0], ClientRequest(command), timeout)


def check_server(name: str, node: object) -> None:
    """Raise `ProtocolError` if `node` cannot replicate the lock `name`."""
    if not isinstance(node, RaftNode | MultiPaxosNode):
        raise ProtocolError(
            f"DistributedLock {name!r}: {node!r} is not a Raft or Multi-Paxos node; use for "
            "example RaftNode('n1')"
        )
