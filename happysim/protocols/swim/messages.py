"""The messages of SWIM, on which updates are piggybacked.

**Source**, **Assumes**, **Deviates**: see `member.py`.
"""

from __future__ import annotations

from happysim.model.message import message
from happysim.protocols.swim.claims import Update


@message
class Ping:
    """Asks whether the receiver is alive, for the probe numbered `sequence` of `origin`."""

    sequence: int
    origin: str
    updates: tuple[Update, ...] = ()


@message
class Ack:
    """Confirms that `member` is alive. After an indirect ping, a delegate relays it to `origin`."""

    sequence: int
    origin: str
    member: str
    updates: tuple[Update, ...] = ()


@message
class PingRequest:
    """Asks a delegate to ping `target` on the sender's behalf."""

    sequence: int
    target: str
    updates: tuple[Update, ...] = ()


@message
class Join:
    """Asks a known member to admit the sender. The response is `News` of all members."""

    incarnation: int


@message
class News:
    """Membership updates in a message of their own, such as the response to `Join`."""

    updates: tuple[Update, ...]


@message
class Leave:
    """A client's request that the receiver leave the group. A restart brings it back."""
