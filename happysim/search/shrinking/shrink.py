"""`shrink`: minimizes a counterexample, by calling each shrinking algorithm that applies to it.

A random run of programs is first simplified by `programs.py`. Then `delta_debugger.py` makes the
schedule 1-minimal, and `shortest.py` searches exhaustively for a shorter one. If that decides
nothing, `local_search.py` tries larger changes. Lassos go to `liveness/lassos.py` instead.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from math import ceil

from happysim.model.choice import Choice, Kind
from happysim.model.external_control import children_stopped
from happysim.sandbox.intercept import patched
from happysim.search.liveness.lassos import run_of, shrink_lasso
from happysim.search.runs.work import state_weight
from happysim.search.shrinking.deadline import Deadline, survives_memory_error
from happysim.search.shrinking.delta_debugger import DeltaDebugger
from happysim.search.shrinking.local_search import EFFORT_MAX, suits_local_search
from happysim.search.shrinking.programs import script_of, simplified
from happysim.search.shrinking.shortest import shortest
from happysim.search.timing.early_timers import with_timer_note
from happysim.search.validation import first_valid, is_under_timing
from happysim.spec.policy import Policy
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken, Verdict
from happysim.worlds.timed_world import TimedWorld

# The default limit on replayed steps.
_EFFORT_MAX = 2_000_000


@survives_memory_error
@patched()
@children_stopped()
def shrink(
    broken: Verdict,
    *,
    progress: Callable[[tuple[Choice, ...]], None] | None = None,
    prove_worlds: int = 20_000,
    prove_by: Policy | None = None,
    effort_max: int = _EFFORT_MAX,
    seconds: float | None = None,
    quick: bool = False,
) -> Broken:
    """Shrink a counterexample until no single step can be removed (1-minimal), deterministically.

    The result has the fewest faults that were found, then the fewest steps. Among runs of equal
    length, up to 40 steps, it prefers the one with the fewest delayed messages. A message is
    delayed if, while it is in flight, a timer fires or its receiver gets a message sent later.
    The result is untimed, even if `broken` comes from a simulation. If `broken` is `shortest`, its
    steps are only reordered, and only if there are at most 200.

    Under a `Timing`, the result is a timed run that the timing allows, and is not proved minimal.
    Its clocks are exact and its messages quick, unless the violation needs otherwise. A simulated
    run goes to `shrink_in_time` under a `Timing`, if its property reads the time, or if its
    programs draw random numbers.

    A random run of programs first loses needless faults, clients, calls and idle periods.

    Unless the result is proved shortest, a local search follows. It removes needless elections,
    clients and reconfigurations by deleting, moving, replacing and inserting steps, for a fixed
    amount of work. It is skipped for programs, external nodes and handlers that read clocks.

    A lasso loses steps of its stem and of its cycle, and stays fair. It gets the local search too,
    but is not proved shortest, and `progress` is not called.

    Args:
        broken: The verdict to shrink.
        progress: Called with each better schedule.
        prove_worlds: After shrinking, a breadth-first search of at most this many states looks for
            a shorter counterexample with no more faults. The verdict's `shortest` says whether
            that search was exhaustive. With 0, neither this search nor the local search runs. A
            large state counts as several.
        prove_by: A search strategy, such as `smt()`, to try if that search was not exhaustive.
        effort_max: The most steps to replay. If that is not enough, the result is the best
            schedule so far, and its `minimal` is false.
        seconds: A wall-clock limit. If it is reached, the result is the best schedule so far, and
            its `notes` say so.
        quick: End each costly pass soon after its last gain, as `happysim check` and pytest do.

    Raises:
        ValueError: If the verdict is not `Broken` or has no schedule, or if the schedule no longer
            violates the property.
    """
    if not isinstance(broken, Broken):
        raise ValueError(f"{broken!r} is not broken, so there is nothing to shrink")
    if broken.schedule is None:
        raise ValueError(
            f"{broken.of.name} failed because no reachable state satisfies it, so there is no "
            "schedule to shrink"
        )
    deadline = Deadline(seconds, quick)
    if _needs_simulation(broken):
        from happysim.trace.timed.shrink import shrink_in_time  # noqa: PLC0415 - it imports this

        return shrink_in_time(broken, progress=progress, seconds=seconds, quick=quick)
    if is_under_timing(broken):
        from happysim.search.timing.shrink import shrink_under_timing  # noqa: PLC0415 - seldom used
        from happysim.search.timing.stuck_runs import shrink_stuck  # noqa: PLC0415 - seldom used

        in_time = shrink_under_timing if broken.cycle is None else shrink_stuck
        shrunk = in_time(broken, progress, effort_max, deadline)
        return deadline.noted(first_valid(shrunk, broken))
    if broken.cycle is not None:
        lasso = shrink_lasso(broken, effort_max, deadline, prove_worlds > 0)
        return deadline.noted(first_valid(lasso, broken))
    if broken.of.sort is Sort.EVENTUALLY:
        raise ValueError(
            f"{broken.of.name} is a liveness property that missed its deadline; a shorter untimed "
            "run would not show that, so there is nothing to shrink"
        )
    return shrink_untimed(broken, deadline, prove_worlds, effort_max, progress, prove_by)


def _needs_simulation(broken: Broken) -> bool:
    """Return whether `broken` is a simulated run that would not be one without its times."""
    scenario, schedule = broken.of.scenario, broken.schedule
    if not (scenario.loose and schedule and schedule[0].at is not None):
        return False
    if scenario.tables.declared.timing is not None:
        return True
    if schedule[-1].kind is Kind.WAIT or any(choice.drawing for choice in schedule):
        return True
    worlds = () if broken.of.sort is Sort.EVENTUALLY else run_of(broken).worlds
    return any(isinstance(each, TimedWorld) and each.is_time_read for each in worlds)


def shrink_untimed(
    broken: Broken,
    deadline: Deadline,
    prove_worlds: int,
    effort_max: int,
    progress: Callable[[tuple[Choice, ...]], None] | None = None,
    prove_by: Policy | None = None,
) -> Broken:
    """Shrink the counterexample `broken` to a safety property, ignoring time; see `shrink`."""
    found, is_of_run, broken = broken, script_of(broken) is not None, simplified(broken, deadline)
    if progress is not None and broken.schedule != found.schedule:
        progress(broken.schedule)
    search = DeltaDebugger(broken, progress, effort_max, deadline)
    best = deleted = search.shrunk(reorders=False)
    is_proved = best.shortest and len(best.schedule) == len(broken.schedule)
    if (best.minimal or is_of_run) and not is_proved:
        states = ceil(prove_worlds / state_weight(best.of, search.best.world))
        best = shortest(best, search.within, states, prove_by, deadline)
        if best.schedule != search.best.schedule:
            if progress is not None:
                progress(best.schedule)
            search = DeltaDebugger(best, progress, _EFFORT_MAX, deadline)
    may_be_longer = best.minimal and not (best.shortest or broken.shortest)
    if prove_worlds > 0 and may_be_longer and suits_local_search(search.world, best.schedule):
        search.search_locally(min(EFFORT_MAX, effort_max - search.effort))
    last = search.shrunk()
    last = replace(last, shortest=best.shortest or len(last.schedule) <= 1)
    last = replace(last, search_size=found.search_size)
    return with_timer_note(deadline.noted(first_valid(last, deleted, found)))
