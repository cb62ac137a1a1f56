"""Simulated runs that look for a missed goal, if no search can continue the states.

The runs have fixed seeds. All faults end in them, and they get the overtime of `sim/overtime.py`.
"""

from __future__ import annotations

from collections.abc import Sequence

from happysim.model.note import NoteKind, as_notes
from happysim.sim.overtime import MAY_BE_STUCK, DefaultCalm
from happysim.sim.simulated_strategy import Simulated
from happysim.spec.policy import Policy
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.verdict import Broken

_RUNS = 20
# No further run begins after so many handler calls.
_STEPS_MAX = 20_000
# In simulated seconds: the longest period with faults, and the fault-free one before any overtime.
_UNTIL_MAX = 60.0
_CALM = 30.0


def runs_for_goals(by: Policy | None) -> Simulated:
    """Return the strategy of those runs. It has the fault plans of `by`, if that has any."""
    plans = getattr(by, "faults", ())
    until = min(getattr(by, "until", 0.0), _UNTIL_MAX) if plans else 0.0
    return Simulated(
        runs=_RUNS,
        until=until,
        faults=plans,
        calm=DefaultCalm(_CALM),
        core="all",
        workers=1,
        steps_max=_STEPS_MAX,
    )


def missed_goal(report: Report, goals: Sequence[Property]) -> str:
    """Say how a run of `report` has missed one of the `eventually` `goals`, or return ""."""
    for goal in goals:
        verdict = report[goal]
        if isinstance(verdict, Broken):
            return f"in a simulated run, {verdict.reason}"
    if any(note.detail == MAY_BE_STUCK for note in as_notes(report.warnings, NoteKind.WARNING)):
        return "a simulated run has not finished, although it may only be slow"
    return ""
