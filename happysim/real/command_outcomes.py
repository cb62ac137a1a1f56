"""Detects a code change that makes a replayed log command succeed or fail differently.

A rejection is stored before it is answered. How far the log was applied is stored with the
node's next write or when it stops, so an accepted command costs no extra sync. After a crash the
last few accepted commands may therefore go unchecked.
"""

from __future__ import annotations

from reprlib import repr as short
from typing import Any

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.real.change_tracker import Edit
from happysim.real.errors import SpawnError

_APPLIED, _REJECTED = "happysim applied", "happysim rejected"
FIELDS = (_APPLIED, _REJECTED)
_REJECTED_MAX = 1000


class CommandOutcomes:
    """Records which commands in the log of node `name` its state machine has rejected.

    The constructor removes this record from the node's `stored` fields.
    """

    def __init__(self, name: str, stored: dict[str, Frozen]) -> None:
        self._name = name
        self._applied: int = thaw(stored.pop(_APPLIED, 0))
        self._rejected: tuple[int, ...] = thaw(stored.pop(_REJECTED, freeze(())))
        self._saved = self.fields()
        self.is_urgent = False

    def note(self, position: int, command: Any, is_rejected: bool) -> None:
        """Record whether the `command` at log `position` was rejected.

        Raises `SpawnError` if it had the opposite outcome when it was first applied.
        """
        rejected = self._rejected
        if position > self._applied:
            self._applied = position
            if is_rejected:
                self._rejected, self.is_urgent = (*rejected, position)[-_REJECTED_MAX:], True
            return
        # Skipped positions are covered by a snapshot, so they are never applied here.
        is_forgotten = len(rejected) == _REJECTED_MAX and position < rejected[0]
        if not is_forgotten and is_rejected != (position in rejected):
            once, now = ("accepted", "rejects") if is_rejected else ("rejected", "accepts")
            raise SpawnError(
                f"{self._name} has stopped: its state machine once {once} the command "
                f"{short(command)} at log position {position}, but now {now} it. Restore the "
                "earlier `apply`, and give the new behaviour a new command; no data is lost"
            )

    def fields(self) -> dict[str, Frozen]:
        """Return the applied and rejected log positions as durable fields; {} if none exist."""
        if not self._applied:
            return {}
        return {_APPLIED: self._applied, _REJECTED: freeze(self._rejected)}

    def edits(self) -> list[Edit]:
        """Return the changes to the applied and rejected log positions since `saved` was called."""
        fields = self.fields().items()
        return [Edit((name,), None, None, (x,)) for name, x in fields if self._saved.get(name) != x]

    def saved(self) -> None:
        """Mark the current `edits` as written to disk."""
        self._saved, self.is_urgent = self.fields(), False
