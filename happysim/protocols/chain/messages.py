"""The messages of chain replication. Sequence numbers count from 1.

**Source**, **Assumes**, **Deviates**: see `server.py`.
"""

from __future__ import annotations

import enum
from dataclasses import dataclass
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.commands import CommandRequest
from happysim.model.message import message
from happysim.model.script import Operation
from happysim.protocols.requests import Refusal
from happysim.protocols.sessions import Session as Session  # noqa: PLC0414 - it is had from here


class Reads(enum.StrEnum):
    """Which servers serve reads: only the tail, or any server (CRAQ)."""

    TAIL = "tail"
    ANY = "any"


@dataclass(frozen=True)
class Chain:
    """The servers of one epoch, head first. Each epoch has at most one chain.

    `joining` has a (server, epoch added) pair for each server that may still lack the full state.
    """

    epoch: int
    servers: tuple[str, ...]
    joining: tuple[tuple[str, int], ...] = ()

    @property
    def head(self) -> str:
        """The server that accepts updates."""
        return self.servers[0]

    @property
    def tail(self) -> str:
        """The server that acknowledges updates."""
        return self.servers[-1]

    def before(self, server: str) -> str | None:
        """Return the predecessor of `server`, or None if it is the head or not in the chain."""
        at = self.servers.index(server) if server in self.servers else 0
        return self.servers[at - 1] if at else None

    def after(self, server: str) -> str | None:
        """Return the successor of `server`, or None if it is the tail or not in the chain."""
        at = self.servers.index(server) + 1 if server in self.servers else len(self.servers)
        return self.servers[at] if at < len(self.servers) else None

    def since(self, server: str) -> int:
        """Return the epoch in which `server` was added, or 0 once it has the full state."""
        return dict(self.joining).get(server, 0)


def first_chain(*servers: str) -> Chain:
    """Return the chain of epoch 1, with `servers` from head to tail.

    Raises:
        ProtocolError: If `servers` is empty or has a duplicate.
    """
    if not servers or len(set(servers)) < len(servers):
        raise ProtocolError(f"first_chain{servers!r}: give one or more distinct server names")
    return Chain(1, servers)


# -- clients -------------------------------------------------------------------------------------


@message
class Update(CommandRequest):
    """A client script's request for `command`. It goes to the head, and the tail responds.

    A client that retries, or that is a node, needs `ClientRequest`, which numbers its commands.
    """

    command: Any


@message
class Query(CommandRequest):
    """A client script's read-only `command`, for the tail or with CRAQ for any server."""

    command: Any


@message
class Redirect(Refusal):
    """The receiver does not serve this request. Try `server` instead.

    An update that a server accepted before its removal may still take effect. If the network
    duplicates messages, this describes only one copy of the request.
    """

    server: str

    @property
    def better(self) -> str | None:
        """The server to try next."""
        return self.server


# -- along the chain -----------------------------------------------------------------------------


@message
class Entry:
    """An update, with the sequence number assigned by the head and the client's operation."""

    number: int
    command: Any
    operation: Operation


@message
class Forward:
    """Sends the successor in the chain the updates (`entries`) after update number `previous`.

    With no entries, it only asks for an `Ack`.
    """

    epoch: int
    previous: int
    entries: tuple[Entry, ...]


@message
class Ack:
    """The sender has all updates up to `last`, and the tail has all up to `stable`."""

    epoch: int
    last: int
    stable: int


@message
class Snapshot:
    """Sends a joining successor the state after update number `last`."""

    epoch: int
    last: int
    stable: int
    state: Any
    sessions: tuple[tuple[str, Session], ...]


# -- apportioned queries (CRAQ) ------------------------------------------------------------------


@message
class AskVersion:
    """Asks the tail for the committed version, for a query whose key is dirty at the sender."""

    command: Any
    operation: Operation


@message
class Version:
    """The tail's response to `AskVersion`. All updates up to `number` are committed."""

    number: int
    command: Any
    operation: Operation


# -- the master ----------------------------------------------------------------------------------


@message
class CurrentChain:
    """The master's announcement of the latest chain. The response is `Here`.

    In a response to a restarted server's `Hello`, `life` repeats how often that server has started.
    Otherwise it is 0.
    """

    chain: Chain
    life: int = 0


@message
class Ping:
    """The master's liveness check. The response is `Alive`. A search, with no clock, sends none."""


@message
class Alive:
    """The sender is up, and its clock reads `at` nanoseconds."""

    at: int


@message
class Lease:
    """The receiver stays in the chain of `epoch` at least until its own clock reads `until`."""

    epoch: int
    until: int


@message
class Hello:
    """A restarted server's request for the current chain. `life` is how often it has started."""

    life: int


@message
class Here:
    """A server's response to the master's `CurrentChain`, which shows that the server is up."""


@message
class Joined:
    """The sender, which was added in epoch `since`, now has the full state."""

    since: int


@message
class Failed:
    """Tells the master that `server` has stopped. The master trusts this without checking.

    On a lossy network, repeat it while the server is down, because either this report or the
    announcement of the new chain may be lost.
    """

    server: str
