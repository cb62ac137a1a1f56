"""Looks for a trace's bug in a world with a `Timing`, in runs that the current timing allows.

The saved steps may still violate the property although their times have become impossible, as after
a fix that only changes a duration. So they are followed as a plan, and guided runs then start from
the states along it. A trace without times gets them in the same way.
"""

from __future__ import annotations

from happysim.model.choice import Choice
from happysim.search.checked_search import CheckedSearch
from happysim.search.runs.work import SECOND
from happysim.search.schedule import Run, follow_under
from happysim.search.timing.guided_runs import GuidedRuns
from happysim.search.timing.liveness import stuck_run
from happysim.search.timing.plans import Follower, Manner
from happysim.search.timing.steps import Moment
from happysim.search.timing.validation import forbidden_by_timing
from happysim.spec.property import Property
from happysim.spec.run_rules import TIMED, RunKind, rules_of_scenario
from happysim.spec.scenario import Bounds
from happysim.trace.file.format import Trace
from happysim.trace.timed.timed_search import steps_in_common
from happysim.worlds.world import World
from happysim.worlds.world_parts import IgnoredNotUsedUp

# The work of the guided runs.
_WORK = SECOND
_MANNERS = [
    Manner(is_patient, is_loose) for is_loose in (False, True) for is_patient in (True, False)
]


class SearchUnderTiming:
    """Follows `trace` from `world`, looking for a violation of `prop`.

    With `any_failure`, a handler that raises is a violation too. `runs` counts the runs, and
    `followed` the most saved steps that one has taken.
    """

    def __init__(self, trace: Trace, prop: Property, world: World, any_failure: bool) -> None:
        self._trace, self._prop, self._world, self._any_failure = trace, prop, world, any_failure
        parsed = [(Choice.parse(each.choice, each.at), each.sent) for each in trace.steps]
        self._schedule = [choice for choice, _ in parsed if choice is not None]
        self._sent = [sent for choice, sent in parsed if choice is not None]
        self.runs = self.followed = 0

    def is_possible(self) -> bool:
        """Return whether the timing allows the saved steps at their saved times."""
        return forbidden_by_timing(self._world, self._schedule, self._prop.is_of_liveness) is None

    def violation(self, share: float) -> tuple[Property, Run] | None:
        """Return a violated property and its run, or None. `share` scales the guided runs."""
        prop = self._prop
        rules = rules_of_scenario(prop.scenario, RunKind.TIMED)
        if prop.is_of_liveness:
            self.runs += 1
            run = stuck_run(rules, self._world, prop, self._schedule, self._trace.cycle or 0)
            return None if run is None else (prop, run)
        follower = Follower(self._world, prop, rules)
        clocks, plan = follower.plan_for(self._schedule, self._sent)
        paths = []
        for manner in _MANNERS:
            points = follower.run(clocks, plan, manner)
            schedule = follower.steps.schedule_of(points[-1].moment)
            self.runs += 1
            self.followed = max(self.followed, steps_in_common(self._schedule, schedule))
            if points[-1].wrong is not None:
                return prop, follow_under(TIMED, self._world, schedule, prop)
            paths.append([each.moment for each in points])
        if not share or follower.reads_time:
            return None
        bounds = Bounds(within=rules.constraint, history=True)
        try:
            return self._guided(bounds, paths, share)
        except IgnoredNotUsedUp:
            return self._guided(bounds.seeing_messages(self._world.tables), paths, share)

    def _guided(
        self, bounds: Bounds, paths: list[list[Moment]], share: float
    ) -> tuple[Property, Run] | None:
        search = CheckedSearch(self._prop.scenario, [self._prop], bounds)
        guided = GuidedRuns(search, 1, along=(self._trace.start, paths))
        wanted = search.properties if self._any_failure else [self._prop]
        while guided.work < _WORK * share and not guided.hits.keys() & wanted:
            guided.run(search.properties)
        self.runs += guided.runs
        for prop in [each for each in wanted if each in guided.hits]:
            start, schedule = guided.hits[prop]
            if start == self._trace.start:
                return prop, follow_under(TIMED, self._world, schedule, prop)
        return None
