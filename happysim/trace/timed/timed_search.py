"""Looks for a timed trace's bug in the current code, by simulating its run and variations.

Without a clock any timer may fire at any moment, so an untimed replay still shows a timing bug
after it is fixed, and misses one if a step's text has changed.
"""

from __future__ import annotations

from dataclasses import replace

from happysim.errors import ScheduleError
from happysim.search.schedule import Run, follow
from happysim.sim.nemesis import At
from happysim.sim.replay.fault_events import ends_of, in_force
from happysim.sim.replay.guide import Guide
from happysim.sim.scripted import replay_in_time
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, Sort, no_handler_raises
from happysim.spec.verdict import Course
from happysim.trace.file.format import Trace
from happysim.trace.timed.guided import GuidedReplay, course_of, guide_of, guided_replay, trips_of
from happysim.trace.timed.variations import Variation

# Draws that the trace does not determine may hide a bug, so the recorded run has several seeds.
_SEEDS = 5
# Variations stop at the maximum count, or after the minimum once all runs together have taken
# `_STEPS_MAX` steps.
_VARIATIONS_MIN, _VARIATIONS_MAX, _STEPS_MAX = 4, 100, 30_000


class TimedSearch:
    """Simulates the run of `trace` and variations of it, looking for a violation of `prop`.

    `run` is what the choices of `trace` do without a clock, and `exact` whether that is as
    recorded. With `any_failure`, a handler that raises is a violation too. `runs` and `steps` count
    what was simulated.
    """

    def __init__(
        self, trace: Trace, prop: Property, run: Run, *, exact: bool, any_failure: bool
    ) -> None:
        self._trace, self._prop, self._run, self._exact = trace, prop, run, exact
        self._world, self._any_failure = run.worlds[0], any_failure
        self.runs = self.steps = 0
        # How the variation that violates the property would have gone on.
        self.course: Course | None = None

    def as_recorded(self) -> tuple[Property, Run] | None:
        """Repeat the recorded run, with its faults, delays and losses.

        Returns the violated property and its run, or None.
        """
        # Timers that are not in the trace fire late here, which would fail a liveness property
        # unfairly.
        for seed in range(1 if self._prop.sort is Sort.EVENTUALLY else _SEEDS):
            guide, course = self._recorded()
            if found := self._violation(
                guided_replay(self._world, self._prop, guide, course, seed)
            ):
                return found
        return None

    def varied(self) -> tuple[Property, Run] | None:
        """Simulate variations of the recorded run. Return the first violation, or None."""
        plans = capabilities(self._prop.scenario.bounds.by).faults
        is_scheduled = any(isinstance(plan, At) for plan in plans)
        # An older trace does not say when its faults end.
        may_move_faults = self._trace.course is not None and not is_scheduled
        recorded, course = self._recorded()
        for number in range(_VARIATIONS_MAX):
            if number >= _VARIATIONS_MIN and self.steps >= _STEPS_MAX:
                break
            guide = Variation(recorded, course, number, may_move_faults)
            draws_timers = number % 4 > 0 or self._prop.sort is Sort.EVENTUALLY
            made = guided_replay(
                self._world, self._prop, guide, guide.course, number, draws_timers=draws_timers
            )
            if found := self._violation(made):
                ends = ends_of(
                    in_force(made.schedule),
                    [each for each, _ in guide.faults if (each.at or 0) > made.now],
                )
                coming = made.coming if course.calm is None else ()
                self.course = replace(guide.course, ends=(*ends, *coming))
                return found
        return None

    def happens_as_saved(self) -> bool:
        """Return whether the schedule is possible at its recorded times, and is a violation."""
        complete = self._trace.course is not None
        try:
            made = replay_in_time(self._world, self._run.schedule, self._prop, complete=complete)
        except ScheduleError:
            return False
        return made.broken is not None

    def _recorded(self) -> tuple[Guide, Course]:
        if self._exact and self._trace.course is None:
            # An older trace does not say when messages were sent, so take that from the current
            # run.
            guide = Guide(self._run.schedule, trips_of(self._run))
        else:
            guide = guide_of(self._trace, self._world)
        return guide, self._trace.course or course_of(guide.schedule)

    def _violation(self, made: GuidedReplay) -> tuple[Property, Run] | None:
        self.runs += 1
        self.steps += len(made.schedule)
        if made.wrong is not None:
            run = follow(self._world, made.schedule, self._prop, skip_missing=True)
            # Some properties give their reason only in a simulation.
            return self._prop, run if run.wrong is not None else replace(run, wrong=made.wrong)
        if made.has_raised:
            no_raise = no_handler_raises(self._prop.scenario)
            for prop in (self._prop, no_raise) if self._any_failure else (self._prop,):
                run = follow(self._world, made.schedule, prop, skip_missing=True)
                if run.wrong is not None and prop.sort is not Sort.EVENTUALLY:
                    return prop, run
        return None
