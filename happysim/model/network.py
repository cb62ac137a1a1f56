"""The five delivery models. Each defines a node's inbox: the messages in flight to it.

An inbox is a canonical tuple, so equal contents give equal inboxes. A message is the number of its
envelope. `rank` orders messages by value, so that no order depends on which one was seen first.

- unordered: a multiset. Any message may be next; delivery takes one copy.
- ordered: a queue for each sender (FIFO per link). The head of each may be next.
- tcp: ordered, with a queue for each connection (`TcpTables`).
- duplicating: a set. A message once sent may arrive any number of times; only a drop takes it out.
- causal: a multiset too, but a message waits for those in its causal past (`CausalTables`).

A search for an invariant models loss and delay by not delivering a message. One for quiescence or
liveness needs a step for a loss: a paid drop, or on `unordered()` a free one in an *outage*, while
the receiver is down or the link is blocked.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping
from typing import Any, NamedTuple, Protocol, TypeGuard

from happysim.content.wrong_calls import explained_with
from happysim.errors import ScenarioError

Inbox = tuple[Any, ...]
Rank = Mapping[int, Any]


class CausalClock(NamedTuple):
    """The vector clock of a process on a causal network: counts of sent and received messages."""

    sent: tuple[int, ...]
    received: tuple[int, ...]


class Stamp(NamedTuple):
    """The vector timestamp of a message on a causal network.

    `number` is its position on its link, from 1. `sent` is the sender's `CausalClock.sent` after
    the step that sent it.
    """

    number: int
    sent: tuple[int, ...]


class Delivery(Protocol):
    """The interface of a delivery model.

    `name` is that of its function, and `kind` says how its inboxes work. They differ for `tcp()`,
    which is "ordered" and `has_connections`. If it `outlives_sender`, a crash may leave any of the
    node's outgoing queues as it is. If it `loses`, an outage may lose messages.
    """

    name: str
    kind: str
    has_connections: bool
    consumes_no_ops: bool
    outlives_sender: bool
    loses: bool

    def put(self, inbox: Inbox, envelope: int, source: int, rank: Rank) -> Inbox:
        """Return `inbox` with the message numbered `envelope`, from the process `source`, added.

        `rank` maps each message's number to its sort key.
        """

    def heads(self, inbox: Inbox) -> tuple[int, ...]:
        """Return the numbers of the distinct messages that may arrive next, in canonical order."""

    def take(self, inbox: Inbox, envelope: int, source: int) -> Inbox:
        """Return `inbox` after delivering the message numbered `envelope`, sent by `source`."""

    def drop(self, inbox: Inbox, envelope: int, source: int) -> Inbox:
        """Return `inbox` after the loss of the message numbered `envelope`, sent by `source`.

        One copy is lost or, on a duplicating network, all of them.
        """

    def copy(self, inbox: Inbox, envelope: int, source: int, rank: Rank) -> Inbox:
        """Return `inbox` with a duplicate of the message numbered `envelope`, which may come next.

        `source` is its sender, and `rank` maps each message's number to its sort key.
        """

    def waiting(self, inbox: Inbox) -> tuple[tuple[int, int], ...]:
        """Return (message, number of copies) for all of `inbox`, in delivery or canonical order."""

    def cut(self, inbox: Inbox, source: int | None) -> Inbox:
        """Return `inbox` after a crash of the sender `source`, or of its receiver if that is None.

        Only an ordered network loses messages in a crash.
        """


class _Unordered:
    name = kind = "unordered"
    has_connections = False
    outlives_sender = False
    # An ignored message blocks no other one here, so most searches may leave it in flight.
    consumes_no_ops = False

    def __init__(self, loses: bool = False) -> None:
        self.loses = loses

    def put(self, inbox: Inbox, envelope: int, source: int, rank: Rank) -> Inbox:
        at = bisect_left(inbox, rank[envelope], key=lambda entry: rank[entry[0]])
        if at < len(inbox) and inbox[at][0] == envelope:
            return (*inbox[:at], (envelope, inbox[at][1] + 1), *inbox[at + 1 :])
        return (*inbox[:at], (envelope, 1), *inbox[at:])

    def heads(self, inbox: Inbox) -> tuple[int, ...]:
        return tuple([envelope for envelope, _ in inbox])

    def take(self, inbox: Inbox, envelope: int, source: int) -> Inbox:
        for at, (other, copies) in enumerate(inbox):
            if other == envelope:
                rest = ((envelope, copies - 1),) if copies > 1 else ()
                return (*inbox[:at], *rest, *inbox[at + 1 :])
        return inbox

    drop = take
    copy = put

    def waiting(self, inbox: Inbox) -> tuple[tuple[int, int], ...]:
        return inbox

    def cut(self, inbox: Inbox, source: int | None) -> Inbox:
        return inbox


class _Duplicating:
    name = kind = "duplicating"
    has_connections = False
    outlives_sender = False
    loses = False
    consumes_no_ops = False

    def put(self, inbox: Inbox, envelope: int, source: int, rank: Rank) -> Inbox:
        if envelope in inbox:
            return inbox
        at = bisect_left(inbox, rank[envelope], key=rank.__getitem__)
        return (*inbox[:at], envelope, *inbox[at:])

    def heads(self, inbox: Inbox) -> tuple[int, ...]:
        return inbox

    def take(self, inbox: Inbox, envelope: int, source: int) -> Inbox:
        return inbox

    def drop(self, inbox: Inbox, envelope: int, source: int) -> Inbox:
        return tuple(other for other in inbox if other != envelope)

    copy = put

    def waiting(self, inbox: Inbox) -> tuple[tuple[int, int], ...]:
        return tuple((envelope, 1) for envelope in inbox)

    def cut(self, inbox: Inbox, source: int | None) -> Inbox:
        return inbox


class _Ordered:
    name = kind = "ordered"
    has_connections = False
    consumes_no_ops = True
    loses = False

    def __init__(self, outlives_sender: bool = False) -> None:
        self.outlives_sender = outlives_sender

    def put(self, inbox: Inbox, envelope: int, source: int, rank: Rank) -> Inbox:
        queues = dict(inbox)
        queues[source] = (*queues.get(source, ()), envelope)
        return tuple(sorted(queues.items()))

    def heads(self, inbox: Inbox) -> tuple[int, ...]:
        return tuple(queue[0] for _, queue in inbox)

    def take(self, inbox: Inbox, envelope: int, source: int) -> Inbox:
        queues = dict(inbox)
        queues[source] = queues[source][1:]
        return tuple(entry for entry in sorted(queues.items()) if entry[1])

    drop = take

    def copy(self, inbox: Inbox, envelope: int, source: int, rank: Rank) -> Inbox:
        return tuple((who, (envelope, *q) if who == source else q) for who, q in inbox)

    def waiting(self, inbox: Inbox) -> tuple[tuple[int, int], ...]:
        return tuple((envelope, 1) for _, queue in inbox for envelope in queue)

    def cut(self, inbox: Inbox, source: int | None) -> Inbox:
        # A crash breaks the node's connections, and loses the messages in both directions. The
        # search also explores the runs in which they arrive before the crash.
        return () if source is None else tuple(entry for entry in inbox if entry[0] != source)


class _Tcp(_Ordered):
    """An ordered network in which a message's rank begins with the key of its queue."""

    name = "tcp"
    has_connections = True

    def put(self, inbox: Inbox, envelope: int, source: int, rank: Rank) -> Inbox:
        return _Ordered.put(self, inbox, envelope, rank[envelope][0], rank)

    def take(self, inbox: Inbox, envelope: int, source: int) -> Inbox:
        for at, (key, queue) in enumerate(inbox):
            if queue[0] == envelope:
                rest = ((key, queue[1:]),) if len(queue) > 1 else ()
                return (*inbox[:at], *rest, *inbox[at + 1 :])
        return inbox

    drop = take


