"""Servers that cannot reach each other, where whoever names the servers reaches both.

A master that judges servers by its own pings misses a link that is cut between two of them, and all
wait. So a server that gets no answer from one that it depends on says so, and one of the two is
taken out. It stays out until the two have reached each other again: the master has them try.

**Source**: Alfatafta et al., *Toward a generic fault tolerance technique for partial network
partitioning*, OSDI 2020, which shows how common such cuts are.

**Assumes**: a clock, to tell silence from a pause. A search has none: nobody loses patience in it.

**Deviates**: messages are not routed around the cut, as that paper does.
"""

from __future__ import annotations

from happysim.errors import NoClock
from happysim.model.host import Host
from happysim.model.message import message

# How many times something is sent again before its sender complains.
RESENDS = 4


@message
class Unreachable:
    """To the master: the sender has sent `server` the same for a while, and gets no answer."""

    server: str


@message
class TryLink:
    """From the master: is `server` within reach again?"""

    server: str


@message
class Reached:
    """To the master: `server` has answered the sender."""

    server: str


def clock_of(host: Host) -> int | None:
    """The node's clock; None in a search, which has none."""
    try:
        return host.now
    except NoClock:
        return None


def to_blame(apart: list[tuple[str, str]], sender: str, server: str) -> str:
    """Which of the two to take out: the sender, where it does not reach another server either.

    `apart` has who complained of whom.
    """
    others = [each for by, each in apart if by == sender and each != server]
    return sender if others else server


def are_apart(apart: list[tuple[str, str]], one: str, other: str) -> bool:
    """Whether one of the two has complained of the other."""
    return (one, other) in apart or (other, one) in apart
