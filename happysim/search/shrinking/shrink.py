"""`shrink`: minimizes a counterexample, by calling each shrinking algorithm that applies to it.

A random run of programs is first simplified by `programs.py`. Then `delta_debugger.py` makes the
schedule 1-minimal, and `shortest.py` searches exhaustively for a shorter one. If the bug is too
deep for that, `local_search.py` tries larger changes. Lassos go to `liveness/lassos.py` instead.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from happysim.model.choice import Choice
from happysim.model.external_control import children_stopped
from happysim.search.liveness.lassos import shrink_lasso
from happysim.search.schedule import initial_world
from happysim.search.shrinking.deadline import Deadline, survives_memory_error
from happysim.search.shrinking.delta_debugger import DeltaDebugger
from happysim.search.shrinking.local_search import EFFORT_MAX
from happysim.search.shrinking.programs import script_of, simplified
from happysim.search.shrinking.shortest import is_deep, shortest
from happysim.spec.policy import Policy
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken, Verdict

# Shorter schedules have little to gain from a local search.
_DEEP = 15
# The default limit on replayed steps.
_EFFORT_MAX = 2_000_000


@survives_memory_error
@children_stopped()
def shrink(
    broken: Verdict,
    *,
    progress: Callable[[tuple[Choice, ...]], None] | None = None,
    prove_worlds: int = 20_000,
    prove_by: Policy | None = None,
    effort_max: int = _EFFORT_MAX,
    seconds: float | None = None,
) -> Broken:
    """Shrink a counterexample until no single step can be removed (1-minimal), deterministically.

    The result has the fewest faults that were found, then the fewest steps. Among runs of equal
    length, up to 40 steps, it prefers the one with the fewest delayed messages. A message is
    delayed if, while it is in flight, a timer fires or its receiver gets a message sent later.
    The result is untimed, even if `broken` comes from a simulation. If `broken` is `shortest`, its
    steps are only reordered, and only if there are at most 200.

    A random run of programs first loses needless faults, overlaps and switches between threads.

    If a breadth-first search of 32,768 states cannot decide the property, and 15 or more steps are
    left, a local search follows. It removes needless elections and similar rounds by deleting,
    moving, replacing and inserting steps, and replays at most 150,000 steps. It is skipped for
    simulations, programs and external nodes.

    A lasso loses steps of its stem and of its cycle, and stays fair. No shorter lasso is searched
    for, and `progress` is not called.

    Args:
        broken: The verdict to shrink.
        progress: Called with each better schedule.
        prove_worlds: After shrinking, a breadth-first search of at most this many states looks for
            a shorter counterexample with no more faults. The verdict's `shortest` says whether
            that search was exhaustive. With 0, neither this search nor the local search runs.
        prove_by: A search strategy, such as `smt()`, to try if that search was not exhaustive.
        effort_max: The most steps to replay. If that is not enough, the result is the best
            schedule so far, and its `minimal` is false.
        seconds: A wall-clock limit. If it is reached, the result is the best schedule so far, and
            its `notes` say so.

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
    deadline = Deadline(seconds)
    if broken.cycle is not None:
        return deadline.noted(shrink_lasso(broken, effort_max, deadline))
    if broken.of.sort is Sort.EVENTUALLY:
        raise ValueError(
            f"{broken.of.name} is a liveness property that missed its deadline; a shorter untimed "
            "run would not show that, so there is nothing to shrink"
        )
    is_of_run, broken = script_of(broken) is not None, simplified(broken, deadline)
    search = DeltaDebugger(broken, progress, effort_max, deadline)
    best = search.shrunk()
    is_proved = best.shortest and len(search.best.schedule) == len(broken.schedule)
    if (best.minimal or is_of_run) and not is_proved:
        best = shortest(best, search.within, prove_worlds, prove_by, deadline)
        if best.schedule != search.best.schedule:
            if progress is not None:
                progress(best.schedule or ())
            best = DeltaDebugger(best, progress, _EFFORT_MAX, deadline).shrunk()
            best = replace(best, shortest=best.shortest or len(best.schedule or ()) <= 1)
    if prove_worlds > 0 and not broken.shortest and _is_worth_a_local_search(best):
        effort = min(EFFORT_MAX, effort_max - search.effort)
        if is_deep(best, search.within, deadline):
            best = DeltaDebugger(best, progress, _EFFORT_MAX, deadline).searched_locally(effort)
    return deadline.noted(best)


def _is_worth_a_local_search(best: Broken) -> bool:
    if best.shortest or not best.minimal or len(best.schedule) < _DEEP:
        return False
    tables = initial_world(best.of.scenario, best.start).tables
    has_slow_steps = tables.has_programs or tables.externals or tables.costly_slots
    # A simulation has a shrinker of its own, which keeps the times.
    is_timed = best.of.scenario.loose or any(choice.reading for choice in best.schedule)
    return not (has_slow_steps or is_timed)
