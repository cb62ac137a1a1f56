"""Joins the verdicts of a breadth-first search with those of the runs beside it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from happysim.model.note import Note, info
from happysim.sandbox.watchdog import cause_of
from happysim.search.runs.sampler import Sampler
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from happysim.spec.stop_reason import OTHERS_DECIDED, STOPPED, stop_in
from happysim.spec.verdict import Unknown, Verdict


def joined_verdicts(
    report: Report,
    found: Mapping[Property, Verdict],
    bounds: Bounds,
    samplers: Sequence[Sampler],
    stop_note: Note | None = None,
) -> dict[Property, Verdict]:
    """Return the verdicts of the search's `report`, with those that other searches have `found`.

    If both have a run, the search's is preferred, because it is shortest. If a limit has left a
    property undecided, its verdict says what the search and the `samplers` have covered. It also
    gets the `stop_note`, which says why the search has stopped before the others.
    """
    verdicts = dict(report.verdicts)
    for prop, verdict in report.verdicts.items():
        if has_run(verdict):
            continue
        if prop in found:
            verdicts[prop] = found[prop]
        elif report.stopped == "done":
            verdicts[prop] = Unknown(prop, reason=OTHERS_DECIDED)
        elif isinstance(verdict, Unknown) and report.stopped in STOPPED:
            covered = with_coverage_text(verdict, report, bounds, samplers)
            if stop_note is not None:
                covered = replace(covered, notes=(*covered.notes, stop_note))
            verdicts[prop] = covered
    return verdicts


def has_run(verdict: Verdict) -> bool:
    """Return whether `verdict` comes with a run: a counterexample, or a witness."""
    return getattr(verdict, "schedule", None) is not None


def with_coverage_text(
    verdict: Unknown, report: Report, bounds: Bounds, samplers: Sequence[Sampler]
) -> Unknown:
    """Add the depth and the runs that were covered to the `verdict` of a stopped search."""
    # An initial state has depth 1, and the deepest level is incomplete. Quiescence is detected one
    # level later, when a state is expanded.
    choices = report.depth - 2 - (verdict.of.sort is Sort.QUIESCENT)
    cause = cause_of(report.stopped)
    if not samplers and (choices < 1 or cause not in ("seconds", "budget")):
        return verdict
    runs = f"run of up to {max(choices, 0):,} {'step' if choices == 1 else 'steps'}"
    if bounds.within is not None:
        runs += " within the state constraint"
    is_sought = verdict.of.sort is Sort.REACHABLE
    covered = f"no {runs} reaches it" if is_sought else f"no violation in any {runs}"
    if active := [each for each in samplers if each.runs and each.summary]:
        drawn = " and ".join(each.summary for each in active)
        covered += f", {'nor do' if is_sought else 'nor in'} {drawn}"
        covered += "".join(f"; {each.outlook}" for each in active if each.outlook)
    notes = (*verdict.notes, *(info(note) for each in samplers for note in each.notes))
    stop = stop_in(verdict.reason)
    if stop is None:
        return replace(verdict, reason=f"{verdict.reason}; {covered}", notes=notes)
    advice = stop.advice
    if cause == "seconds":
        advice = "; allow more time"
        if not bounds.has_size_bound:
            advice += ", or bound it with within="
    stop = replace(stop, after=f"{stop.after}; {covered}", advice=advice)
    return replace(verdict, reason=stop.reason, notes=notes)
