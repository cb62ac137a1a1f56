"""After a pass under `eventual_synchrony()`, names the actions that it needs to keep coming.

`liveness/endless_actions.py` finds them. It gets its own cache of steps, and changes no verdict.
"""

from __future__ import annotations

from dataclasses import replace

from happysim.errors import HandlerDiffers, HappysimError
from happysim.model.external_control import children_stopped
from happysim.model.note import ENDLESS_ACTIONS, Note, assumption, info
from happysim.sandbox.watchdog import Watchdog, interruptible, suspended_watchdog
from happysim.search.runs.work import BUDGET_STUCK
from happysim.spec.liveness.fairness import unfair
from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from happysim.spec.suite import is_of_suite
from happysim.step.process import NodeProcess
from happysim.worlds.world_parts import HistoryNotKept

# Its share of the work of the main search, and of a time limit, which that may have used up.
_SHARE = 1 / 25
# The least and the most work, in the units of `StuckSearch`. The least gives a few dozen probes.
_WORK_MIN = 6000
_WORK_MAX = 100_000
# Under a time limit it gets at least so many seconds, which is ample for the least work.
_SECONDS_MIN = 2.0
# A call that lasts for so many seconds ends it.
_CALL_SECONDS = 10.0


def with_endless_actions(report: Report, bounds: Bounds) -> Report:
    """Return `report` with a note on each pass that needs some action to keep coming."""
    passing = [
        prop
        for prop, verdict in report.verdicts.items()
        if prop.is_of_liveness and prop.liveness.is_synchronous and not verdict.broken
    ]
    if not passing or not _applies(report, bounds):
        return report
    verdicts = dict(report.verdicts)
    try:
        for prop in passing:
            notes = _guarded_notes(prop, report, bounds)
            verdicts[prop] = replace(report[prop], notes=(*report[prop].notes, *notes))
    except KeyboardInterrupt:
        report = replace(report, stopped="interrupt")
    return replace(report, verdicts=verdicts)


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
    """Return the notes on `prop`. An error or a limit gives one that says what is unknown."""
    if bounds.budget is not None and bounds.budget.is_capped:
        return [_not_checked("the time ran out")]
    seconds = None
    if bounds.seconds is not None and bounds.has_time_limit:
        seconds = max(_SECONDS_MIN, _SHARE * bounds.seconds, bounds.seconds - report.seconds)
    watchdog = Watchdog(seconds, bounds.memory_mib, _CALL_SECONDS)
    try:
        with suspended_watchdog(), children_stopped(), watchdog, interruptible():
            names = _needed_actions(prop, report, bounds)
        return [_note(names)] if names else []
    except KeyboardInterrupt:
        if watchdog.ended is None:
            raise
        why = "the time or the memory ran out"
    except HandlerDiffers:
        raise
    except HappysimError as error:  # Its runs may leave the bounds of the main search.
        why = str(error).partition("\n")[0]
    return [_not_checked(why)]


def _not_checked(why: str) -> Note:
    return info(f"whether it needs an endless action was not checked: {why}")


def _needed_actions(prop: Property, report: Report, bounds: Bounds) -> list[str]:
    from happysim.search.liveness.endless_actions import EndlessActions  # noqa: PLC0415 - slow

    main_work = bounds.budget.work // BUDGET_STUCK if bounds.budget else report.steps
    work = min(_WORK_MAX, max(_WORK_MIN, int(_SHARE * main_work)))
    seed = getattr(bounds.by, "seed", None)
    own = Bounds(within=bounds.within, assuming=bounds.assuming, uses_up=True)

    def needed(history: bool) -> list[str]:
        scenario = report.scenario.with_new_tables()
        actions = EndlessActions(scenario, prop, replace(own, history=history), seed or 1)
        actions.search(work)
        return sorted(actions.needed)

    try:
        return needed(history=False)
    except HistoryNotKept:
        return needed(history=True)


def _note(names: list[str]) -> Note:
    subject = f"the action {names[0]} keeps"
    if len(names) > 1:
        subject = f"the actions {', '.join(names)} keep"
    text = f"{subject} coming (if users may stop, add {unfair(*names)} to fair=)"
    return assumption(f"it passes only because {text}", text, detail=ENDLESS_ACTIONS)
