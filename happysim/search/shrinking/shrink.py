"""`shrink`: minimizes a counterexample.

A schedule determines its run. So each shrinker edits the schedule, replays it, and keeps the edit
if it still has the same failure. The edits that are valid depend on the kind of run, and `shrink`
chooses the shrinker for that kind. The usual one is `shrink_untimed`, at the end of this file.

`first_valid` then replays each result independently. If a shrinker has a bug and its result is not
a counterexample, an earlier one is returned.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from enum import Enum, auto

from happysim.content.wrong_calls import explained
from happysim.model.choice import Choice, Kind
from happysim.model.external_control import children_stopped
from happysim.sandbox.intercept import patched
from happysim.search.convergence.endings import with_continuation, without_continuation
from happysim.search.liveness.lassos import shrink_lasso
from happysim.search.shrinking.deadline import TOO_COSTLY, Deadline, survives_memory_error
from happysim.search.shrinking.other_failures import with_other_failures
from happysim.search.shrinking.same_failure import SameFailure
from happysim.search.shrinking.untimed import EFFORT_MAX, UntimedShrinker
from happysim.search.timing.early_timers import with_timer_note
from happysim.search.validation import first_valid
from happysim.search.verdict_run import run_of
from happysim.spec.policy import Policy
from happysim.spec.property import Sort
from happysim.spec.run_rules import RunKind
from happysim.spec.verdict import Broken, Verdict
from happysim.worlds.timed_world import TimedWorld

_Progress = Callable[[tuple[Choice, ...]], None]
# In the unit of `ProgramEffort.state_size`. A candidate that hashes so much takes about 10 s.
_HASHED_SIZE_MAX = 3_000_000


class _Method(Enum):
    """The kinds of run that the docstring of `shrink` lists, and the one that it rejects."""

    UNTIMED = auto()
    LASSO = auto()
    UNDER_TIMING = auto()
    NEEDS_ITS_TIMES = auto()
    LATE_GOAL = auto()


@explained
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

    It keeps the failure: an exception's class and line, or a message apart from its values. The
    verdict's `notes` name other failures that have turned up.

    The result has the fewest faults that were found, and then the fewest steps. How it is found
    depends on the kind of run:

    - An *untimed* run is the usual kind. Steps are deleted, and an exhaustive search looks for a
      shorter run. If that does not end, a local search tries larger changes, such as leaving out a
      whole round of a protocol.
    - A *lasso* is a run that ends in a cycle. Steps of its stem and of its cycle are deleted, as
      long as it stays fair. It gets the local search too, but is not proved shortest.
    - A run *under a `Timing`* stays one that the timing allows, with exact clocks and quick
      messages if the violation permits. It is not proved minimal.
    - A simulated run *needs its times* if it has a `Timing` or a program's random draws, or if its
      violation depends on the time. It goes to `shrink_in_time`. Any other is shrunk as untimed.

    Args:
        broken: The verdict to shrink.
        progress: Called with each better schedule, except for a lasso.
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
        ValueError: If the verdict is not `Broken` or has no schedule, or if the schedule no longer
            violates the property. Also if it is a missed deadline of a liveness property, and
            would lose its times; use `shrink_in_time` for that.

    Note:
        Among runs of equal length, up to 40 steps, it prefers the one with the fewest delayed
        messages: those that are in flight while a timer fires or a later message overtakes them.
        If `broken` is `shortest`, it is only reordered, and only if it has at most 200 steps.
        The local search skips programs, external nodes and handlers that read clocks. A random run
        of programs first loses needless faults, clients, calls and idle periods.
    """
    if not isinstance(broken, Broken):
        raise ValueError(f"{broken!r} is not broken, so there is nothing to shrink")
    if broken.schedule is None:
        raise ValueError(
            f"{broken.of.name} failed because no reachable state satisfies it, so there is no "
            "schedule to shrink"
        )
    deadline = Deadline(seconds, quick)
    match _method_for(broken):
        case _Method.UNTIMED:
            if quick and _is_too_costly(broken):
                return replace(broken, notes=(*broken.notes, TOO_COSTLY))
            return shrink_untimed(broken, deadline, prove_worlds, effort_max, progress, prove_by)
        case _Method.LASSO:
            searches_locally = prove_worlds > 0
            failure = SameFailure(broken)
            shrunk = shrink_lasso(broken, effort_max, deadline, searches_locally, failure)
            return deadline.noted(with_other_failures(first_valid(shrunk, broken), failure))
        case _Method.UNDER_TIMING:
            shrunk = _shrink_timed(broken, progress, effort_max, deadline)
            return deadline.noted(first_valid(shrunk, broken))
        case _Method.NEEDS_ITS_TIMES:
            from happysim.trace.timed.shrink import shrink_in_time  # noqa: PLC0415 - it imports us

            return shrink_in_time(broken, progress=progress, seconds=seconds, quick=quick)
        case _Method.LATE_GOAL:
            raise ValueError(
                f"{broken.of.name} is a liveness property that missed its deadline; a shorter "
                "untimed run would not show that, so there is nothing to shrink; use shrink_in_time"
            )


