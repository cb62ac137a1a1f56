"""The last stage of `explore`: what to do if a handler has raised.

No state follows a step that raises, so the search has not seen everything. There are two cases:

- The exception is reported, as a violation of `no_handler_raises`. That may end the search early.
- It is skipped, because a long check has reported it before. Then no verdict may be a proof.

In both, further searches look for the violations that it may have hidden.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager

from happysim.model.note import BEYOND_BOUND
from happysim.search.checked_search import FilteredProgress, Progress
from happysim.search.stages.past_exceptions import (
    FurtherSearches,
    ends_early,
    exception_in,
    without_proofs,
)
from happysim.spec.exception_rule import ExceptionRule
from happysim.spec.policy import announcer_of
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario

SearchOnce = Callable[[Scenario, Sequence[Property], Bounds, Progress | None], Report]


class ExceptionStage:
    """This stage for one call of `explore`. `is_wanted` says whether to make further searches."""

    def __init__(
        self,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Progress | None,
        is_wanted: bool,
    ) -> None:
        self._properties = properties
        self._bounds = bounds
        self._progress = progress
        self._is_wanted = is_wanted
        self._rule = ExceptionRule(ends_search=is_wanted and ends_early(bounds))

    def watching(self) -> AbstractContextManager[None]:
        """Make the engines obey the rule in a `with` block, and note there if they skip one."""
        return self._rule.in_force()

    def completed(self, report: Report, search_once: SearchOnce) -> Report:
        """Return `report` with the results of the further searches, which `search_once` makes."""
        if self._rule.has_ignored:
            report = without_proofs(report)
        raised = exception_in(report)
        if raised is not None and any(note.detail == BEYOND_BOUND for note in raised.notes):
            return report  # It has hidden nothing inside the bound.
        has_raised = self._rule.has_ignored or raised is not None
        if not (has_raised and self._is_wanted):
            return report

        progress = self._progress
        if announcer_of(progress):
            # Their violations count only once they are confirmed, so none is announced early.
            progress = FilteredProgress(progress, lambda _: True)

        def search(scenario: Scenario, undecided: Sequence[Property], smaller: Bounds) -> Report:
            return search_once(scenario, undecided, smaller, progress)

        further = FurtherSearches(report, self._properties, self._bounds, search, self._rule.work)
        return further.joined_report()
