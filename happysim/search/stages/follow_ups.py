"""The samples that follow a search: beyond its bound, and for the calls of its clients."""

from __future__ import annotations

import time
from dataclasses import replace

from happysim.search.stages.users_may_stop import endless_action_notes
from happysim.search.stages.watched import EndedSearch
from happysim.search.vacuity.reached import Reached
from happysim.spec.history_readers import calls_read_by, history_readers
from happysim.spec.report import OwnNote, Report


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


def with_notes_from_runs(report: Report, search: EndedSearch) -> Report:
    """Look for a goal that needs an endless action, and for a write that a client retries."""
    notes: list[OwnNote] = []
    try:
        notes += endless_action_notes(report, search.bounds)
        if any(map(calls_read_by, search.properties)):
            from happysim.search.stages import retried_writes  # noqa: PLC0415 - few need it

            notes += retried_writes.retry_notes(report, search.bounds, search.watchdog.lasted)
    except KeyboardInterrupt:
        report = replace(report, stopped="interrupt")
    return report.with_notes(notes)
