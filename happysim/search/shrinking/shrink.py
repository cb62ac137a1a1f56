"""`shrink`: minimizes a counterexample, by calling each shrinking algorithm that applies to it.

A simulated run that depends on its times, a run under a `Timing` and a lasso (a run that ends in a
cycle) each have a shrinker of their own. Any other run goes through the stages of `shrink_untimed`:

1. `programs.py` simplifies a random run of programs.
2. `delta_debugger.py` deletes steps, until none can be deleted alone. The run is then `minimal`.
3. `shortest.py` searches exhaustively for a shorter run. If that search ends, it is `shortest`.
4. If it does not end, `local_search.py` tries larger changes.
5. The delta debugger reorders the steps, so that they are easier to read.

Each result is validated. If it is not a counterexample, an earlier one is returned.
"""

from __future__ import annotations

from collections.abc import Callable

from happysim.model.choice import Choice, Kind
from happysim.model.external_control import children_stopped
from happysim.sandbox.intercept import patched
from happysim.search.liveness.lassos import run_of, shrink_lasso
from happysim.search.shrinking.deadline import Deadline, survives_memory_error
from happysim.search.shrinking.untimed import EFFORT_MAX, UntimedShrinker
from happysim.search.timing.early_timers import with_timer_note
from happysim.search.validation import first_valid, is_under_timing
from happysim.spec.policy import Policy
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken, Verdict
from happysim.worlds.timed_world import TimedWorld

_Progress = Callable[[tuple[Choice, ...]], None]


@survives_memory_error
@patched()
@children_stopped()
def shrink(
    broken: Verdict,
    *,
    progress: Callable[[tuple[Choice, ...]], None] | None = None,
    prove_worlds: int = 20_000,
    prove_by: Policy | None = None,
    effort_max: int = EFFORT_MAX,
    seconds: float | None = None,
    quick: bool = False,
) -> Broken:
    """Shrink a counterexample until no single step can be removed (1-minimal), deterministically.

    The result has the fewest faults that were found, and then the fewest steps. How it is found
    depends on the kind of run:

    1. A simulated run that depends on its times or on a program's random draws goes to
       `shrink_in_time`, and keeps them. Any other simulated run loses its times, and is of kind 4.
    2. A run under a `Timing` stays one that the timing allows, with exact clocks and quick messages
       if the violation permits. It is not proved minimal.
    3. A lasso loses steps of its stem and of its cycle, and stays fair. It gets the local search of
       kind 4, but is not proved shortest, and `progress` is not called.
    4. Any other run loses steps, and an exhaustive search looks for a shorter one. If that does not
       end, a local search removes needless elections, clients and reconfigurations.

    Note:
        Among runs of equal length, up to 40 steps, it prefers the one with the fewest delayed
        messages: those that are in flight while a timer fires or a later message overtakes them.
        If `broken` is `shortest`, it is only reordered, and only if it has at most 200 steps.
        The local search skips programs, external nodes and handlers that read clocks. A random run
        of programs first loses needless faults, clients, calls and idle periods.

    Args:
        broken: The verdict to shrink.
        progress: Called with each better schedule.
        prove_worlds: After shrinking, a breadth-first search of at most this many states looks for
            a shorter counterexample with no more faults. The verdict's `shortest` says whether
            that search was exhaustive. With 0, neither this search nor the local search runs. A
            large state counts as several.
        prove_by: A search strategy, such as `smt()`, to try if that search was not exhaustive.
        effort_max: The most steps to replay. If that is not enough, the result is the best
            schedule so far, and its `minimal` is false. It does not limit the work on a shorter
            run that `prove_worlds` finds, or that of `shrink_in_time`.
        seconds: A wall-clock limit. If it is reached, the result is the best schedule so far, and
            its `notes` say so.
        quick: End each costly pass soon after its last gain, as `happysim check` and pytest do.

    Raises:
        ValueError: If the verdict is not `Broken` or has no schedule, if it is a missed deadline
            of a liveness property, or if the schedule no longer violates the property.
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
        shrunk = _shrink_timed(broken, progress, effort_max, deadline)
        return deadline.noted(first_valid(shrunk, broken))
    if broken.cycle is not None:
        searches_locally = prove_worlds > 0
        shrunk = shrink_lasso(broken, effort_max, deadline, searches_locally)
        return deadline.noted(first_valid(shrunk, broken))
    if broken.of.sort is Sort.EVENTUALLY:
        raise ValueError(
            f"{broken.of.name} is a liveness property that missed its deadline; a shorter untimed "
            "run would not show that, so there is nothing to shrink"
        )
    return shrink_untimed(broken, deadline, prove_worlds, effort_max, progress, prove_by)


def _needs_simulation(broken: Broken) -> bool:
    """Return whether `broken` is a simulated run whose violation depends on its times or draws."""
    scenario = broken.of.scenario
    schedule = broken.schedule
    # The scenario of a simulated run is `loose`, and each of its steps has a time.
    if not (scenario.loose and schedule and schedule[0].at is not None):
        return False
    if scenario.tables.declared.timing is not None:
        return True
    # Only a simulation can fail by waiting, or replay a program's random draws.
    if schedule[-1].kind is Kind.WAIT or any(choice.drawing for choice in schedule):
        return True
    if broken.of.sort is Sort.EVENTUALLY:  # A missed deadline is not shrunk; `shrink` says so.
        return False
    worlds = run_of(broken).worlds
    return any(isinstance(world, TimedWorld) and world.is_time_read for world in worlds)


def _shrink_timed(
    broken: Broken, progress: _Progress | None, effort_max: int, deadline: Deadline
) -> Broken:
    """Shrink a run that a search has found under a `Timing`, to one that the timing allows."""
    from happysim.search.timing.shrink import shrink_under_timing  # noqa: PLC0415 - seldom used
    from happysim.search.timing.stuck_runs import shrink_stuck  # noqa: PLC0415 - seldom used

    if broken.cycle is None:
        return shrink_under_timing(broken, progress, effort_max, deadline)
    return shrink_stuck(broken, progress, effort_max, deadline)


def shrink_untimed(
    broken: Broken,
    deadline: Deadline,
    prove_worlds: int,
    effort_max: int,
    progress: _Progress | None = None,
    prove_by: Policy | None = None,
) -> Broken:
    """Shrink the counterexample `broken` to a safety property, ignoring time; see `shrink`."""
    shrinker = UntimedShrinker(broken, deadline, effort_max, progress)
    shrinker.simplify_programs()
    after_deleting = shrinker.delete_steps()
    shrinker.search_exhaustively(prove_worlds, prove_by)
    if prove_worlds > 0:
        shrinker.search_locally()
    reordered = shrinker.reorder_steps()

    valid = first_valid(reordered, after_deleting, broken)
    valid = deadline.noted(valid)  # A note says if the time ran out.
    return with_timer_note(valid)  # Another says if the timers' declared delays rule the run out.
