"""The samples that follow a search: beyond its bound, and for the retries of its clients."""

from __future__ import annotations

import time

from happysim.search.stages.watched import EndedSearch
from happysim.search.vacuity.missed_clients import calls_read_by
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


def sampled_for_retries(report: Report, search: EndedSearch) -> Report:
    """Look for a write that a client retries, if `search` has checked the clients' history."""
    if not any(map(calls_read_by, search.properties)):
        return report
    from happysim.search.stages import retried_writes  # noqa: PLC0415 - few need it

    return retried_writes.with_retried_writes(report, search.bounds, search.watchdog.lasted)
