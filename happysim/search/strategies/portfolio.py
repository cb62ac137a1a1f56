"""The portfolio: breadth-first search, interleaved with random and guided runs once it is costly.

Its loop is in `search/turn_loop.py`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, fields, replace
from typing import Any, ClassVar

from happysim.cluster.executors import check_executor
from happysim.content.wrong_calls import explained_with
from happysim.errors import ScenarioError
from happysim.search.checked_search import CheckedSearch
from happysim.search.interleaved.interleaving import Interleaving
from happysim.search.liveness.dispatch import explore_in_jobs, has_liveness
from happysim.search.programs.rounds import ProgramRounds, has_programs
from happysim.search.runs.random_runs import check_arguments
from happysim.search.runs.sampler import HEAD_START
from happysim.search.strategies.bfs import TOO_COARSE, Bfs, report_of
from happysim.search.strategies.guided import Guided
from happysim.search.strategies.uniform import uniform
from happysim.search.turn_loop import TurnLoop
from happysim.spec.policy import LivenessSearch, register_policy
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario


@dataclass(frozen=True)
class Portfolio(Bfs):
    """The default strategy: BFS interleaved with random and guided runs; see `portfolio`.

    Liveness properties and monitors use a graph search, and a search for dead states, instead.
    """

    seconds: float | None = None
    seed: int = 1
    head_start: int = HEAD_START
    workers: int | None = field(default=None, compare=False)
    # Whether it is a suite's search for stuck clusters, which `--runs` turns into `guided()`.
    is_sample: bool = field(default=False, kw_only=True, repr=False)
    # A suite's `LivenessSearch.planned`, which gets `seed`.
    planned: Any = field(default=None, kw_only=True, repr=False)

    has_all_searches: ClassVar[bool] = True  # See `Capabilities`.

    @property
    def seconds_max(self) -> float | None:
        """See `Capabilities`."""
        return self.seconds

    @property
    def liveness_search(self) -> LivenessSearch:
        """See `Capabilities`."""
        search = self._exhaustive.liveness_search
        planned = self.planned and replace(self.planned, seed=self.seed)
        return replace(search, runs=uniform(self.seed), monitors=self._guided, planned=planned)

    @property
    def _exhaustive(self) -> Bfs:
        """Its breadth-first search, which stays in this process."""
        own = {each.name: getattr(self, each.name) for each in fields(Bfs)}
        return Bfs(**own | {"executor": None})

    @property
    def _guided(self) -> Guided:
        return Guided(self.seed, workers=self.workers, executor=self.executor)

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
        bounds = self.limited(bounds)
        if properties and has_programs(scenario) and not (self.checkpoint or self.resume):
            context = CheckedSearch(scenario, properties, bounds)
            return ProgramRounds(context, progress, self._guided).report()
        try:
            exhaustive = self._exhaustive if properties else self
            with exhaustive._prepared(scenario, properties, bounds, progress) as (search, plan):
                if not properties or self.reduce:
                    return report_of(search, plan, search.visit(plan))
                return Interleaving(search, plan, self._guided, self.head_start).report()
        except TOO_COARSE as error:
            return self._started_over(error, scenario, properties, bounds, progress)

    @contextmanager
    def turn_loop(
        self, scenario: Scenario, properties: Sequence[Property], bounds: Bounds
    ) -> Iterator[TurnLoop]:
        """For the engine. Yield the search of nodes, for a timed check that gives it turns."""
        with self._exhaustive._prepared(scenario, properties, bounds, None) as (search, plan):
            yield Interleaving(search, plan, self._guided, self.head_start)

    def in_one_process(self) -> Portfolio:
        """See `Capabilities`."""
        return replace(self, workers=1, executor=None)

    def limited(self, bounds: Bounds) -> Bounds:
        """Return `bounds` with at most the portfolio's own time limit."""
        if self.seconds is None:
            return bounds
        return replace(bounds, seconds=min(self.seconds, bounds.seconds or math.inf))


@register_policy
@explained_with(is_setup=True)
def portfolio(
    seconds: float | None = None,
    seed: int = 1,
    *,
    workers: int | None = None,
    executor: Any = None,
) -> Portfolio:
    """Return the default strategy: two exhaustive searches, and guided runs, in turns.

    For about a tenth of a second, and for at most 32,768 states, it is only the breadth-first
    search. After that, the runs get a turn whenever the search has grown by a quarter. Those of
    `guided` take about four fifths of the time while the search is far from its end, and little
    once it nears that. They start later with `within`, and get little with `max_depth`. If a run
    finds something in the first moments, the search goes on briefly to look for a shortest
    counterexample.

    The search differs from `bfs()` in two reductions, which `Holds.reduction` names. It leaves out
    partitions and cuts, and after 32,768 states it drops dead messages if that pays. It undoes
    either one if a property can see the difference. The runs have all faults and messages.

    Programs get complete random runs instead, as soon as their search has 16 states. The runs keep
    no states. They schedule threads, tasks, connections and programs by a mix of stalls, priorities
    and uniform draws, with all fault budgets. They get up to half of the time, and more while the
    search is far from the end of a run. Several programs without a real server also get a search
    that has one value for each random draw and clock read, and no overlapping events. Programs
    beside nodes get runs of `delays`, `uniform` and `pct(depth=5)`, in equal shares.

    The search of `happysim.proofs.state_sets` starts when the runs do. It gets up to four fifths of
    the time while it may prove the scenario. If it can only prove a bound of its own choice, which
    an `Unknown` verdict then names, it gets little at first and over a quarter later. After
    `max_worlds` of 10,000 or more has stopped the other searches, it has one more turn.

    Under the default budget, the breadth-first search of an endless model stops early.

    `Holds` always comes from an exhaustive search, with its counts. A counterexample from a run
    has a note that says so. It respects `within`, but need not be shortest and may be deeper
    than `max_depth`; use `bfs()` if it must be shortest.

    Time is estimated from the new handler calls, the size of the states and the steps. No clock is
    read, so the results are the same on every machine, kernel and number of workers.

    Args:
        seconds: A wall-clock limit. When it is reached, the verdict is `Unknown` and says what was
            covered. If the memory runs out first, guided runs get the rest of the time.
        seed: Seeds the runs.
        workers: The number of processes for the runs; by default one per CPU. They start once the
            runs have taken a few seconds.
        executor: Makes the runs instead, as for `swarm`. To spread the states, use `bfs`.

    Raises:
        ScenarioError: If `seconds` or `workers` is not positive, or the seed is not an integer.
    """
    is_number = isinstance(seconds, int | float) and not isinstance(seconds, bool)
    if seconds is not None and not (is_number and seconds > 0):
        raise ScenarioError(f"portfolio(seconds={seconds!r}): give a number above 0, or None")
    check_arguments("portfolio", seed, workers)
    check_executor(executor, workers)
    return Portfolio(seconds=seconds, seed=seed, workers=workers, executor=executor)
