"""Qualifies the verdicts of a search in which daemons were still active when a run stopped."""

from __future__ import annotations

from dataclasses import replace

from happysim.model.note import HORIZON, Note
from happysim.model.program_node import RunPhase
from happysim.search.property_checker import FALSE_AT_HORIZON
from happysim.search.runs.lazy_walk import events_in, moves_of
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict
from happysim.worlds.world import World

# Nodes beside the daemons may go on forever.
_STEPS_MAX = 10_000


def within_horizon(report: Report) -> Report:
    """Return `report` with the horizon of its daemons as a bound, if that has cut a run.

    A `quiescent` property that was false, but might have become true later, is `Unknown`.
    """
    if "worlds" not in vars(report.scenario) or report.scenario.tables.programs is None:
        return report
    programs = report.scenario.tables.programs
    notes = (note for note in report.held_fixed if isinstance(note, Note))
    horizon = next((note.brief for note in notes if note.detail == HORIZON), "")
    verdicts: dict[Property, Verdict] = {}
    for prop, verdict in report.verdicts.items():
        doubt = programs.unsettled.pop(prop, "")
        if doubt and not verdict.broken:
            verdicts[prop] = Unknown(prop, reason=doubt)
        else:
            verdicts[prop] = _bounded(verdict, horizon) if horizon else verdict
    return replace(report, verdicts=verdicts)


def _bounded(verdict: Verdict, horizon: str) -> Verdict:
    if isinstance(verdict, Holds) and verdict.schedule is None:
        return replace(verdict, bounds=" and ".join(filter(None, [verdict.bounds, horizon])))
    if isinstance(verdict, Broken) and verdict.schedule is None:
        return Unknown(verdict.of, reason=f"not reached within {horizon}")
    return verdict


def doubt_at_horizon(prop: Property, world: World) -> str:
    """Say so if `prop` is `quiescent`, and false where the horizon cuts a run from `world`.

    That run takes the first step that is no fault, for as long as only daemons are left.
    """
    if prop.sort is not Sort.QUIESCENT or prop.is_of_deadlock:
        return ""
    for _ in range(_STEPS_MAX):
        if world.happysim_phase() is not RunPhase.COUNTED:
            break
        events = (event for event in events_in(world) if not event[0].is_fault)
        steps = ((event[1], move) for event in events for move in moves_of(event) if not move.cost)
        slot, move = next(steps, (0, None))
        if move is None or move.raised is not None:
            break
        world = world.take(move.choice, slot, move)
    is_false = world.happysim_phase() is RunPhase.CUT and prop.judge(world) is not None
    return FALSE_AT_HORIZON if is_false else ""
