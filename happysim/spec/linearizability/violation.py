"""The input and output of the checks that refute a history without searching for an order."""

from __future__ import annotations

from math import inf
from typing import Any, NamedTuple


class Interval(NamedTuple):
    """A call with the positions of its invocation and return, None if it never returned."""

    operation: Any
    invoked: int
    returned: int | None
    result: Any

    @property
    def end(self) -> float:
        """The position of the call's return among all events, or infinity if it has none."""
        return inf if self.returned is None else self.returned


class Violation(NamedTuple):
    """Evidence of non-linearizability: `calls`, with the offending one last, and the `reason`."""

    calls: tuple[int, ...]
    reason: str
