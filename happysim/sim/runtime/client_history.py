"""Records the operations of simulated clients, and builds a `History` on demand."""

from __future__ import annotations

from collections import deque
from typing import Any

from happysim.worlds.client_history.draft import Draft, finished
from happysim.worlds.client_history.events import HistoryError
from happysim.worlds.client_history.history import History
from happysim.worlds.client_history.impossible import is_impossible, made_impossible

# A `Draft` copies the calls twice, so it saves nothing for fewer events than this.
_DRAFT_EVENTS_MIN = 3


class ClientHistory:
    """Collects the clients' invoke, complete and abandon events. `version` counts them."""

    def __init__(self, history: History) -> None:
        self._history = self._before = history
        self._unapplied: deque[tuple[str, str, Any]] = deque()
        self.version = self._version_before = 0

    def add(self, what: str, client: str, value: Any) -> None:
        """Record that `client` invokes, completes or abandons a call."""
        self._unapplied.append((what, client, value))
        self.version += 1

    def end_step(self) -> None:
        """Mark the end of a step, for `before_step`."""
        self._version_before = self.version

    def before_step(self) -> History:
        """Return the history before the latest step."""
        if self.version - len(self._unapplied) <= self._version_before:
            self._before = self._up_to(self._version_before)
        return self._before

    def so_far(self) -> History:
        """Return the current history."""
        self.before_step()
        return self._up_to(self.version)

    def _up_to(self, version: int) -> History:
        count = version - self.version + len(self._unapplied)
        is_draft = count >= _DRAFT_EVENTS_MIN
        history = Draft(self._history.lanes) if is_draft else self._history
        for _ in range(count):
            what, client, value = self._unapplied.popleft()
            history = _after(history, what, client, value)
        self._history = finished(history) if is_draft else history
        return self._history


def _after(history: History, what: str, client: str, value: Any) -> History:
    if is_impossible(history):
        return history
    try:
        if what == "invoke":
            return history.invoke(client, value)
        if what == "complete":
            return history.complete(client, value)
    except HistoryError as error:
        return made_impossible(history, error)
    return history.abandon(client)
