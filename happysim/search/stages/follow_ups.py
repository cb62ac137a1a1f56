"""The samples that follow a search: beyond its bound, and for the calls of its clients."""

from __future__ import annotations

from dataclasses import replace

from happysim.search.stages.follow_up_limits import UNFINISHED, without_proof
from happysim.search.stages.users_may_stop import endless_action_notes
from happysim.search.stages.watched import EndedSearch
from happysim.search.vacuity.reached import Reached
from happysim.spec.history_readers import calls_read_by, history_readers
from happysim.spec.property import Property
from happysim.spec.report import OwnNote, Report
from happysim.spec.verdict import Verdict


def sampled_beyond_bound(report: Report, search: EndedSearch) -> Report:
    """Look beyond `within` and `max_depth`, if `search` had such a bound."""
    bounds = search.bounds
    if not bounds.has_size_bound and bounds.max_depth is None:
        return report
    from happysim.search.stages import beyond_bound  # noqa: PLC0415 - slow

    reached = Reached()
    if bounds.has_size_bound:
        report = beyond_bound.with_cut_off_violations(report, bounds)
        report = beyond_bound.with_sample_beyond_bound(report, search.properties, bounds, reached)
    return beyond_bound.with_evidence_of_bound(report, search.properties, bounds, reached)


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
    """Look for a goal that needs an endless action, and for a write that a client retries.

    This is the last of the samples, so it also withdraws each proof whose samples have not ended.
    """
    notes: list[OwnNote] = []
    try:
        notes += endless_action_notes(report, search.bounds)
        if any(map(calls_read_by, search.properties)):
            from happysim.search.stages import retried_writes  # noqa: PLC0415 - few need it

            notes += retried_writes.retry_notes(report, search.bounds, search.watchdog.lasted)
    except KeyboardInterrupt:
        report = replace(report, stopped="interrupt")
    report = report.with_notes(notes)
    verdicts = {prop: _without_unchecked_proof(report, prop) for prop in report.verdicts}
    return replace(report, verdicts=verdicts)


def _without_unchecked_proof(report: Report, prop: Property) -> Verdict:
    """Return the verdict on `prop`, as a sample if a search that its proof needs is unfinished."""
    verdict = report[prop]
    if not verdict.holds or verdict.schedule is not None:
        return verdict
    for note in (*verdict.notes, *report.notes_on(prop)):
        if note.detail == UNFINISHED:
            return without_proof(verdict, note)
    return verdict
