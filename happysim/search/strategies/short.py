"""Strategies that stop after a given amount of work, for the sample in `stages/beyond_bound.py`.

They limit the searches of invariants themselves. The engines that take their place under a timing
or for some monitors stop at `max_worlds`, which the caller derives from `step_price`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from typing import Any

from happysim.search.checked_search import CheckedSearch, Progress
from happysim.search.guided.guided_search import GuidedSearch, Options
from happysim.search.programs.complete_runs import CompleteRuns
from happysim.search.programs.live_walk import has_live_runs
from happysim.search.runs import work as prices
from happysim.search.runs.long_run import LongRun
from happysim.search.runs.meter import Meter
from happysim.search.runs.mixed_runs import MixedRuns
from happysim.search.runs.sampler import marks
from happysim.search.strategies.bfs import Bfs, report_of
from happysim.search.strategies.guided import Guided
from happysim.search.vacuity.reached import Reached
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Verdict

# The work of a state whose steps are cached. It is far above that of the native kernel, so that the
# reference kernel ends soon too.
_STATE = 5
# The work is counted whenever the expanded states have grown by this factor.
_GROWTH = 1.125
_ENDLESS = 10**9


def step_price(scenario: Scenario) -> int:
    """Return the work of one step of `scenario` in an engine that stops at `max_worlds`."""
    return prices.PROGRAM_STEP if scenario.tables.has_programs else prices.TIMED_STEP


@dataclass(frozen=True)
class ShortBfs(Bfs):
    """A breadth-first search that stops after `work`."""

    work: int = field(default=0, kw_only=True)

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        bounds = replace(bounds, max_worlds=self.work // _STATE)
        with self._prepared(scenario, properties, bounds, progress) as (search, plan):
            meter = search.meter = Meter(len(search.tables.names))
            call_work = prices.call_work(search)
            with search.start(plan) as states:
                for expanded in marks(1, _GROWTH):
                    explored = states.advance(expanded)
                    calls = meter.calls + meter.field_calls // prices.FIELD_CALLS
                    work = call_work * calls + prices.CHECK * search.checker.evaluations
                    has_ended = explored.stopped is not None or not explored.waiting
                    if has_ended or work >= self.work:
                        break
                explored = states.finish()
            if not has_ended:  # A kernel takes an early end for an interrupt.
                explored.stopped = "worlds"
            return report_of(search, plan, explored)


@dataclass(frozen=True)
class ShortRuns(Guided):
    """Guided runs, or for programs the random runs of the portfolio, that stop after `work`.

    Its report has only the verdicts that a run has decided, and no counts. The guided runs are
    recorded in `reached`.
    """

    work: int = field(default=0, kw_only=True)
    reached: Reached | None = field(default=None, kw_only=True, compare=False, repr=False)

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        search = CheckedSearch(scenario, properties, replace(bounds, max_worlds=None))
        if not search.tables.has_programs:
            return self.report(search, progress)
        runs: CompleteRuns | MixedRuns
        if has_live_runs(search.tables):
            runs = CompleteRuns(search, self.seed, workers=1)
        else:
            runs = MixedRuns(search, self.seed)
        for _ in runs.advance(self.work // prices.PROGRAM_STEP):
            if all(prop in runs.found for prop in properties):
                break
        return _report_on(runs.found, search, "runs")

    def report(self, search: CheckedSearch, progress: Progress | None) -> Report:
        """Make guided runs for the invariants or the monitor of `search`."""
        options = Options(self.seed, workers=1, reached=self.reached)
        runs = GuidedSearch(search, options, search.checker)
        try:
            with closing(runs):
                for _ in runs.run():
                    if runs.tally.work >= self.work:
                        break
        except KeyboardInterrupt:
            return _report_on(runs.found, search, "interrupt")
        return _report_on(runs.found, search, "runs")


@dataclass(frozen=True)
class OneLongRun(ShortRuns):
    """The one fair run of `runs/long_run.py`, which stops after `work`."""

    def report(self, search: CheckedSearch, progress: Progress | None) -> Report:
        """Make that run for the invariants of `search`."""
        run = LongRun(search, self.seed)
        try:
            for _ in run.advance(_ENDLESS):
                is_decided = all(prop in run.found for prop in search.properties[:-1])
                if run.budget_work >= self.work or (run.found and is_decided):
                    break
        except KeyboardInterrupt:
            return _report_on(run.found, search, "interrupt")
        return _report_on(run.found, search, "runs")


def short_runs(seed: int, work: int, reached: Reached) -> ShortRuns:
    """Return the strategy that makes runs with `seed` in this process, until it has done `work`."""
    return ShortRuns(seed, runs=_ENDLESS, workers=1, work=work, reached=reached)


def _report_on(found: Mapping[Property, Verdict], search: CheckedSearch, stopped: str) -> Report:
    return replace(Report.empty(search.scenario, (), stopped), verdicts=found)
