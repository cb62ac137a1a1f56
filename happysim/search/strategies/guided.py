"""The guided strategy: bursts of steps, restarted from rarely seen states; see `search/guided/`."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from typing import Any, ClassVar

from happysim.cluster.executors import check_executor
from happysim.content.wrong_calls import explained_with
from happysim.errors import ScenarioError
from happysim.sandbox.watchdog import interruptible
from happysim.search.checked_search import Announcements, CheckedSearch, Progress, TablePolicy
from happysim.search.guided.episode import Limits, Tally
from happysim.search.guided.guided_search import GuidedSearch, Options, explored_by
from happysim.search.liveness.dispatch import explore_in_jobs, has_liveness
from happysim.search.runs.random_runs import check_arguments
from happysim.search.strategies.uniform import uniform
from happysim.spec.policy import LivenessSearch, capabilities, register_policy
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.stop_reason import NO_START, after_runs
from happysim.spec.verdict import Unknown, Verdict
from happysim.spec.witness import DefaultWork
from happysim.worlds.world import World

_LOG = logging.getLogger("happysim")

# The limits of a search that was given none.
_RUNS, _QUIET_RUNS = 50_000, 2_000
_ENDLESS = 10**9
_RUNS_PER_TICK = 64
# The seconds that workers get to return their results after the time limit.
_PATIENCE = 2.0


@dataclass(frozen=True)
class Guided(TablePolicy):
    """The guided strategy: random runs that restart from rarely seen states; see `guided`."""

    seed: int = 1
    runs: int | None = None
    novelty: Callable[[World], Any] | None = None
    workers: int | None = field(default=None, compare=False)
    executor: Any = field(default=None, compare=False, repr=False)
    # Whether a suite's `max_worlds` is its budget, also if there is a time limit.
    is_sample: bool = field(default=False, kw_only=True, repr=False)
    # Whether `runs` also limits the runs of the search for dead states, of which there are more.
    counts_timed_runs: bool = field(default=False, kw_only=True, repr=False)

    # See `Capabilities`.
    is_sampling: ClassVar[bool] = True

    @property
    def liveness_search(self) -> LivenessSearch:
        """See `Capabilities`."""
        runs = uniform(self.seed) if self.runs is None else uniform(self.seed, self.runs)
        return LivenessSearch(is_exhaustive=False, runs=runs, monitors=self)

    def in_one_process(self) -> Guided:
        """See `Capabilities`."""
        return replace(self, workers=1, executor=None)

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        if has_liveness(properties):
            return explore_in_jobs(self, scenario, properties, bounds, progress)
        search = CheckedSearch(scenario, properties, bounds)
        if not search.tables.has_programs:
            return self.report(search, progress)
        _LOG.warning("guided() is for nodes, so the programs are run by uniform() instead")
        report: Report = self.liveness_search.runs.explore(scenario, properties, bounds, progress)
        return report

    def sampler(self, search: CheckedSearch) -> GuidedSearch:
        """Return an endless series of guided runs that can take turns with `search`.

        The first runs share its cache of steps.
        """
        limits = Limits(steps=search.bounds.max_worlds or Limits().steps)
        options = Options(self.seed, limits=limits, workers=self.workers, executor=self.executor)
        return GuidedSearch(search, options, search.checker_of(search.properties))

    def report(self, search: CheckedSearch, progress: Progress | None) -> Report:
        """Make the runs for `search`, and return its report."""
        limits = self._limits(search.bounds)

        def tick(tally: Tally) -> None:
            if progress is not None and tally.runs % _RUNS_PER_TICK == 0:
                progress(explored_by(tally, limits))

        options = Options(self.seed, self.novelty, limits, self.workers, self.executor, tick)
        runs = GuidedSearch(search, options, search.checker)
        stopped = _run(runs, progress)
        asked = search.properties[:-1]
        if asked and all(each in runs.found for each in asked):
            stopped = "done"
        explored = replace(runs.explored, stopped=stopped)
        verdicts: dict[Property, Verdict] = {
            prop: runs.found[prop] if prop in runs.found else _undecided(prop, runs, stopped)
            for prop in search.properties
        }
        return replace(search.report(explored, verdicts), runs=runs.runs, handlers=runs.handlers)

    def _limits(self, bounds: Bounds) -> Limits:
        if self.runs is None and bounds.max_worlds is None and not bounds.has_time_limit:
            return Limits(runs=_RUNS, quiet_runs=_QUIET_RUNS)
        return Limits(bounds.max_worlds or Limits().steps, self.runs or Limits().runs)


def as_asked(bounds: Bounds) -> Bounds:
    """Return `bounds` without a suite's `max_worlds`, if the user has set the budget of the runs.

    That is their number or, for `guided()` without one, the time limit.
    """
    by = bounds.by
    if isinstance(by, Guided) and by.runs is None and not by.is_sample and bounds.has_time_limit:
        by = replace(by, runs=_ENDLESS)
    has_runs = capabilities(by).is_sampling and type(getattr(by, "runs", None)) is int
    if not has_runs or not isinstance(bounds.max_worlds, DefaultWork):
        return replace(bounds, by=by)
    by = replace(by, counts_timed_runs=True) if isinstance(by, Guided) else by
    return replace(bounds, by=by, max_worlds=None)


def _run(runs: GuidedSearch, progress: Progress | None) -> str:
    """Make the guided `runs`, pass new verdicts to `progress`, and return why they stopped."""
    announcements = Announcements(progress)
    try:
        with closing(runs), interruptible(_PATIENCE):
            for _ in runs.run():
                announcements.add(runs.found, runs.found.__getitem__)
    except KeyboardInterrupt:
        return "interrupt"
    if runs.tally.steps >= runs.options.limits.steps:
        return "worlds"
    return "seconds" if time.perf_counter() >= runs.deadline else "runs"


def _undecided(prop: Property, runs: GuidedSearch, stopped: str) -> Unknown:
    if not runs.runs and stopped == "runs":
        return Unknown(prop, reason=NO_START)
    said = "not reached" if prop.sort is Sort.REACHABLE else "no violation"
    return Unknown(prop, reason=after_runs(f"{said} in {runs.summary}; {runs.outlook}", stopped))


@register_policy
@explained_with(is_setup=True)
def guided(
    seed: int = 1,
    runs: int | None = None,
    *,
    novelty: Callable[[World], Any] | None = None,
    workers: int | None = None,
    executor: Any = None,
) -> Guided:
    """Return the guided strategy, which looks for bugs that are too deep for an exhaustive search.

    A run is a series of bursts. A burst takes one trigger (a timer, an action, a request, old
    messages or a fault), and follows the messages and actions that it causes among a random group
    of nodes for a random number of hops. Runs restart from states that showed something rarely
    seen in the fields of nodes or of adopted objects. No hints are needed. The default strategy
    includes these runs, so ask for `guided()` only to give them all the time.

    The verdict is `Unknown` if no violation is found. Runs respect `within`, but not `max_depth`.
    Each step counts towards `max_worlds`. Monitors with fairness rules and scenarios with programs
    are given the runs of `uniform`. Liveness properties get those too, and the search for dead
    states; `novelty` does not apply to that.

    Args:
        seed: The same seed gives the same result on every machine, kernel and number of workers.
        runs: The most runs. If neither this, `seconds` nor `max_worlds` is given, the search ends
            after 50,000 runs, or once 2,000 in a row have seen nothing new. With `seconds` and
            without `runs`, the runs take all of that time.
        novelty: A function of the state, whose result is any value that a field can hold. A state
            that gives a new result is new, and is preferred for restarts. Keep the results few, as
            in `lambda world: tuple(len(each.log) for each in world.nodes(Server))`.
        workers: The number of processes; by default one per CPU. They start after a few seconds of
            runs. External nodes and `coverage=True` use only the calling process.
        executor: A Dask `Client`, `"dask:ADDRESS"` or a `concurrent.futures.Executor` to run on.

    Raises:
        ScenarioError: If an argument is invalid.
    """
    check_arguments("guided", seed, workers, runs=1 if runs is None else runs)
    if novelty is not None and not callable(novelty):
        raise ScenarioError(f"guided(novelty={novelty!r:.60}): give a function of the world")
    check_executor(executor, workers)
    return Guided(seed, runs, novelty, workers, executor)