def _is_too_costly(broken: Broken) -> bool:
    """Return whether the programs of `broken` are too large to hash for each candidate."""
    if broken.of.scenario.tables.programs is None or broken.shortest:
        return False
    programs = run_of(broken).world.tables.programs
    return programs is not None and programs.unhashed_size * len(broken.schedule) > _HASHED_SIZE_MAX


def _method_for(broken: Broken) -> _Method:
    """Return how to shrink the run of `broken`."""
    kind = broken.rules.kind
    is_of_simulation = kind is RunKind.SIMULATED and broken.of.scenario.loose
    if is_of_simulation and broken.schedule and _needs_its_times(broken):
        return _Method.NEEDS_ITS_TIMES
    if kind is RunKind.TIMED:
        return _Method.UNDER_TIMING
    if broken.cycle is not None:
        return _Method.LASSO
    if broken.of.sort is Sort.EVENTUALLY:  # Without a cycle, only a late goal violates it.
        return _Method.LATE_GOAL
    return _Method.UNTIMED


def _needs_its_times(broken: Broken) -> bool:
    """Return whether the simulated run of `broken` can be repeated only in a simulation."""
    has_timing = broken.of.scenario.tables.declared.timing is not None
    fails_by_waiting = broken.schedule[-1].kind is Kind.WAIT
    has_random_draws = any(choice.drawing for choice in broken.schedule)
    if has_timing or fails_by_waiting or has_random_draws:
        return True
    is_of_safety = broken.of.sort is not Sort.EVENTUALLY
    return is_of_safety and _has_read_the_time(broken)


def _has_read_the_time(broken: Broken) -> bool:
    """Return whether the property of `broken` has read the time in some state of its run."""
    worlds = run_of(broken).worlds
    return any(isinstance(world, TimedWorld) and world.is_time_read for world in worlds)


def _shrink_timed(
    broken: Broken, progress: _Progress | None, effort_max: int, deadline: Deadline
) -> Broken:
    """Shrink a run that a search has found under a `Timing`, to one that the timing allows."""
    from happysim.search.timing.shrink import shrink_under_timing  # noqa: PLC0415 - seldom used
    from happysim.search.timing.stuck_runs import shrink_stuck  # noqa: PLC0415 - seldom used

    if not broken.schedule:
        return replace(broken, minimal=True, shortest=True)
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
    programs = broken.of.scenario.tables.programs
    if programs is not None and programs.unhashed_size:
        broken.of.scenario.renew()  # Candidates share their steps only if equal states merge.
    broken = without_continuation(broken)
    shrinker = UntimedShrinker(broken, deadline, effort_max, progress)  # It keeps the best run.
    shrinker.simplify_programs()  # This does nothing unless the run is of programs.
    # Delete steps until none can be deleted alone. The run is then `minimal`.
    after_deleting = shrinker.delete_steps()
    # Look at all shorter runs. If that search ends, the run is `shortest`.
    shrinker.search_exhaustively(prove_worlds, prove_by)
    if prove_worlds > 0:  # Otherwise the user wants no search at all.
        shrinker.search_locally()
    # This changes no length. It only makes the run easier to read.
    reordered = shrinker.reorder_steps()

    # The best result first, then that of the simplest stage, and last the run as it was.
    valid = first_valid(reordered, after_deleting, broken)
    valid = with_other_failures(valid, shrinker.failure)
    valid = deadline.noted(valid)  # A note says if the time ran out.
    valid = with_timer_note(valid)  # Another says if the timers' declared delays rule the run out.
    return with_continuation(valid)
