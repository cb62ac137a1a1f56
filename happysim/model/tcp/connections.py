"""The rules of the `tcp()` network: the connections between two processes, and how they change.

1. Two processes have at most one *open* connection. A send opens it, and it waits for a peer that
   is down. Each direction is a FIFO queue.
2. An end sends on its *current* connection: the newest on which it has sent or received, until it
   learns of its end. Without one, it takes the open connection, or opens one. A reply goes on the
   connection of its request. What is sent on a connection that has ended is lost.
3. A reset, or a crash of either end, ends a connection. A notice then travels to each end that is
   left, and may overtake the data. An end that gets it reads no more, so a prefix has arrived.
4. After a crash the connection may go half-open instead, unless the other end has sent since. The
   rest is lost, and the notice comes only after that end's next send.
5. An end that closes a connection reads no more from it. Its notice follows its data.

This module has no queues. An engine keeps those, and removes a message as soon as `can_arrive` is
false for it. Only a step of its receiver can make it so.
"""

from __future__ import annotations

import enum
from collections.abc import Container, Iterator
from itertools import count
from typing import NamedTuple

from happysim.content.freeze import Frozen
from happysim.model.tcp.notices import CLOSE_NOTICE, HALF_OPEN_NOTICE, RESET_NOTICE, is_notice

FIRST = 1


class Status(enum.StrEnum):
    """Whether a connection has ended, and how."""

    OPEN = "open"
    CLOSED = "closed"
    RESET = "reset"
    CRASHED = "crashed"
    HALF_OPEN = "half-open"


class End(enum.StrEnum):
    """What one process does with a connection."""

    UNUSED = "unused"
    CURRENT = "current"
    # The process has used a newer connection, and has or has not used this one.
    OLD = "old"
    OLD_UNUSED = "old and unused"
    # It has learned of the end, closed the connection, or crashed.
    GONE = "gone"


_AFTER_USE = {End.UNUSED: End.CURRENT, End.OLD_UNUSED: End.OLD}
_AFTER_USE_OF_NEWER = {End.UNUSED: End.OLD_UNUSED, End.CURRENT: End.OLD}
_USED = (End.CURRENT, End.OLD)
# A fault can still lose the data of a connection that is in one of these.
_INTACT = (Status.OPEN, Status.CLOSED)


class Connection(NamedTuple):
    """A connection, as seen from the end `here`."""

    number: int
    status: Status
    here: End
    there: End


class Pair(NamedTuple):
    """The connections of two processes, oldest first, as seen from one of them.

    `opened` counts all that they have had, but only if a handler can read the numbers. Otherwise
    it is 0 and numbers are reused, so that a model which reconnects forever can stay finite.
    """

    connections: tuple[Connection, ...] = ()
    opened: int = 0

    def mirrored(self) -> Pair:
        """Return this pair as seen from the other process."""
        connections = [
            Connection(number, status, there, here)
            for number, status, here, there in self.connections
        ]
        return Pair(tuple(connections), self.opened)

    def numbered(self, number: int) -> Connection | None:
        """Return the connection `number`, or None if this end has no such connection any more."""
        for connection in self.connections:
            if connection.number == number and connection.here is not End.GONE:
                return connection
        return None

    @property
    def current(self) -> int | None:
        """The number of the connection on which this end sends, if it has one."""
        for connection in self.connections:
            if connection.here is End.CURRENT:
                return connection.number
        return None

    @property
    def resettable(self) -> list[int]:
        """The numbers of the connections that a reset can hit."""
        return [number for number, status, _, _ in self.connections if status in _INTACT]

    def has_used(self, number: int) -> bool:
        """Return whether this end has sent or received on the connection `number`."""
        connection = self.numbered(number)
        return connection is not None and connection.here in _USED

    def can_arrive(self, message: Frozen, number: int) -> bool:
        """Return whether `message`, in flight to this end on connection `number`, is not lost."""
        connection = self.numbered(number)
        if connection is None or connection.status is Status.HALF_OPEN:
            return False
        return message != HALF_OPEN_NOTICE or connection.status is Status.CRASHED


NO_CONNECTIONS = Pair()
# The connections of one process: each peer's name with its `Pair`, sorted, or None if it has none.
Pairs = tuple[tuple[str, Pair], ...] | None


def pair_with(pairs: Pairs, peer: str) -> Pair:
    """Return the connections to `peer` among `pairs`."""
    for name, pair in pairs or ():
        if name == peer:
            return pair
    return NO_CONNECTIONS


def with_pair(pairs: Pairs, peer: str, pair: Pair) -> Pairs:
    """Return `pairs` with `pair` as the connections to `peer`."""
    entries = [entry for entry in pairs or () if entry[0] != peer]
    if pair != NO_CONNECTIONS:
        entries.append((peer, pair))
    return tuple(sorted(entries)) or None


class Notice(NamedTuple):
    """A `message` of the network, which an engine must put in flight on `connection`."""

    source: str
    target: str
    message: Frozen
    connection: int


