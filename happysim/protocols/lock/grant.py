"""The responses of a replicated lock, and a client script's handle on a grant.

**Source**, **Assumes**, **Deviates**: see `table.py`.
"""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import dataclass, field
from itertools import cycle
from typing import Any

from happysim.model.message import message
from happysim.model.script import Request, call
from happysim.protocols.lock.commands import ReleaseLock, RenewLock
from happysim.protocols.lock.messages import LockGrant, LockLost, Renewed
from happysim.protocols.requests import ClientRequest


@message
class LockBusy:
    """Another client holds the lock. This response is falsy."""

    lock: str

    def __bool__(self) -> bool:
        return False


@message
class Withdrawn:
    """The response to `WithdrawLock`: the cancelled request is neither queued nor granted."""

    lock: str


@message
class Grant(LockGrant):
    """A `LockGrant` that can be released and renewed at any of the `servers`.

    A client script gets it as a `HeldLock`.
    """

    servers: tuple[str, ...]

    def __bind__(self, outbox: list[Any]) -> HeldLock:
        return HeldLock(self.lock, self.token, self.hold, self.servers, outbox)


@dataclass(frozen=True)
class HeldLock(LockGrant):
    """A grant as a client script receives it, with methods to release and renew it.

    Its requests go to the server `to`, by default the first. `grant.release()` sends the request
    and continues; `yield grant.release()` waits for the response.
    """

    servers: tuple[str, ...]
    outbox: list[Any] = field(repr=False, compare=False)

    def release(self, *, timeout: float | None = None, to: str | None = None) -> Request:
        """Release this acquisition of the lock, at the server `to` (by default the first).

        The response is `Released`, or `LockLost` if the lock is no longer held under this token.
        """
        return self.ask(ReleaseLock(self.lock, self.token, self.hold), timeout, to)

    def renew(self, *, timeout: float | None = None, to: str | None = None) -> Request:
        """Renew the lease, in one attempt. The response is `Renewed` or a falsy `LockLost`."""
        return self.ask(RenewLock(self.lock, self.token, self.hold), timeout, to)

    def renewing(
        self, *, attempt_seconds: float = 1.0
    ) -> Generator[Request, Any, Renewed | LockLost]:
        """Renew the lease, trying each server for `attempt_seconds`. Use it with `yield from`."""
        for to in cycle(self.servers):
            answer = yield self.renew(timeout=attempt_seconds, to=to)
            if isinstance(answer, Renewed | LockLost):
                return answer
        raise AssertionError("a lock has a server")

    def ask(self, command: Any, timeout: float | None, to: str | None) -> Request:
        """Return a request for `command` that is sent even if the script does not yield it."""
        request = call(to or self.servers[0], ClientRequest(command), timeout)
        self.outbox.append(request)
        return request
