"""The messages of Multi-Paxos. Slots count from 1.

**Source**, **Assumes**, **Deviates**: see `server.py`.
"""

from __future__ import annotations

from typing import Any

from happysim.model.message import message
from happysim.model.script import Operation
from happysim.protocols.ballot import Ballot


@message
class Entry:
    """A leader's proposal for a slot.

    Attributes:
        ballot: The ballot in which it was proposed.
        command: The command. An entry with neither a command nor an operation is a no-op that fills
            a gap.
        operation: The operation to respond to, or None if no response is expected.
        serial: The client's number for the command.
    """

    ballot: Ballot
    command: Any = None
    operation: Operation | None = None
    serial: int = 0


@message
class Prepare:
    """Phase 1a for all slots from `first` on. The sender knows what is chosen in earlier ones."""

    ballot: Ballot
    first: int


@message
class Promise:
    """Phase 1b: promises `ballot`, and reports the accepted `entries` as (slot, entry) pairs."""

    ballot: Ballot
    entries: tuple[tuple[int, Entry], ...]


@message
class Accept:
    """Phase 2a: asks to accept `entry` for `slot`. All slots up to `chosen` are chosen."""

    slot: int
    entry: Entry
    chosen: int


@message
class Accepted:
    """Phase 2b: the sender has accepted the proposal of `ballot` for `slot`."""

    ballot: Ballot
    slot: int


@message
class Rejected:
    """The response to a message below `ballot`, which the sender has promised."""

    ballot: Ballot


@message
class Heartbeat:
    """The leader of `ballot` is alive, and all slots up to `chosen` are chosen."""

    ballot: Ballot
    chosen: int


@message
class Missing:
    """Asks for the chosen entries after the slot `chosen`."""

    chosen: int


@message
class Chosen:
    """The chosen entries from the slot `first` on."""

    first: int
    entries: tuple[Entry, ...]
