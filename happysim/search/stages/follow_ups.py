"""The sample that follows a search within a bound."""

from __future__ import annotations

import time

from happysim.search.stages.watched import EndedSearch
from happysim.search.vacuity.reached import Reached
from happysim.spec.report import Report


def sampled_beyond_bound(report: Report, search: EndedSearch) -> Report:
    """Look beyond `within` and `max_depth`, if `search` had such a bound."""
    bounds = search.bounds
    if not bounds.has_size_bound and bounds.max_depth is None:
        return report
    from happysim.search.stages import beyond_bound  # noqa: PLC0415 - slow

    began = time.perf_counter() - search.watchdog.lasted
    reached = Reached()
    if bounds.has_size_bound:
        used = search.watchdog.lasted
        report = beyond_bound.with_sample_beyond_bound(
            report, search.properties, bounds, used, reached
        )
    used = time.perf_counter() - began
    return beyond_bound.with_evidence_of_bound(report, search.properties, bounds, used, reached)
