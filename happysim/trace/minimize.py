"""The entry point for shrinking: `shrink_and_prove` picks the shrinkers for a counterexample.

An untimed run goes to `search/shrinking/`, and a simulated one to `trace/timed/`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from happysim.model.choice import Choice
from happysim.search.schedule import initial_world
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.programs import script_of
from happysim.search.shrinking.shrink import shrink
from happysim.spec.verdict import Broken, Holds

# The most steps to replay for an untimed run. Only runs of many hundred steps need them all.
_EFFORT = 400_000
# The state budget for the search for a shorter run, if there are programs.
_WORLDS_OF_PROGRAMS = 4096
# A random run of programs with more steps than the first number is shrunk by its script of random
# choices. Deleting its steps one by one takes many seconds and seldom helps, so only as many steps
# as the second number are replayed for that.
_LONG_OF_PROGRAMS, _EFFORT_OF_PROGRAMS = 30, 400


def shrink_and_prove(
    verdict: Broken,
    progress: Callable[[tuple[Choice, ...]], None] | None = None,
    seconds: float | None = None,
) -> Broken:
    """Shrink a counterexample for about `seconds`. `progress` is called with each shorter run.

    For an untimed run, a bounded search then tries to prove that no shorter one exists.
    """
    if verdict.schedule is None:
        return verdict
    if has_times(verdict):
        deadline = Deadline(seconds)
        found: list[Broken] = []
        from happysim.trace.timed.other_runs import SHORT_ENOUGH, failing_sooner  # noqa: PLC0415
        from happysim.trace.timed.shrink import shrink_in_time  # noqa: PLC0415

        if (other := failing_sooner(verdict, deadline)) is not verdict:
            # Its schedules do not fit `verdict`, so they are not reported as progress.
            found.append(shrink_in_time(other, seconds=deadline.seconds_left))
        # The longer run may shrink further.
        if not found or len(found[0].schedule) > SHORT_ENOUGH:
            found.append(shrink_in_time(verdict, progress=progress, seconds=deadline.seconds_left))
        return min(found, key=lambda each: len(each.schedule))
    if initial_world(verdict.of.scenario, verdict.start).tables.has_programs:
        limits: dict[str, Any] = {"prove_worlds": _WORLDS_OF_PROGRAMS, "seconds": seconds}
        if script_of(verdict) is not None and len(verdict.schedule) > _LONG_OF_PROGRAMS:
            limits["effort_max"] = _EFFORT_OF_PROGRAMS
        return shrink(verdict, progress=progress, **limits)
    return shrink(verdict, progress=progress, effort_max=_EFFORT, seconds=seconds)


def has_times(verdict: Broken | Holds) -> bool:
    """Return whether the steps of `verdict` have times, because a simulation took them."""
    return any(choice.at is not None for choice in verdict.schedule or ())
