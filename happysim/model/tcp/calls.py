"""What a handler does to its connections, apart from its sends, and the order of the two."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from happysim.content.freeze import Frozen
from happysim.model.tcp.connections import FIRST, Endpoint, Pairs


class ConnectionCall(NamedTuple):
    """A close of the connection `number` to `peer`, or else a reply on it that is lost.

    The handler had made `sends` sends and `syncs` syncs before it.
    """

    is_close: bool
    peer: str
    number: int
    sends: int
    syncs: int


class HandlerStart(NamedTuple):
    """A node's connections before a step, and the `message` that it takes from a `connection`.

    That connection leads to the process `source`.
    """

    pairs: Pairs
    message: Frozen = None
    connection: int | None = None
    source: str = ""


def transmit(
    endpoint: Endpoint, receivers: Sequence[str], calls: Sequence[ConnectionCall]
) -> list[int | None]:
    """Apply a handler's sends to `receivers` and its other `calls` to `endpoint`, in order.

    Return the connection of each send, or None if it is lost. A node needs none to reach itself.
    """
    numbers: list[int | None] = []
    for position, receiver in enumerate(receivers):
        _apply(endpoint, calls, position)
        numbers.append(FIRST if receiver == endpoint.name else endpoint.send(receiver))
    _apply(endpoint, calls, len(receivers))
    return numbers


def _apply(endpoint: Endpoint, calls: Sequence[ConnectionCall], sends: int) -> None:
    for call in calls:
        if call.sends != sends:
            continue
        if call.is_close:
            endpoint.close(call.peer, call.number)
        else:
            endpoint.send(call.peer, call.number)


def calls_before_crash(
    calls: Sequence[ConnectionCall], sync: int, receivers: Sequence[str], surviving: Sequence[int]
) -> Iterator[ConnectionCall]:
    """Yield the `calls` that precede a crash at the handler's `sync`, or at its return if 0.

    `surviving` has the indexes in `receivers` of the sends that have left. A call is lost with any
    earlier send to its peer.
    """
    for call in calls:
        if sync and call.syncs >= sync:
            return
        unsent = [receivers[index] for index in range(call.sends) if index not in surviving]
        if call.peer not in unsent:
            yield call._replace(sends=call.sends - len(unsent))
