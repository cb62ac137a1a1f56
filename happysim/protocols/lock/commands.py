"""The commands in the log of a replicated lock.

**Source**, **Assumes**, **Deviates**: see `table.py`.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class AcquireLock:
    """A command to acquire `lock`. The response is a `Grant`, once the lock is free.

    The lock is reentrant. Each acquisition, or *hold*, is identified by the number of the client's
    call. A node sends `ClientRequest(AcquireLock("mutex"), serial=1)` to any server, retries with
    the same serial, and receives `Answered`.

    Attributes:
        lock: The name of the lock.
        again: If positive, this retries the client's call from that many calls ago, and keeps its
            hold number and its place in the queue.
    """

    lock: str
    again: int = 0


@dataclass(frozen=True)
class TryLock:
    """A command to acquire `lock` without queueing. The response is a `Grant` or `LockBusy`."""

    lock: str


@dataclass(frozen=True)
class ReleaseLock:
    """A command to release one acquisition (`hold`) of a reentrant lock.

    The response is `Released`, or `LockLost` if the lock is no longer held under `token`.
    """

    lock: str
    token: int
    hold: int


@dataclass(frozen=True)
class RenewLock:
    """A command to renew the lease of one acquisition (`hold`) of a reentrant lock.

    The response is `Renewed`, or `LockLost` if that acquisition has ended.
    """

    lock: str
    token: int
    hold: int


@dataclass(frozen=True)
class WithdrawLock:
    """A command to cancel the client's acquire request from `back` calls ago, even if granted."""

    lock: str
    back: int = 1


@dataclass(frozen=True)
class Expire:
    """A command that ends a lease period, and expires the leases not renewed during it.

    `rounds` is the number of periods completed when it was proposed. The command is ignored if
    another period has ended since.
    """

    rounds: int = 0
