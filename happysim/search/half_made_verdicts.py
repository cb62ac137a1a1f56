"""Makes a sample of each violation that is only a thread's half-made update.

A search checks states alone, and only the run to a state shows that; see `half_made_updates.py`.
"""

from __future__ import annotations

from dataclasses import replace

from happysim.model.note import sampled
from happysim.search.half_made_updates import may_see_half_made_updates
from happysim.search.verdict_run import run_of
from happysim.spec.missing_proof import MissingProof, Remedy
from happysim.spec.report import Report
from happysim.spec.verdict import Broken, Unknown

FALSE_HALFWAY = MissingProof(
    "this invariant is false or unreadable halfway through a thread's update, and may hide a race",
    Remedy.EXEMPT_UPDATES,
)


def without_half_made_updates(report: Report) -> Report:
    """Return `report` with a sample in place of each violation that its run does not count."""
    verdicts = dict(report.verdicts)
    for prop, verdict in report.verdicts.items():
        if not (isinstance(verdict, Broken) and may_see_half_made_updates(prop)):
            continue
        if verdict.schedule and run_of(verdict).wrong is None:
            reason = sampled(FALSE_HALFWAY.cause, detail=FALSE_HALFWAY)
            verdicts[prop] = Unknown(prop, reason=reason)
    return replace(report, verdicts=verdicts)
