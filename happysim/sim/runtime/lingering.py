"""The messages that have left a simulation, but that a search would still have in flight.

A search removes a message only in a step, and on a duplicating network not even by its delivery. A
simulation also loses messages to partitions and to nodes that are down, without such a step. A
property that reads `in_flight` would then fail in a state that no replay has.
"""

from __future__ import annotations

from typing import Any

from happysim.content.freeze import Frozen, freeze


class Lingering:
    """Those messages of one route, on a network of the kind `delivery`."""

    def __init__(self, delivery: str) -> None:
        self.is_duplicating = delivery == "duplicating"
        self._is_ordered = delivery == "ordered"
        # They are frozen only on demand, because few properties read them.
        self._new: list[Any] = []
        self._frozen: list[Frozen] = []
        self._delivered = 0

    def add(self, message: Any, delivered: int) -> None:
        """Keep `message`. Its route has `delivered` so many by now."""
        self._forget_overtaken(delivered)
        self._new.append(message)

    def clear(self) -> None:
        self._new.clear()
        self._frozen.clear()

    def frozen(self, delivered: int) -> list[Frozen]:
        """Return the messages, given that their route has `delivered` so many by now."""
        self._forget_overtaken(delivered)
        if self._new:
            self._frozen += map(freeze, self._new)
            self._new.clear()
            if self.is_duplicating:
                self._frozen = list(dict.fromkeys(self._frozen))
        return self._frozen

    def _forget_overtaken(self, delivered: int) -> None:
        # On an ordered link, a schedule drops the lost messages before it delivers the next.
        if self._is_ordered and delivered != self._delivered:
            self._delivered = delivered
            self.clear()
