"""After a pass under `eventual_synchrony()`, names the actions that it needs to keep coming.

That is a doubt, because such an action may be a user, who can stop, or a daemon. The search of
`liveness/endless_actions.py` has its own cache of steps, and the same work and seed in each check.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from happysim.errors import HandlerDiffers, HappysimError
from happysim.model.note import Note, doubt, unexplored
from happysim.search.stages.follow_up_limits import LimitReached, limited, unfinished
from happysim.spec.liveness.fairness import unfair, weakly_fair
from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.report import OwnNote, Report
from happysim.spec.scenario import Bounds
from happysim.spec.suite import is_of_suite
from happysim.step.process import NodeProcess
from happysim.worlds.world_parts import HistoryNotKept

# Its work, in the units of `StuckSearch`. That is a few hundred probes.
_WORK = 50_000
_SEED = 1
_TITLE = "the search for an endless action"


def endless_action_notes(report: Report, bounds: Bounds) -> Iterator[OwnNote]:
    """Yield a doubt on each pass of `report` that needs some action to keep coming."""
    passing = [
        prop
        for prop, verdict in report.verdicts.items()
        if prop.is_of_liveness and prop.liveness.is_synchronous and not verdict.broken
    ]
    if not passing or not _applies(report, bounds):
        return
    for prop in passing:
        for note in _guarded_notes(prop, report, bounds):
            yield prop, note


def _applies(report: Report, bounds: Bounds) -> bool:
    can = capabilities(bounds.by)
    if can.is_simulated or can.has_schedule or not can.uses_tables:
        return False
    if report.stopped in ("interrupt", "memory") or report.has_hung or not report.worlds:
        return False
    if is_of_suite(report.scenario):  # Its user cannot change the fairness.
        return False
    nodes = (node for node in report.scenario.tables.processes if isinstance(node, NodeProcess))
    return any(node.kind.happysim_handlers.actions for node in nodes)


def _guarded_notes(prop: Property, report: Report, bounds: Bounds) -> list[Note]:
    """Return the notes on `prop`. An error or a limit gives one that prevents a proof."""
    try:
        names = limited(partial(_needed_actions, prop, report, bounds), report, bounds)
    except HandlerDiffers:
        raise
    except (HappysimError, LimitReached) as error:  # Its runs may leave the main search's bounds.
        return [unfinished(_TITLE, error)]
    return [_doubt_about(names)] if names else []


def _needed_actions(prop: Property, report: Report, bounds: Bounds) -> list[str]:
    from happysim.search.liveness.endless_actions import EndlessActions  # noqa: PLC0415 - slow

    own = Bounds(within=bounds.within, assuming=bounds.assuming, uses_up=True)

    def needed(history: bool) -> list[str]:
        scenario = report.scenario.with_new_tables()
        actions = EndlessActions(scenario, prop, replace(own, history=history), _SEED)
        actions.search(_WORK)
        return sorted(actions.needed)

    try:
        return needed(history=False)
    except HistoryNotKept:
        return needed(history=True)


def _doubt_about(names: list[str]) -> Note:
    subject = f"the action {names[0]} keeps"
    if len(names) > 1:
        subject = f"the actions {', '.join(names)} keep"
    answer = f"add {unfair(*names)} to fair= if users may stop, or else {weakly_fair(*names)}"
    return doubt(unexplored(f"the goal is reached only because {subject} coming"), answer)
