"""SearchListener: reports progress, violations and unbounded growth while a search runs."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Protocol

from happysim.front.reporting.progress import ProgressLog
from happysim.kernel.contract import Exploration
from happysim.spec.property import Property, Sort
from happysim.spec.verdict import Broken, Verdict

# The seconds that a violation waits for its search to end. Most searches do, and then the order of
# the output does not depend on the speed of the machine.
PATIENCE = 1.5
# The seconds after which a search says why it does not end, if that can be seen.
GROWTH_AFTER = 5.0


class Audience(Protocol):
    """What a `SearchListener` reports to."""

    def violated(self, prop: Property, verdict: Broken) -> None:
        """Take a counterexample of a search that goes on. `KeyboardInterrupt` ends the search."""

    def growth(self) -> str:
        """Return why the search does not end, unless that is unknown or has been returned."""


class SearchListener:
    """The `progress` argument of `explore`."""

    def __init__(self, progress: ProgressLog, audience: Audience, began: float | None = None):
        """`began` is the time from which `PATIENCE` counts, by default now."""
        self.progress, self.audience = progress, audience
        self.began = progress.began if began is None else began
        self.next_look = GROWTH_AFTER
        self.waiting: list[tuple[Property, Callable[[], Verdict]]] = []

    def __call__(self, counts: Exploration) -> None:
        self.progress(counts)
        now = time.perf_counter()
        if (seconds := now - self.progress.began) >= self.next_look:
            self.next_look = 2 * seconds
            if why := self.audience.growth():
                with self.progress.paused():
                    self.progress.write(why)
        while self.waiting and now - self.began >= PATIENCE:
            prop, make = self.waiting.pop(0)
            if isinstance(verdict := make(), Broken):
                with self.progress.paused():
                    self.audience.violated(prop, verdict)

    def found(self, prop: Property, verdict: Callable[[], Verdict]) -> None:
        """See `explore`."""
        if not (prop.must_break or prop.sort is Sort.REACHABLE):
            self.waiting.append((prop, verdict))
