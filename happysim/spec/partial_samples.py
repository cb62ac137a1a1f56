"""Marks the verdicts of a sample that a time or memory limit has cut short."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, NamedTuple

from happysim.model.note import info
from happysim.spec.policy import capabilities
from happysim.spec.report import Report
from happysim.spec.stop_reason import stop_in
from happysim.spec.verdict import Unknown, Verdict

# The note on a search of a long check that began only at its end.
NO_TIME = info("the time was up before this search began", detail="no time")


class PartialSample(NamedTuple):
    """The `detail` of the note on a partial sample. It `is_empty` if no run was completed."""

    is_empty: bool


def partial_sample_of(verdict: Verdict) -> PartialSample | None:
    """Return what `with_partial_samples` has noted on `verdict`, if anything."""
    return next((e.detail for e in verdict.notes if isinstance(e.detail, PartialSample)), None)


def has_got_no_time(report: Report) -> bool:
    """Return whether a long check had time neither for the search of `report` nor for a job."""
    is_late = any(note.detail == NO_TIME.detail for note in report.notes)
    return is_late and not (report.jobs and report.jobs.runs)


def with_partial_samples(report: Report, policy: Any, seconds: float | None) -> Report:
    """Return `report` with a note on each verdict whose sample was cut short.

    The size of a sample is the runs of `policy`, or else a suite's state budget. `seconds` is the
    time limit of the search. If the scenario itself declares that, it is part of the sample's size.
    """
    bounds, can = report.scenario.bounds, capabilities(policy)
    if not bounds.unknown_passes or report.stopped not in ("seconds", "memory"):
        return report
    is_late = report.stopped == "seconds"
    limit = f"the time limit of {seconds or 0:g} s" if is_late else "the memory limit"
    is_declared = is_late and seconds == bounds.seconds

    def marked(verdict: Verdict) -> Verdict:
        if not isinstance(verdict, Unknown) or (stop := stop_in(verdict.reason)) is None:
            return verdict
        if can.is_sampling or can.is_simulated:
            made = report.runs if stop.runs is None else stop.runs
            size, unit, is_empty = getattr(policy, "runs", None), "runs", not made
        else:
            size = bounds.max_worlds if verdict.of.is_in_suite else None
            made, unit, is_empty = report.worlds, "states", stop.runs == 0
        if size is None or made >= size or (is_declared and not is_empty):
            return verdict
        text = f"{limit} ended the sample after {made:,} of {size:,} {unit}"
        if is_empty and unit == "states":
            text += ", before its first run"
        note = info(text, detail=PartialSample(is_empty))
        return replace(verdict, notes=(*verdict.notes, note))

    return replace(report, verdicts={prop: marked(each) for prop, each in report.verdicts.items()})