class _Causal(_Unordered):
    name = kind = "causal"
    consumes_no_ops = True


_UNORDERED: Delivery = _Unordered(loses=True)
_DURABLE_QUEUE: Delivery = _Unordered(loses=False)
_ORDERED: Delivery = _Ordered(outlives_sender=True)
_ORDERED_UNTIL_CRASH: Delivery = _Ordered(outlives_sender=False)
_DUPLICATING: Delivery = _Duplicating()
_TCP: Delivery = _Tcp()
_CAUSAL: Delivery = _Causal()


def is_delivery(value: object) -> TypeGuard[Delivery]:
    """Return whether `value` is one of the delivery models."""
    return value in (
        _UNORDERED,
        _DURABLE_QUEUE,
        _ORDERED,
        _ORDERED_UNTIL_CRASH,
        _TCP,
        _DUPLICATING,
        _CAUSAL,
    )


def _check_flag(function: str, keyword: str, value: object) -> None:
    if not isinstance(value, bool):
        raise ScenarioError(f"{function}({keyword}={value!r}): write True or False")


def reject_causal(delivery: Delivery, what: str, instead: str) -> None:
    """Raise `ScenarioError` for a causal network, which `what` does not support."""
    if delivery.kind == "causal":
        raise ScenarioError(f"{what} does not support a causal() network; {instead}")


