"""Replays the schedule of a verdict, to get the run that reports and traces show."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from happysim.content.garbage_collection import no_collection
from happysim.search.convergence.endings import to_its_end
from happysim.search.liveness.lassos import lasso_run
from happysim.search.liveness.walk import Lasso
from happysim.search.programs.server_texts import ReadingServers
from happysim.search.programs.single_run import as_single_run
from happysim.search.run_checker import checker_of
from happysim.search.schedule import Run, follow_under, initial_world
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.suite import SERVER_VALUES
from happysim.spec.verdict import Broken, Holds


def run_of(verdict: Broken | Holds) -> Run:
    """Replay the schedule of `verdict`, and return the run."""
    return as_single_run(verdict.of, partial(_run_of, verdict))


def _run_of(verdict: Broken | Holds) -> Run:
    world, schedule = initial_world(verdict.of.scenario, verdict.start), verdict.schedule or ()
    if isinstance(verdict, Broken) and verdict.cycle is not None:
        lasso = Lasso(schedule, verdict.reason, verdict.cycle, verdict.hot, verdict.stall)
        return lasso_run(verdict.rules, world, lasso)
    with no_collection(world.tables.has_programs):
        take = partial(follow_under, verdict.rules.unconstrained(), world, schedule)
        checker = checker_of(verdict.of)
        read = SERVER_VALUES.of(verdict.of.scenario.function)
        if read is not None and world.tables.has_programs and verdict.rules.kind.has_times:
            checker = ReadingServers(checker, read)
        run = take(verdict.of, checker=checker)
    run = to_its_end(run, take)
    if run.kind.has_times and isinstance(verdict, Broken) and verdict.course is not None:
        run = replace(run, arrivals=verdict.course.arrivals)
    stalls = (each.stall_at(run.world) for each in recoveries_in(verdict.of) if run.wrong)
    return replace(run, stall=next(filter(None, stalls), None))
