"""Detection of partial partitions: two servers reach their master, but not each other.

A master that relies on its own pings cannot see a cut link between two servers, so the system would
block. A server therefore reports a peer that does not respond, and the master removes one of the
two. It keeps asking them to test the link, and readmits the server once that succeeds.

**Source**: Alfatafta et al., *Toward a generic fault tolerance technique for partial network
partitioning*, OSDI 2020, which shows how common such cuts are.

**Assumes**: a clock, to measure how long a peer is silent. A search has none, so it never reports a
link.

**Deviates**: that paper routes messages around the cut, and this module does not.
"""

from __future__ import annotations

from happysim.errors import NoClock
from happysim.model.host import Host
from happysim.model.message import message

# The number of unanswered retransmissions after which a server reports the link.
RESENDS = 4


@message
class Unreachable:
    """Tells the master that `server` has not responded to the sender's retransmissions."""

    server: str


@message
class TryLink:
    """The master's request to test whether `server` is reachable again."""

    server: str


@message
class Reached:
    """Tells the master that `server` has responded to the sender."""

    server: str


def clock_of(host: Host) -> int | None:
    """Return the node's clock reading, or None in a search, which has no clock."""
    try:
        return host.now
    except NoClock:
        return None


def server_to_remove(apart: list[tuple[str, str]], sender: str, server: str) -> str:
    """Return which end of a cut link to remove, after `sender` reports `server` as unreachable.

    That is `server`, unless `sender` has also reported another one. `apart` has the earlier
    reports, as (reporter, unreachable server) pairs.
    """
    others = [each for by, each in apart if by == sender and each != server]
    return sender if others else server


def is_link_cut(apart: list[tuple[str, str]], one: str, other: str) -> bool:
    """Return whether either of two servers has reported the other as unreachable.

    `apart` has the reports, as (reporter, unreachable server) pairs.
    """
    return (one, other) in apart or (other, one) in apart