def reject_durable_queue(delivery: Delivery, what: str, instead: str) -> None:
    """Raise `ScenarioError` for `unordered(loses=False)`, because `what` loses messages."""
    if delivery.name == "unordered" and not delivery.loses:
        raise ScenarioError(
            f"{what} loses messages in an outage, so it does not support unordered(loses=False); "
            f"{instead}"
        )


def reject_tcp(delivery: Delivery, what: str, instead: str) -> None:
    """Raise `ScenarioError` for a `tcp()` network, which `what` does not support."""
    if delivery.has_connections:
        raise ScenarioError(f"{what} does not support a tcp() network; {instead}")


@explained_with(is_setup=True)
def unordered(*, loses: bool = True) -> Delivery:
    """Return the default delivery model, in which any message in flight can arrive next.

    Each message arrives at most once, unless `Faults` has `duplicates`. It may be lost while its
    receiver is down, or while a partition or a cut blocks its link, which uses no budget. With
    `loses=False` it waits instead, as in a durable queue. Simulations and timings reject that.

    Pass the result as `network=` to `World.of`, or as `delivery=` to `Network`.
    """
    _check_flag("unordered", "loses", loses)
    return _UNORDERED if loses else _DURABLE_QUEUE


@explained_with(is_setup=True)
def ordered(*, outlives_sender: bool = True) -> Delivery:
    """Return a FIFO delivery model: messages from one sender to one receiver arrive in order.

    A crash discards the messages to the node. On each of its outgoing links, it discards those in
    flight or leaves them all, to arrive before any of the restarted node. With
    `outlives_sender=False`, it always discards them. For connections that overlap, see `tcp`.

    Pass the result as `network=` to `World.of`, or as `delivery=` to `Network`.
    """
    _check_flag("ordered", "outlives_sender", outlives_sender)
    return _ORDERED if outlives_sender else _ORDERED_UNTIL_CRASH


@explained_with(is_setup=True)
def tcp() -> Delivery:
    """Return a delivery model of TCP connections, each in order and without holes or copies.

    A send opens a connection, which waits for a peer that is down. A reset (`Faults(resets=1)`) or
    a crash of either end ends it. Any prefix of what was sent on it may still arrive, even after
    messages of the next connection. A restarted node gets nothing from its earlier connections.

    Each end learns of the loss in a step of its own, which a node may handle with
    `@on(Disconnected)`. Until then its sends are lost. After its peer's crash, an end that never
    sends may never learn. See also `Host.connection`, `Host.connection_to` and `Host.disconnect`.

    Drops, duplicates, forged messages, programs and SMT are rejected with an error.

    Pass the result as `network=` to `World.of`, or as `delivery=` to `Network`.
    """
    return _TCP


@explained_with(is_setup=True)
def duplicating() -> Delivery:
    """Return an at-least-once delivery model: a sent message can arrive any number of times.

    The messages in flight are a set, and only a drop removes one. Pass the result as `network=` to
    `World.of`, or as `delivery=` to `Network`.
    """
    return _DUPLICATING


@explained_with(is_setup=True)
def causal() -> Delivery:
    """Return a causal delivery model: no message overtakes one that happened before it.

    A message is delivered only after all messages to the same receiver whose sending happened
    before its own (Lamport, 1978). Each step is one event, so `Host.broadcast` is a causal
    broadcast. Each message arrives once. Messages to a node that is down wait for its restart.

    The network counts messages, so a search ends only if the nodes send finitely many. Drops,
    duplicates, forged messages, symmetry reduction, programs, external nodes, liveness properties,
    simulation and SMT are rejected with an error.

    Pass the result as `network=` to `World.of`, or as `delivery=` to `Network`.
    """
    return _CAUSAL
