"""A history that grows in place, so that many events take linear time.

Each `History.invoke` and `complete` copies the calls of its client, because a search keeps the
earlier history. A long simulated run needs only the last one.
"""

from __future__ import annotations

from typing import Any

from happysim.worlds.client_history.history import Call, History


class Draft(History):
    """A `History` whose calls are in lists. After an event, only the returned draft is valid."""

    __slots__ = ()

    def _with_last(self, client: str, calls: Any, index: int, call: Call) -> History:
        if type(calls) is tuple:
            calls = list(calls)
        calls[index:] = [call]
        return self._with(client, calls)

    def _with(self, client: str, calls: tuple[Call, ...]) -> History:
        return Draft(super()._with(client, calls).lanes)


def finished(draft: History) -> History:
    """Return the immutable history with the calls of `draft`."""
    return History(tuple((client, tuple(calls)) for client, calls in draft.lanes))
