"""The settings and state of a primary-backup server, and queries on that state.

**Source**, **Assumes**, **Deviates**: see `server.py`.
"""

from __future__ import annotations

from typing import Any

from happysim.errors import ProtocolError
from happysim.model.node import Node, durable
from happysim.protocols import sessions
from happysim.protocols.cluster import option
from happysim.protocols.machine import Journal, Machine, apply_command
from happysim.protocols.primary_backup.messages import (
    Entry,
    Mode,
    Place,
    Session,
    View,
)
from happysim.protocols.session_expiry import with_session
from happysim.protocols.status import ServerStatus, TellsStatus

START: Place = (0, 0)


class PrimaryBackupState(Node, TellsStatus):
    """The settings and the fields of a `PrimaryBackupServer`."""

    happysim_fields_of = "PrimaryBackupServer"

    view: View = durable()
    mode: Mode = Mode.SYNC
    service: str = "views"
    machine: Machine = Journal()
    log_max: int = 100
    resend_seconds: float = 0.5

    # The replicated state. `base` is the place before the first entry of `log`.
    epoch: int = durable(default=0)  # the highest seen
    joined: int = durable(default=1)  # the last epoch in which the log matched the primary's
    base: Place = durable(default=START)
    last: Place = durable(default=START)
    log: list[Entry] = durable(default=[])
    state: Any = durable(default=None)
    sessions: dict[str, Session] = durable(factory=dict)

    # Primary: `start` is the length of its log when it took over, and `answered` is the number of
    # the last acknowledged entry.
    is_settled: bool = durable(default=True)
    start: int = 0
    answered: int = 0
    confirmed: dict[str, Place] = {}
    is_resending: bool = False  # whether the resend timer is set
    is_watched: bool = False  # whether the service pings and there is a clock
    silent: dict[str, int] = {}  # when each silent backup stopped responding

    def __post_init__(self) -> None:
        if self.log_max < 0:
            raise ProtocolError(f"{self.name}: log_max={self.log_max}; give 0 or more")
        self.mode = option(self.name, "mode", Mode, self.mode)
        self.epoch = max(self.epoch, self.view.epoch)
        if self.state is None:
            self.state = self.machine.initial

    @property
    def is_primary(self) -> bool:
        """Whether this server is the primary of the highest epoch that it has seen."""
        return self.view.primary == self.name and self.view.epoch == self.epoch

    @property
    def number(self) -> int:
        """The number of commands applied here."""
        return self.last[1]

    def status(self) -> ServerStatus:
        """Return the primary and the members of the view, as far as this server knows."""
        return ServerStatus(self.view.primary, self.view.members)

    def apply(self, entry: Entry) -> None:
        """Apply `entry`, and cache its result in case the client retries."""
        self.state, result = apply_command(self.machine, self.state, entry.command)
        session = sessions.session_of(entry.operation, entry.place[1], result)
        self.sessions = with_session(self.sessions, entry.operation.client, session)
        self.last = entry.place
        self.log.append(entry)
        while len(self.log) > self.log_max:
            self.base = self.log.pop(0).place

    def after(self, place: Place) -> tuple[Entry, ...]:
        """Return the log entries after the position `place`, which is (epoch, entry number)."""
        return tuple(entry for entry in self.log if entry.place > place)

    def holds(self, place: Place) -> bool:
        """Return whether the log has an entry at the position `place`, or starts right after it."""
        return place in (self.base, *(entry.place for entry in self.log))
