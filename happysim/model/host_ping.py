"""A liveness probe: every node answers a `HostPing`, as a host answers an ICMP echo request."""

from __future__ import annotations

from happysim.model.message import message


@message
class HostPing:
    """Asks whether a node is up, on behalf of `origin`, which numbers its probes by `sequence`."""

    sequence: int
    origin: str


@message
class HostPong:
    """The reply to the sender of a `HostPing`: the node was up when the ping arrived."""

    sequence: int
    origin: str
