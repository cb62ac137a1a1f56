"""Decides whether a timing bug is still there, if an untimed replay cannot tell.

Without a clock any timer may fire at any moment, so an untimed replay still shows a timing bug
after it is fixed, and misses one if a step's text has changed. Here the code runs in virtual time
under the same faults.
"""

from __future__ import annotations

from happysim.errors import ScheduleError
from happysim.search.check import check
from happysim.search.schedule import Run, first_world, follow
from happysim.sim.policy import Simulated
from happysim.sim.replay.guide import Guide
from happysim.sim.scripted import replay_in_time
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Broken
from happysim.trace.file.format import Trace
from happysim.trace.timed.guided import again, course_of, guide_of, trips_of

# Where the code has changed, what is drawn anew may hide a mistake: so many runs are made.
_RUNS_MAX = 5


def judged_in_time(trace: Trace, prop: Property, run: Run, exact: bool) -> Run | None:
    """The run of a trace if it breaks its property in time too, else another that does, or None.

    `run` is what its choices do now without a clock, and `exact` whether that is as recorded. It is
    returned as it is where time has no say in it, and for a witness.
    """
    policy = prop.scenario.bounds.by
    is_simulated = type(policy) is Simulated
    has_a_say = trace.is_in_time or (trace.loose and is_simulated)
    # An error of a handler is one at any time.
    if prop.sort is Sort.REACHABLE or prop.scenario.errors is not None or not has_a_say:
        return run
    if trace.is_in_time:
        found = _again(trace, prop, run, exact)
        if found is not None:
            return run if exact and run.wrong is not None else found
        if not is_simulated:
            return run if run.wrong is None or (exact and _happens(trace, prop, run)) else None
    if exact and run.wrong is None:
        return run
    # Without times, or with a fault of one's own, which no trace describes, the scenario's own runs
    # in time decide.
    found = _found(prop)
    if found is None:
        return run if run.wrong is None else None
    return found if run.wrong is None else run


def _again(trace: Trace, prop: Property, run: Run, exact: bool) -> Run | None:
    """The recorded run again, with the code as it is now; None where nothing is wrong in it."""
    world = run.worlds[0]
    # A demand that may come true in time is met; so one run in which it does is enough.
    for seed in range(1 if prop.sort is Sort.EVENTUALLY else _RUNS_MAX):
        guide = guide_of(trace, world)
        if exact and trace.course is None:
            # An older trace does not say when messages were sent; what they do now does.
            guide = Guide(run.schedule, trips_of(run))
        made = again(world, prop, guide, trace.course or course_of(guide.schedule), seed)
        if made.wrong is not None:
            return follow(world, made.schedule, prop, skip_missing=True)
    return None


def _found(prop: Property) -> Run | None:
    """A run in time of the scenario itself that breaks a property; None where it makes none."""
    scenario = Scenario(prop.scenario.function, prop.scenario.arguments)
    verdict = check(prop.over(scenario, prop.name))
    if not isinstance(verdict, Broken) or verdict.schedule is None:
        return None
    world = first_world(verdict.of.scenario, verdict.start)
    return follow(world, verdict.schedule, verdict.of)


def _happens(trace: Trace, prop: Property, run: Run) -> bool:
    """True where a schedule can happen in time as it stands, and breaks its property there."""
    complete = trace.course is not None
    try:
        made = replay_in_time(run.worlds[0], run.schedule, prop, complete=complete)
    except ScheduleError:
        return False
    return made.broken is not None
