"""The messages of primary-backup replication. Entry numbers and epochs count from 1.

**Source**, **Assumes**, **Deviates**: see `server.py`.
"""

from __future__ import annotations

import enum
from dataclasses import dataclass
from typing import Any, TypeAlias

from happysim.errors import ProtocolError
from happysim.model.commands import CommandRequest
from happysim.model.message import message
from happysim.model.script import Operation
from happysim.protocols.requests import Refusal
from happysim.protocols.sessions import Session as Session  # noqa: PLC0414 - it is had from here

# The (epoch, number) of an entry, or (0, 0) before the first. Two logs with an entry at the same
# place are identical up to and including it.
Place: TypeAlias = tuple[int, int]


class Mode(enum.StrEnum):
    """How many backups must have a command before it is acknowledged.

    Attributes:
        SYNC: Every backup in the view. The command survives as long as any of its servers does.
        SEMI_SYNC: One backup. The command survives as long as the primary does, or all backups do.
        ASYNC: No backup. The command survives as long as the primary does.
    """

    SYNC = "sync"
    SEMI_SYNC = "semi-sync"
    ASYNC = "async"

    def backups_needed(self, backups: int) -> int:
        """Return how many of `backups` backups must have a command before it is acknowledged."""
        return {Mode.SYNC: backups, Mode.SEMI_SYNC: min(1, backups), Mode.ASYNC: 0}[self]


@dataclass(frozen=True)
class View:
    """The primary and backups of one epoch. Each epoch has at most one view."""

    epoch: int
    primary: str
    backups: tuple[str, ...] = ()

    @property
    def members(self) -> tuple[str, ...]:
        """The primary, followed by its backups."""
        return (self.primary, *self.backups)


def first_view(*servers: str) -> View:
    """Return the view of epoch 1, with the first of `servers` as the primary.

    Raises:
        ProtocolError: If `servers` is empty or has a duplicate.
    """
    if not servers or len(set(servers)) < len(servers):
        raise ProtocolError(f"first_view{servers!r}: give one or more distinct server names")
    return View(1, servers[0], servers[1:])


# -- clients -------------------------------------------------------------------------------------


@message
class ClientRequest(CommandRequest):
    """A client script's request for `command`. The response is its result or `NotPrimary`.

    A client that retries, or that is a node, needs `happysim.ClientRequest`, which numbers its
    commands.
    """

    command: Any


@message
class NotPrimary(Refusal):
    """The server is not the primary, or has been deposed. Try `primary` instead.

    A command that a deposed primary had accepted may still take effect. If the network duplicates
    messages, this describes only one copy of the request.
    """

    primary: str | None

    @property
    def better(self) -> str | None:
        """The primary, as far as the server knows."""
        return self.primary


# -- the primary and its backups -----------------------------------------------------------------


@message
class Entry:
    """A log entry, with its position (epoch, number) and the client's operation."""

    place: Place
    command: Any
    operation: Operation


@message
class Replicate:
    """Asks a backup to append `entries` after the log position `previous`, (epoch, number)."""

    epoch: int
    previous: Place
    entries: tuple[Entry, ...]


@message
class Confirm:
    """The sender follows the primary of `epoch`, and its log ends at `last`.

    `is_joined` is true if that log is known to be a prefix of the primary's.
    """

    epoch: int
    last: Place
    is_joined: bool


@message
class Snapshot:
    """The primary's state as of the log position `last`, which replaces the receiver's state."""

    epoch: int
    last: Place
    state: Any
    sessions: tuple[tuple[str, Session], ...]


@message
class Retired:
    """The response to a message from an older epoch, whose sender is no longer the primary."""

    epoch: int


# -- the view service ----------------------------------------------------------------------------


@message
class CurrentView:
    """The view service's announcement of the latest view. The response is `Here`.

    `is_settled` is true once enough backups have the view's initial log, so it may serve clients.
    """

    view: View
    is_settled: bool


@message
class Here:
    """A server's response to the view service's `CurrentView`, to show that it is up."""


@message
class Seal:
    """Asks the receiver to ignore primaries of epochs before `epoch`. The response is `Sealed`."""

    epoch: int


@message
class Sealed:
    """The response to `Seal`: the sender now ignores the primaries of epochs before `epoch`.

    Its log matches the primary of epoch `joined` up to `last`. `mode` is the sender's, and tells
    the service how many backups have each acknowledged command.
    """

    epoch: int
    joined: int
    last: Place
    mode: Mode

    @property
    def log(self) -> tuple[int, Place]:
        """The sort key of the sender's log. A higher log has all acknowledged commands of a lower.

        It compares `joined`, the epoch whose primary the log is known to match, and then `last`,
        the log's end. The last entry's epoch is not enough, because a deposed primary may have its
        own entries in place of acknowledged ones.
        """
        return self.joined, self.last


@message
class Settled:
    """Tells the view service that enough backups have the log with which `epoch` began.

    The service then marks that view as settled, which allows it to serve clients.
    """

    epoch: int
