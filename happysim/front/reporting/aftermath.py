"""Continues a stuck run over the steps that do the damage."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from itertools import pairwise

from happysim.errors import ScheduleError
from happysim.model.choice import Choice
from happysim.search.schedule import Run, follow_under, worlds_along
from happysim.search.verdict_run import run_of
from happysim.spec.liveness.stall import AFTERMATH_MAX
from happysim.spec.property import Sort
from happysim.spec.run_rules import RunKind, RunRules
from happysim.spec.verdict import Broken, Verdict
from happysim.trace.changes import changes
from happysim.trace.render.folding import summary_of
from happysim.trace.render.timed_facts import seconds

# A simulated run that misses its goal is followed for so many more steps.
_LATER_MAX = 300
# One of programs is drawn to its end if it falls silent within so many.
_SILENT_AFTER_MAX = 30


def with_aftermath(run: Run, verdict: Verdict) -> Run:
    """Return `run`, that of `verdict`, continued until its nodes have settled if it is stuck.

    A state is dead as soon as the damage is certain, which is often before it is done.
    """
    if run.stall is None and isinstance(verdict, Broken) and verdict.of.sort is Sort.EVENTUALLY:
        return _simulated_further(run, verdict)
    if run.stall is None or not run.stall.aftermath:
        return run
    schedule = (*run.schedule, *run.stall.aftermath)
    if run.kind.has_times:  # It leaves out an ignored delivery that has no time.
        whole = follow_under(RunRules(run.kind), run.worlds[0], schedule)
        schedule = whole.schedule
        worlds = whole.worlds
    else:
        worlds = worlds_along(run.worlds[0], schedule)
    unseen = run.stall.settled if len(run.stall.aftermath) >= AFTERMATH_MAX else ()
    stall = replace(run.stall, aftermath=(), settled=unseen)
    return replace(run, schedule=schedule, worlds=worlds, stall=stall)


def _simulated_further(run: Run, verdict: Broken) -> Run:
    """Continue `run` as its replay does, up to the last change that does not repeat.

    The reason of the result says what follows. A run of programs has no fields to compare, so it
    is continued only if it soon falls silent.
    """
    world, course, size = run.worlds[0], verdict.course, len(run.schedule)
    if course is None or not 0 < size <= AFTERMATH_MAX:
        return run
    if run.kind is not RunKind.SIMULATED:
        return run
    from happysim.sim.replay.guide import Guide  # noqa: PLC0415
    from happysim.trace.timed.guided import guided_replay, steps_after, trips_of, with_arrivals  # noqa: PLC0415
    from happysim.trace.timed.order_edits import sort_of  # noqa: PLC0415

    guide = Guide(run.schedule, with_arrivals(trips_of(run, course.ends), course), course.ends)
    has_programs = world.tables.has_programs
    steps_max = size + (_SILENT_AFTER_MAX if has_programs else _LATER_MAX)
    made = guided_replay(world, verdict.of, guide, course, steps_max=steps_max, decides=False)
    if made.wrong is None and len(made.schedule) < steps_max:
        return run
    later = steps_after(run.schedule, run.schedule[-1].at or 0, made)
    try:
        if has_programs:
            return run if made.is_too_long else _to_silence(run, verdict, later)
        whole = follow_under(verdict.rules, world, (*run.schedule, *later))
    except ScheduleError:  # The replay has ordered simultaneous steps in another way.
        return run
    pairs = zip(whole.schedule[size:], pairwise(whole.worlds[size:]), strict=False)
    effects = [{(sort_of(of), e.node, e.field) for e in changes(*pair)} for of, pair in pairs]
    late = Counter(each for some in effects[len(effects) // 2 :] for each in some)
    rare = (at for at, some in enumerate(effects, 1) if any(late[each] < 2 for each in some))
    end = size + max(rare, default=0)
    if rest := whole.schedule[end:]:
        then = f"Then, up to {seconds(rest[-1].at or 0)}: {summary_of(rest)}"
        run = replace(run, wrong=f"{run.wrong}\n{then}")
    return replace(run, schedule=whole.schedule[:end], worlds=whole.worlds[: end + 1])


def _to_silence(run: Run, verdict: Broken, later: tuple[Choice, ...]) -> Run:
    """Return `run`, the run of programs of `verdict`, with its last steps, `later`."""
    if not later:
        return run
    whole = run_of(replace(verdict, schedule=(*run.schedule, *later)))
    if len(whole.worlds) != len(run.worlds) + len(later):
        return run
    return replace(run, schedule=whole.schedule, worlds=whole.worlds)
