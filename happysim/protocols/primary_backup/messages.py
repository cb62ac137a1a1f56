"""What clients, servers and the view service tell each other. Numbers and epochs count from 1.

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

# (epoch, number) of an entry; (0, 0) before the first. Entries of one place are one entry, and what
# comes before it is the same everywhere.
Place: TypeAlias = tuple[int, int]


class Mode(enum.StrEnum):
    """How many backups must have a command before its client is answered.

    | mode | answered once it is on | survives |
    |---|---|---|
    | `SYNC` | every backup of the view | as long as one server of the view is left |
    | `SEMI_SYNC` | one backup of the view | as long as the primary or all backups are left |
    | `ASYNC` | the primary | as long as the primary is left |
    """

    SYNC = "sync"
    SEMI_SYNC = "semi-sync"
    ASYNC = "async"

    def backups_needed(self, backups: int) -> int:
        """How many of that many backups must have a command before its client is answered."""
        return {Mode.SYNC: backups, Mode.SEMI_SYNC: min(1, backups), Mode.ASYNC: 0}[self]


@dataclass(frozen=True)
class View:
    """Who is who in one epoch. Every epoch has at most one view, and so one primary."""

    epoch: int
    primary: str
    backups: tuple[str, ...] = ()

    @property
    def members(self) -> tuple[str, ...]:
        """The primary, and its backups."""
        return (self.primary, *self.backups)


def first_view(*servers: str) -> View:
    """The view of epoch 1, in which the first server is the primary.

    Raises `ProtocolError` where there is no server, or one twice.
    """
    if not servers or len(set(servers)) < len(servers):
        raise ProtocolError(f"first_view{servers!r}: name each server of the view, once")
    return View(1, servers[0], servers[1:])


# -- clients -------------------------------------------------------------------------------------


@message
class ClientRequest(CommandRequest):
    """A client script asks for `command`; the answer is its result, or `NotPrimary`.

    One that may ask again for the same, or is a node, sends that of `happysim`, which has a serial.
    """

    command: Any


@message
class NotPrimary(Refusal):
    """The answer of a server that is no primary, or was deposed; `primary` may be one.

    A command that a deposed primary had taken on may still take effect, or never. On a network that
    copies messages this is said of one copy of the request only.
    """

    primary: str | None

    @property
    def better(self) -> str | None:
        """Who may be primary."""
        return self.primary


# -- the primary and its backups -----------------------------------------------------------------


@message
class Entry:
    """A command, its place, and which one of which client it is."""

    place: Place
    command: Any
    operation: Operation


@message
class Replicate:
    """The primary of `epoch` wants `entries` right behind the entry at `previous`."""

    epoch: int
    previous: Place
    entries: tuple[Entry, ...]


@message
class Confirm:
    """The sender's log ends at `last`, and it obeys the primary of `epoch`.

    `is_joined`: the log is known to be a part of that primary's.
    """

    epoch: int
    last: Place
    is_joined: bool


@message
class Snapshot:
    """The primary's state at `last`, in the place of whatever the receiver has."""

    epoch: int
    last: Place
    state: Any
    sessions: tuple[tuple[str, Session], ...]


@message
class Retired:
    """The answer to a message of an older epoch: its sender is no primary any more."""

    epoch: int


# -- the view service ----------------------------------------------------------------------------


@message
class CurrentView:
    """The newest view, and whether it has begun to answer clients. Answered with `Here`."""

    view: View
    is_settled: bool


@message
class Here:
    """The sender is up."""


@message
class Seal:
    """The receiver shall obey no primary of an epoch before this one. Answered with `Sealed`."""

    epoch: int


@message
class Sealed:
    """So it is. The sender's log is that of the primary of epoch `joined`, as far as `last`.

    `mode` is the sender's, and says how many backups have what was answered.
    """

    epoch: int
    joined: int
    last: Place
    mode: Mode

    @property
    def log(self) -> tuple[int, Place]:
        """How new the log is: of two logs the one with the larger value has all that was answered.

        The epoch of the last entry alone says less. A deposed primary has entries of its own epoch,
        and may lack what was answered since in the place of them.
        """
        return self.joined, self.last


@message
class Settled:
    """The log with which the primary of `epoch` began is on enough of its backups."""

    epoch: int
