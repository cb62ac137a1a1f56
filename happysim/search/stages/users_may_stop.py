"""After a pass of liveness, names the actions and clients that it needs to keep coming.

That is a doubt, because such an action may be a user, who can stop, or a daemon. It is sought under
`eventual_synchrony()`, for `recovers` and after a simulation. The search of
`liveness/endless_actions.py` has its own cache of steps, and the same work and seed in each check.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from happysim.errors import HandlerDiffers, HappysimError
from happysim.model.client_role import is_waiting_client
from happysim.model.note import Note, doubt, unexplored
from happysim.search.stages.follow_up_limits import LimitReached, limited, unfinished
from happysim.spec.liveness.fairness import eventual_synchrony, unfair, weakly_fair
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import OwnNote, Report
from happysim.spec.scenario import Bounds
from happysim.spec.suite import is_of_suite
from happysim.step.process import NodeProcess
from happysim.step.script_process import ScriptProcess
from happysim.worlds.world_parts import HistoryNotKept

# Its work, in the units of `StuckSearch`. That is a few hundred probes.
_WORK = 50_000
# The scenario of a simulation is often large, so each unit takes longer.
_WORK_AFTER_SIMULATION = 10_000
_SEED = 1
_TITLE = "the search for an endless action"


def endless_action_notes(report: Report, bounds: Bounds) -> Iterator[OwnNote]:
    """Yield a doubt on each pass of `report` that needs some action to keep coming."""
    passing = [
        (prop, goal)
        for prop, verdict in report.verdicts.items()
        if not verdict.broken
        for goal in _goals_of(prop, bounds)
    ]
    if not passing or not _applies(report, bounds):
        return
    for prop, goal in passing:
        for note in _guarded_notes(goal, report, bounds, is_implied=goal is not prop):
            yield prop, note


def _goals_of(prop: Property, bounds: Bounds) -> list[Property]:
    """Return the properties under `eventual_synchrony()` that `prop` states or implies."""
    if capabilities(bounds.by).is_simulated:
        # A simulation takes every action, so `unfair` is not an answer.
        rules = (rule for rule in prop.liveness.rules if rule.how != "unfair")
        liveness = replace(prop.liveness, rules=(eventual_synchrony(), *rules))
        return [replace(prop, liveness=liveness)] if prop.sort is Sort.EVENTUALLY else []
    if prop.is_of_liveness and prop.liveness.is_synchronous:
        return [prop]
    return [recovery.as_liveness() for recovery in recoveries_in(prop)]


def _applies(report: Report, bounds: Bounds) -> bool:
    can = capabilities(bounds.by)
    if can.has_schedule or not (can.is_simulated or (can.uses_tables and report.worlds)):
        return False
    if report.stopped in ("interrupt", "memory") or report.has_hung:
        return False
    if is_of_suite(report.scenario):  # Its user cannot change the fairness.
        return False
    try:
        tables = report.scenario.tables
    except HappysimError:  # Only a simulation can run it.
        return False
    return not tables.has_programs and any(map(_has_users, tables.processes))


def _has_users(process: object) -> bool:
    if isinstance(process, NodeProcess):
        return bool(process.kind.happysim_handlers.actions) or is_waiting_client(process.kind)
    return isinstance(process, ScriptProcess)


def _guarded_notes(prop: Property, report: Report, bounds: Bounds, is_implied: bool) -> list[Note]:
    """Return the notes on `prop`. An error or a limit gives one that prevents a proof.

    If the user's property has only implied `prop`, it may need actions in a run without faults.
    """
    is_simulated = capabilities(bounds.by).is_simulated
    try:
        names = limited(partial(_needed_actions, prop, report, bounds, is_implied), report, bounds)
    except (HappysimError, LimitReached) as error:  # Its runs may leave the main search's bounds.
        if is_simulated:  # A simulation proves nothing, and may run what no search can.
            return []
        if isinstance(error, HandlerDiffers):
            raise
        return [unfinished(_TITLE, error)]
    return [_doubt_about(names, is_simulated)] if names else []


def _needed_actions(prop: Property, report: Report, bounds: Bounds, needs_fault: bool) -> list[str]:
    from happysim.search.liveness.endless_actions import EndlessActions  # noqa: PLC0415 - slow

    own = Bounds(within=bounds.within, assuming=bounds.assuming, uses_up=True)
    work = _WORK_AFTER_SIMULATION if capabilities(bounds.by).is_simulated else _WORK

    def needed(history: bool) -> list[str]:
        scenario = report.scenario.with_new_tables()
        limits = replace(own, history=history)
        actions = EndlessActions(scenario, prop, limits, _SEED, needs_fault=needs_fault)
        actions.search(work)
        return sorted(actions.needed)

    try:
        return needed(history=False)
    except HistoryNotKept:
        return needed(history=True)


def _doubt_about(names: list[str], is_simulated: bool) -> Note:
    subject = f"the action {names[0]} keeps"
    if len(names) > 1:
        subject = f"the actions {', '.join(names)} keep"
    where = "to fair= and check it by a search" if is_simulated else "to fair="
    answer = f"add {unfair(*names)} {where} if users may stop, or else {weakly_fair(*names)}"
    return doubt(unexplored(f"the goal is reached only because {subject} coming"), answer)
