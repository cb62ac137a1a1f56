"""A first search in which the clock of a connected object stands still until it is read.

The object's code may reach a clock on a path that the scenario never takes. Its running clock would
then make a finite state space infinite. If no object reads its clock, this search has the same runs
as one with running clocks. Otherwise it ends at the first reading, and the search starts over.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from happysim.model.adoption.adopted_outside import STOPPED, ClockWasRead
from happysim.search.checked_search import FilteredProgress
from happysim.spec.policy import capabilities
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds


class StoppedClocks:
    """Stops the clocks in a `with` block, if the strategy allows it. Reading one ends the block.

    `with` gives the `progress` for the search in it. `renew` discards the scenario's cached steps.
    """

    def __init__(self, bounds: Bounds, progress: Any, renew: Callable[[], None]) -> None:
        self._bounds, self._progress, self._renew = bounds, progress, renew
        can, options = capabilities(bounds.by), ("executor", "checkpoint", "resume")
        is_alone = not any(getattr(bounds.by, name, None) for name in options)
        self._stops = is_alone and can.uses_tables and not (can.is_sampling or STOPPED.is_wanted)
        self._has_skipped = False
        self._began = 0.0

    def __enter__(self) -> Any:
        self._began = time.perf_counter()
        progress = self._progress
        if self._stops:
            if hasattr(progress, "found"):
                # A violation is not announced if its trace would lack the clocks.
                progress = FilteredProgress(progress, lambda _: STOPPED.has_skipped)
            STOPPED.is_wanted = True
        return progress

    def __exit__(self, kind: object, error: object, traceback: object) -> bool:
        if not self._stops:
            return False
        self._has_skipped = STOPPED.has_skipped
        STOPPED.is_wanted = STOPPED.has_skipped = False
        return isinstance(error, ClockWasRead)

    def have_spoiled(self, report: Report) -> bool:
        """Return whether `report` has a cycle that would not close again once the clocks run."""
        verdicts = report.verdicts.items()
        has_cycle = any(verdict.broken and prop.is_of_liveness for prop, verdict in verdicts)
        return has_cycle and self._has_skipped

    def restart(self) -> Bounds:
        """Prepare a second search, with running clocks. Return its bounds, with the time left."""
        self.finish()
        seconds = self._bounds.seconds
        if seconds:
            seconds = max(1e-9, seconds - (time.perf_counter() - self._began))
        return replace(self._bounds, seconds=seconds)

    def finish(self) -> None:
        """Discard the steps with stopped clocks, so that a counterexample is followed without."""
        if self._has_skipped:
            self._has_skipped = False
            self._renew()
