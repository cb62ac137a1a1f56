"""The doubts about a handler or a class that neither a scenario nor the others of its file use."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from happysim.model.note import Note
from happysim.search.vacuity.absent_classes import absent_class_doubt, absent_classes, classes_in
from happysim.search.vacuity.idle_fault_options import idle_option_doubts
from happysim.search.vacuity.idle_handlers import idle_handlers, idle_receivers
from happysim.search.vacuity.impossible_disk_faults import disk_fault_doubts
from happysim.search.vacuity.notes import passing_in, starts_of
from happysim.search.vacuity.other_scenarios import OtherScenarios, Search
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Holds
from happysim.worlds.world import World


def unused_code_doubts(
    report: Report, properties: Sequence[Property], bounds: Bounds, search: Search
) -> Iterator[Note]:
    """Yield the doubts about idle options and handlers, and about absent classes."""
    passing = passing_in(report, properties)
    if not passing:
        return
    starts = starts_of(report)
    if not starts:
        return
    yield from idle_option_doubts(report, starts[0])
    is_complete = _has_seen_runs_in_bound(report, passing, bounds, starts[0])
    yield from disk_fault_doubts(report, starts[0], is_complete)
    # Each scenario of a suite tests only a part of the code, and `required.py` looks at them all.
    if starts[0].tables.has_programs or is_of_suite(report.scenario):
        return
    idle = []
    if _has_seen_all_runs(report, passing, bounds, starts[0]):
        idle = list(idle_receivers(report, starts[0]))
        # If a class gets no message at all, the broadcast is the reason.
        explained = {title for each in idle for title in each.handlers}
        found = idle_handlers(report, classes_in(starts))
        idle += [each for each in found if explained.isdisjoint(each.handlers)]
    invariants = [prop for prop in passing if prop.sort is not Sort.REACHABLE]
    absent = [(prop, kind) for prop in invariants for kind in absent_classes(prop, starts)]
    if not (idle or absent):
        return
    others = OtherScenarios(report.scenario, properties)
    for prop, kind in absent:
        if not others.may_read(kind):
            yield absent_class_doubt(prop, kind, starts)
    for owner, handlers, note in idle:
        if not others.may_run(owner, handlers, search):
            yield note


def _has_seen_runs_in_bound(
    report: Report, properties: Sequence[Property], bounds: Bounds, start: World
) -> bool:
    """Return whether `report` has a proof that covers all runs inside the user's `within`."""
    if is_of_suite(report.scenario) or bounds.max_depth is not None:
        return False
    return any(report[prop].holds and _follows_runs(prop, start) for prop in properties)


def _has_seen_all_runs(
    report: Report, properties: Sequence[Property], bounds: Bounds, start: World
) -> bool:
    """Return whether a handler that has not run in `report` never does."""
    if not report.complete or start.tables.gap:
        return False
    if start.tables.has_prefix or bounds.assuming is not None:
        return False  # The user has ruled out some runs.
    for prop in properties:
        verdict = report[prop]
        if isinstance(verdict, Holds) and verdict.exhaustive and _follows_runs(prop, start):
            return True
    return False


def _follows_runs(prop: Property, start: World) -> bool:
    """Return whether the search for `prop` sees whole runs from `start`.

    It does not if it stops where the goal is reached, or if a `view` merges states.
    """
    liveness = prop.liveness
    ends_at_goal = not (liveness.when or liveness.stays or any(start.tables.budgets))
    if prop.sort is Sort.REACHABLE or (prop.sort is Sort.EVENTUALLY and ends_at_goal):
        return False
    return not liveness.view
