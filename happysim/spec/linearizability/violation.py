"""The input and output of the checks that refute a history without searching for an order."""

from __future__ import annotations

from math import inf
from typing import Any, NamedTuple


class Interval(NamedTuple):
    """A call with its place among all events. `returned` is None if the call is still open."""

    operation: Any
    invoked: int
    returned: int | None
    result: Any

    @property
    def end(self) -> float:
        """The place of its return, or infinity."""
        return inf if self.returned is None else self.returned


class Violation(NamedTuple):
    """Calls that no order of the history can explain, with the offending one last, and why."""

    calls: tuple[int, ...]
    reason: str
