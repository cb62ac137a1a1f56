"""A first search in which the clock of a connected object stands still until it is read.

The object's code may reach a clock on a path that the scenario never takes. Its running clock would
then make a finite state space infinite. If no object reads its clock, this search has the same runs
as one with running clocks. Otherwise it ends at the first reading, and the search starts over.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

from happysim.model.adopted_outside import STOPPED, ClockWasRead
from happysim.search.checked_search import FilteredProgress
from happysim.spec.policy import capabilities
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds


class StoppedClocks:
    """Gives the bounds and the progress for each attempt at a search. Make each inside `with`.

    Assign its result to `report`. `renew` discards the cached steps of the scenario.
    """

    def __init__(self, bounds: Bounds, progress: Any, renew: Callable[[], None]) -> None:
        self._bounds, self._progress, self._renew = bounds, progress, renew
        self.report: Report | None = None
        can, options = capabilities(bounds.by), ("executor", "checkpoint", "resume")
        is_alone = not any(getattr(bounds.by, name, None) for name in options)
        self._stops = is_alone and can.uses_tables and not (can.is_sampling or STOPPED.is_wanted)
        self._has_skipped = False

    def __iter__(self) -> Iterator[tuple[Bounds, Any]]:
        bounds, progress, began = self._bounds, self._progress, time.perf_counter()
        # A violation is not announced if its trace would lack the clocks.
        held = FilteredProgress(progress, lambda _: STOPPED.has_skipped)
        yield bounds, held if self._stops and hasattr(progress, "found") else progress
        verdicts = self.report.verdicts.items() if self.report else ()
        # A cycle would not close again once the clocks run.
        has_cycle = any(each.broken and prop.is_of_liveness for prop, each in verdicts)
        if self.report is None or (has_cycle and self._has_skipped):
            self.finish()
            left = bounds.seconds and max(1e-9, bounds.seconds - (time.perf_counter() - began))
            yield replace(bounds, seconds=left), progress

    def __enter__(self) -> None:
        if self._stops:
            STOPPED.is_wanted = True

    def __exit__(self, kind: object, error: object, traceback: object) -> bool:
        if not self._stops:
            return False
        self._stops, self._has_skipped = False, STOPPED.has_skipped
        STOPPED.is_wanted = STOPPED.has_skipped = False
        return isinstance(error, ClockWasRead)

    def finish(self) -> None:
        """Discard the steps with stopped clocks, so that a counterexample is followed without."""
        if self._has_skipped:
            self._has_skipped = False
            self._renew()