class Endpoint:
    """The connections of the process `name` during one of its steps.

    `numbered` has the peers whose connections need rising numbers. After the step, the engine gives
    each peer its side of the `changes`, and puts the `notices` in flight behind the step's data.
    """

    def __init__(self, name: str, pairs: Pairs, numbered: Container[str]) -> None:
        self.name = name
        self.pairs = pairs
        # The peers to which this step has sent on a connection that had ended.
        self.unreached: set[str] = set()
        self._before = pairs
        self._numbered = numbered
        self._peers: set[str] = set()
        self._notices: list[Notice] = []

    def pair(self, peer: str) -> Pair:
        """Return the present connections to `peer`."""
        return pair_with(self.pairs, peer)

    def changes(self) -> Iterator[tuple[str, Pair]]:
        """Yield each peer whose connections have changed, with the `Pair` as that peer sees it."""
        for peer in sorted(self._peers):
            pair = self.pair(peer)
            if pair != pair_with(self._before, peer):
                yield peer, pair.mirrored()

    def notices(self) -> Iterator[Notice]:
        """Yield the notices of this step that still have an end to go to."""
        for notice in self._notices:
            if notice.target == self.name:
                pair = self.pair(notice.source)
            else:
                pair = self.pair(notice.target).mirrored()
            if pair.can_arrive(notice.message, notice.connection):
                yield notice

    def receive(self, peer: str, message: Frozen, number: int) -> None:
        """Take `message`, which is data or a notice, from the connection `number` to `peer`."""
        connection = self.pair(peer).numbered(number)
        if connection is None:
            return
        if connection.status is Status.OPEN and is_notice(message):
            return  # A guided run tries old messages, and this number has been reused since.
        if message == HALF_OPEN_NOTICE and connection.here in _USED:
            self._store(peer, connection._replace(status=Status.HALF_OPEN))
        elif is_notice(message):
            self._store(peer, connection._replace(here=End.GONE))
        elif connection.here not in _USED:
            self._use(peer, connection)

    def send(self, peer: str, number: int | None = None) -> int | None:
        """Send to `peer`, on the connection `number` if it is a reply.

        Return the number of the connection that carries the message, or None if it is lost.
        """
        if number is None:
            number = self.pair(peer).current or self._connect(peer)
        connection = self.pair(peer).numbered(number)
        if connection is not None and connection.status is Status.OPEN:
            return number
        self.unreached.add(peer)
        if connection is None:
            return None
        if connection.status is Status.HALF_OPEN:
            self._notices.append(Notice(peer, self.name, RESET_NOTICE, number))
        if connection.status in (Status.CRASHED, Status.HALF_OPEN):
            self._store(peer, connection._replace(status=Status.RESET))
        return None

    def close(self, peer: str, number: int) -> None:
        """Close the connection `number` to `peer`, if this end has used it and still has it."""
        connection = self.pair(peer).numbered(number)
        if connection is None or connection.here not in _USED:
            return
        if connection.status is Status.OPEN:
            connection = connection._replace(status=Status.CLOSED)
            self._notices.append(Notice(self.name, peer, CLOSE_NOTICE, number))
        self._store(peer, connection._replace(here=End.GONE))

    def reset(self, peer: str, number: int) -> None:
        """Reset the connection `number` to `peer`, which must be `resettable`."""
        (connection,) = [found for found in self.pair(peer).connections if found.number == number]
        self._store(peer, connection._replace(status=Status.RESET))
        self._notices.append(Notice(peer, self.name, RESET_NOTICE, number))
        self._notices.append(Notice(self.name, peer, RESET_NOTICE, number))

    def crash(self) -> None:
        """End all connections, because this process has crashed."""
        for peer, pair in self.pairs or ():
            for number, status, _, there in pair.connections:
                if status not in _INTACT:
                    self._store(peer, Connection(number, status, End.GONE, there))
                    continue
                self._store(peer, Connection(number, Status.CRASHED, End.GONE, there))
                self._notices.append(Notice(self.name, peer, RESET_NOTICE, number))
                self._notices.append(Notice(self.name, peer, HALF_OPEN_NOTICE, number))

    def _connect(self, peer: str) -> int:
        """Make the open connection to `peer` current, or else a new one. Return its number."""
        connections, opened = self.pair(peer)
        if connections and connections[-1].status is Status.OPEN:
            self._use(peer, connections[-1])
            return connections[-1].number
        if peer in self._numbered:
            opened += 1
            number = opened
        else:
            # The queues of a connection that this step has removed are not empty yet.
            recent = (*pair_with(self._before, peer).connections, *connections)
            taken = {connection.number for connection in recent}
            number = next(free for free in count(FIRST) if free not in taken)
        new = Connection(number, Status.OPEN, End.UNUSED, End.UNUSED)
        self.pairs = with_pair(self.pairs, peer, Pair((*connections, new), opened))
        self._use(peer, new)
        return number

    def _use(self, peer: str, used: Connection) -> None:
        """Record the first use of a connection, after which no older one can become current."""
        connections = self.pair(peer).connections
        for older in connections[: connections.index(used)]:
            self._store(peer, older._replace(here=_AFTER_USE_OF_NEWER.get(older.here, older.here)))
        self._store(peer, used._replace(here=_AFTER_USE[used.here]))

    def _store(self, peer: str, changed: Connection) -> None:
        """Replace the connection with the number of `changed`. Remove it if both ends are gone."""
        pair = self.pair(peer)
        connections = []
        for connection in pair.connections:
            if connection.number != changed.number:
                connections.append(connection)
            elif changed.here is not End.GONE or changed.there is not End.GONE:
                connections.append(changed)
        self.pairs = with_pair(self.pairs, peer, Pair(tuple(connections), pair.opened))
        self._peers.add(peer)
