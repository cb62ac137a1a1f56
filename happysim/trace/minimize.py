"""The entry point for shrinking: `shrink_and_prove` picks the shrinkers for a counterexample.

An untimed run goes to `search/shrinking/`, and a simulated one to `trace/timed/`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from happysim.model.choice import Choice
from happysim.search.schedule import initial_world
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.other_failures import with_other_failures
from happysim.search.shrinking.same_failure import SameFailure
from happysim.search.shrinking.shrink import shrink
from happysim.spec.verdict import Broken

# The most steps to replay for an untimed run. Only runs of many hundred steps need them all.
_EFFORT = 400_000
# The state budget for the search for a shorter run, if there are programs.
_WORLDS_OF_PROGRAMS = 4096


def shrink_and_prove(
    verdict: Broken,
    progress: Callable[[tuple[Choice, ...]], None] | None = None,
    seconds: float | None = None,
    quick: bool = True,
) -> Broken:
    """Shrink a counterexample for about `seconds`. `progress` is called with each shorter run.

    For an untimed run, a bounded search then tries to prove that no shorter one exists.
    See `shrink` for `quick`.
    """
    if verdict.schedule is None:
        return verdict
    limits: dict[str, Any] = {"progress": progress, "seconds": seconds, "quick": quick}
    if verdict.rules.kind.has_times and verdict.schedule:
        deadline = Deadline(seconds)
        found: list[Broken] = []
        from happysim.trace.timed.other_runs import SHORT_ENOUGH, failing_sooner  # noqa: PLC0415
        from happysim.trace.timed.shrink import shrink_in_time  # noqa: PLC0415

        failure = SameFailure(verdict)
        if (other := failing_sooner(verdict, deadline, failure)) is not verdict:
            # Its schedules do not fit `verdict`, so they are not reported as progress.
            found.append(shrink_in_time(other, seconds=deadline.seconds_left))
        # The longer run may shrink further.
        if not found or len(found[0].schedule) > SHORT_ENOUGH:
            found.append(shrink_in_time(verdict, **limits | {"seconds": deadline.seconds_left}))
        shortest = min(found, key=lambda each: len(each.schedule))
        return replace(with_other_failures(shortest, failure), search_size=verdict.search_size)
    if quick and verdict.minimal:  # Its strategy has shrunk it.
        return verdict
    if initial_world(verdict.of.scenario, verdict.start).tables.has_programs:
        return shrink(verdict, prove_worlds=_WORLDS_OF_PROGRAMS, **limits)
    return shrink(verdict, effort_max=_EFFORT, **limits)
