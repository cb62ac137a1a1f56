"""The messages of `LockServer` and `FencedStore`.

**Source**, **Assumes**, **Deviates**: see `server.py`.
"""

from __future__ import annotations

from typing import Any

from happysim.model.message import message

# -- clients and the lock server ------------------------------------------------------------------


@message
class Acquire:
    """Asks a `LockServer` for `lock`. The response is a `LockGrant`, once the lock is free.

    The lock is reentrant. The client gives each `hold` a new number, and reuses it for retries so
    that they count once.
    """

    lock: str
    hold: int


@message
class LockGrant:
    """The receiver holds the lock. It should release any hold that it no longer wants.

    Attributes:
        lock: The name of the lock.
        token: The fencing token. It is the same for all holds of one grant, and higher than that of
            every earlier grant.
        hold: The number of this hold.
    """

    lock: str
    token: int
    hold: int


@message
class Release:
    """Releases one acquisition (`hold`) of a reentrant lock. Releasing the last frees the lock.

    The response is always `Released`.
    """

    lock: str
    token: int
    hold: int


@message
class Released:
    """Confirms a release: the receiver no longer has the acquisition `hold`, if it ever did."""

    lock: str
    token: int
    hold: int


@message
class Renew:
    """Renews the lease of one acquisition (`hold`) of a reentrant lock.

    The response is `Renewed`, or `LockLost` if that acquisition has ended.
    """

    lock: str
    token: int
    hold: int


@message
class Renewed:
    """The lease has been renewed."""

    lock: str
    token: int


@message
class LockLost:
    """The grant with this token has ended. This response is falsy."""

    lock: str
    token: int

    def __bool__(self) -> bool:
        return False


# -- writers and the store ------------------------------------------------------------------------


@message
class FencedWrite:
    """Sets a `FencedStore` to the immutable `value`, under the writer's fencing `token`."""

    token: int
    value: Any


@message
class WriteAccepted:
    """The store has accepted the write with this `token`."""

    token: int


@message
class WriteRefused:
    """The store rejected the write with `token`, because it has seen the higher token `newest`."""

    token: int
    newest: int
