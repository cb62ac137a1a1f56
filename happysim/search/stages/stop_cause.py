"""Says in a report which limit has stopped its search, if the watchdog has enforced it."""

from __future__ import annotations

from dataclasses import replace

from happysim.model.note import Note, NoteKind
from happysim.sandbox.watchdog import Hang, Watchdog
from happysim.spec.report import Report
from happysim.spec.stop_reason import stop_in
from happysim.spec.verdict import Unknown, Verdict


def with_stop_cause(report: Report, watchdog: Watchdog) -> Report:
    """Return `report` with the time or memory limit as its cause, if `watchdog` stopped it.

    The search itself sees such a stop as an interrupt.
    """
    if report.stopped != "interrupt" or watchdog.ended is None:
        return report
    cause = watchdog.ended
    during = f", while {watchdog.during}" if watchdog.during else ""

    def reworded(verdict: Verdict) -> Verdict:
        if not isinstance(verdict, Unknown):
            return verdict
        stop = stop_in(verdict.reason)
        if stop is None:
            return replace(verdict, reason=verdict.reason + during)
        advice = "" if watchdog.during else stop.advice
        stop = replace(stop, cause=cause, after=stop.after + during, advice=advice)
        return replace(verdict, reason=stop.reason)

    verdicts = {prop: reworded(verdict) for prop, verdict in report.verdicts.items()}
    # These are not the end of a sample, so a pass by `unknown_passes` must mention them.
    warnings = ["a worker process died"] if cause == "worker" else []
    if isinstance(hang := watchdog.during, Hang):
        warnings.append(Note(NoteKind.WARNING, hang.warning, detail=hang))
    return replace(report, verdicts=verdicts, stopped=cause, warnings=(*report.warnings, *warnings))
