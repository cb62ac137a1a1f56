"""Checks another property of a scenario on the run of a counterexample."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim.errors import HappysimError
from happysim.search.convergence.endings import with_continuation
from happysim.search.liveness.lassos import follow_stall, lasso_of
from happysim.search.programs.single_run import as_single_run
from happysim.search.schedule import Run, follow_under, initial_world
from happysim.search.timing.liveness import stuck_run
from happysim.spec.property import Property, Sort
from happysim.spec.run_rules import RunKind
from happysim.spec.suite import idle_in
from happysim.spec.verdict import Broken
from happysim.trace.file.record import trace_of


def violation_on(shown: Broken, prop: Property) -> Broken | None:
    """Return the counterexample to `prop` that the run of `shown` contains, or None.

    Both must be over the same scenario function. The result ends at the first violation of `prop`.
    """
    # A simulation draws arguments of the scenario for each run.
    scenario = shown.of.scenario
    if prop.sort is Sort.EVENTUALLY and idle_in(scenario):
        return None  # The goal may need those clients.
    if scenario.has_failure_rules or prop.scenario.has_failure_rules:
        return None  # Such a run is confirmed for its own property only.
    if (scenario.arguments, scenario.loose) != (prop.scenario.arguments, prop.scenario.loose):
        prop = replace(prop, scenario=scenario, case_of=prop)
    try:
        run = as_single_run(prop, lambda: _run_with(shown, prop))
    except HappysimError:
        return None  # The run is not one that `prop` can be checked on; it keeps its own.
    if run is None or run.wrong is None or run.wrong in (prop.scenario.errors or {}):
        return None
    course = shown.course
    if course and (run.schedule != shown.schedule or prop.sort is not shown.of.sort):
        course = replace(course, ends=(), calm=None)
    ending: dict[str, Any] = {"cycle": run.cycle, "hot": run.hot, "stall": run.stall}
    found = replace(shown, of=prop, reason=run.wrong, schedule=run.schedule, **ending)
    found = replace(found, shortest=False, minimal=False, course=course, continuation=0)
    return with_continuation(found)


def _run_with(shown: Broken, prop: Property) -> Run | None:
    """Return the run of `shown` as checked against `prop`, or None if it says nothing about it."""
    world, schedule = initial_world(prop.scenario, shown.start), shown.schedule
    rules = shown.rules
    if not prop.is_of_liveness:
        return follow_under(rules.unconstrained(), world, schedule, prop)
    if shown.cycle is not None:
        if rules.kind is RunKind.TIMED:
            run = stuck_run(rules, world, prop, schedule, 0)
        elif shown.stall is not None and prop.liveness.is_synchronous:
            run = follow_stall(rules, world, schedule, prop)
        else:
            run = lasso_of(Run(schedule, (world,), kind=rules.kind), prop)
        return run if run is not None and run.schedule == schedule else None
    if shown.course is None or not prop.sort is shown.of.sort is Sort.EVENTUALLY:
        return None
    # A goal is missed over a period, so the simulation must be repeated.
    from happysim.trace.timed.guided import guide_of, guided_replay  # noqa: PLC0415

    made = guided_replay(world, prop, guide_of(trace_of(shown), world), shown.course)
    is_same = made.schedule[: len(schedule)] == schedule[: len(made.schedule)]
    return Run(schedule, (world,), made.wrong, kind=rules.kind) if is_same else None
