"""The samples that follow a search: beyond its bound, and for the calls of its clients."""

from __future__ import annotations

import time
from dataclasses import replace

from happysim.search.stages.watched import EndedSearch
from happysim.search.vacuity.reached import Reached
from happysim.spec.history_readers import calls_read_by, history_readers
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
        report = beyond_bound.with_cut_off_violations(report, bounds)
        used = search.watchdog.lasted
        report = beyond_bound.with_sample_beyond_bound(
            report, search.properties, bounds, used, reached
        )
    used = time.perf_counter() - began
    return beyond_bound.with_evidence_of_bound(report, search.properties, bounds, used, reached)


def checked_for_history(report: Report, search: EndedSearch, may_probe: bool) -> Report:
    """Look for calls that the history lacks or does not check, if `search` has read it."""
    if not search.starts or report.stopped == "interrupt":
        return report
    readers = history_readers(search.properties, search.starts[0].tables)
    if not readers:
        return report
    from happysim.search.stages import history_doubts  # noqa: PLC0415 - few need it

    try:
        doubts = history_doubts.doubts_on_history(readers, report, search, may_probe)
    except KeyboardInterrupt:
        return replace(report, stopped="interrupt")
    return report.with_warnings(dict.fromkeys(doubts))


def sampled_for_retries(report: Report, search: EndedSearch) -> Report:
    """Look for a write that a client retries, if `search` has checked the clients' history."""
    if not any(map(calls_read_by, search.properties)):
        return report
    from happysim.search.stages import retried_writes  # noqa: PLC0415 - few need it

    return retried_writes.with_retried_writes(report, search.bounds, search.watchdog.lasted)
