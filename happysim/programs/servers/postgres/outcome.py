"""The result of one input to a `Database`: its replies, and its effect on other sessions."""

from __future__ import annotations

import enum
from dataclasses import dataclass, field

from happysim.programs.packets import End
from happysim.programs.scheduler import Variant
from happysim.programs.servers.postgres.session import Session


class Kind(enum.Enum):
    """How a request affects other sessions, which decides the requests that it commutes with.

    A request that has waited or failed is `OTHER`.
    """

    # It reads no table, in a transaction that has its snapshot already; or it is a whole
    # transaction that only reads, and leaves no predicate locks.
    NOTHING = enum.auto()
    # It takes no snapshot and no lock, and releases none: BEGIN, or the end of an idle session.
    PRIVATE = enum.auto()
    # It has read or prepared, or ended a transaction that has done nothing else.
    READ = enum.auto()
    # It may have written, inside a transaction that is still open.
    WRITE = enum.auto()
    COMMIT = enum.auto()
    OTHER = enum.auto()


@dataclass
class Outcome:
    """The result of one request or event of `session`: replies, verdict notes and clock reads."""

    session: Session | None = None
    replies: list[tuple[End, bytes]] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    reads_clock: bool = False
    # Whether SQL may see this time, as opposed to a timeout that depends on it.
    ticks: bool = False
    kind: Kind = Kind.OTHER
    # The SQLSTATEs of `bootstrap` that were reported.
    reports: set[bytes] = field(default_factory=set)
    # A session that has asked for the time in a transaction that began at no exact time.
    untimed: Session | None = None
    variants: tuple[Variant, ...] = ()
