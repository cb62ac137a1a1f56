"""Searches as jobs of a `JobPool`, and the scenarios of a suite that workers search in advance."""

from __future__ import annotations

import time
from collections.abc import Callable, Generator, Hashable, Mapping, Sequence
from dataclasses import dataclass, fields, is_dataclass, replace
from math import inf
from types import ModuleType
from typing import Any

from happysim.search.strategies.portfolio import Portfolio
from happysim.spec.policy import Policy
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario

_Job = Callable[[], Report]
# No worker starts in the first seconds of a check, unless its samples have so many steps in all.
# A run counts as `_STEPS_OF_RUN`.
_SECONDS_ALONE, _STEPS_ALONE, _STEPS_OF_RUN = 0.5, 10_000, 10
_IN_ONE_PROCESS = {"workers": 1, "executor": None}
# The values of `Report.stopped` for a search that has ended at the same point on any machine.
ENDED_BY_ITSELF = None, "done", "runs", "worlds"


@dataclass(frozen=True, eq=False)
class Search:
    """The arguments of `explore`: `policy` is its `by`, and `options` are its other keywords.

    Attributes:
        home: The module of the properties. A worker that was not forked imports it, to get its
            patches.
        then: A second strategy, for the properties in which the first finds nothing.
        checks_each: Whether simulations go on after a violation, for the other properties.
        budget: The size of the default budget in seconds, or None if that is lifted, or if the
            user has named a strategy.
        is_strict: Whether strict mode is on.
    """

    scenario: Scenario
    properties: list[Property]
    policy: Policy | None
    options: Mapping[str, Any]
    home: ModuleType | None = None
    then: Policy | None = None
    checks_each: bool = True
    budget: float | None = None
    is_strict: bool = False

    @property
    def has_budget(self) -> bool:
        """Whether the default budget applies: the default strategy has no other limit on work."""
        has_limit = any(self.limit(name) for name in ("max_depth", "max_worlds", "seconds"))
        is_default = self.policy is None or type(self.policy) is Portfolio
        is_default &= self.scenario.bounds.by is None
        return self.budget is not None and is_default and not has_limit

    @property
    def is_of_suite(self) -> bool:
        """Whether all its properties are members of a suite."""
        return all(each.is_in_suite for each in self.properties)

    def scenario_copy(self) -> Scenario:
        """Return the scenario for one turn. If it records errors, each turn has its own record."""
        scenario = self.scenario
        return scenario if scenario.errors is None else scenario.collecting_errors()

    @property
    def takes_jobs(self) -> bool:
        """Whether its strategy makes runs that depend on a seed."""
        policy = self.alone().policy
        return is_dataclass(policy) and any(each.name == "seed" for each in fields(policy))

    def alone(self) -> Search:
        """Return this search with a strategy that uses no other process."""
        policy = with_arguments(self.policy, self.scenario, _IN_ONE_PROCESS)
        return replace(self, scenario=self.scenario_copy(), policy=policy)

    def limit(self, name: str) -> Any:
        """Return the limit `name` of the options, or else of the scenario."""
        given = self.options.get(name)
        return getattr(self.scenario.bounds, name) if given is None else given


def with_arguments(policy: Any, scenario: Scenario, arguments: Mapping[str, Any]) -> Any:
    """Return `policy`, or else the strategy of `scenario`, with those `arguments` that it has."""
    policy = policy or scenario.bounds.by or Portfolio()
    names = {each.name for each in fields(policy)} & {*arguments} if is_dataclass(policy) else ()
    return replace(policy, **{name: arguments[name] for name in names}) if names else policy


def agree(one: Report, other: Report) -> bool:
    """Return whether two reports can be those of the same search."""
    if one.stopped not in ENDED_BY_ITSELF or other.stopped not in ENDED_BY_ITSELF:
        return True
    outcomes = [(e.steps, e.runs, sum(v.broken for v in e.verdicts.values())) for e in (one, other)]
    return outcomes[0] == outcomes[1]


def _steps_of(scenario: Scenario) -> int:
    """Estimate the steps of the sample that `scenario` declares, if any."""
    bounds = scenario.bounds
    steps = bounds.max_worlds or _STEPS_OF_RUN * (getattr(bounds.by, "runs", None) or 0)
    return steps if bounds.unknown_passes else 0


class SearchesAhead:
    """Gives searches to `workers`, or to an `executor`, before they are due. Call `close` at last.

    Each search is an object with a `scenario`. Local workers are used only if they can be forked,
    because then they see all patches. `tick` is called while a report is awaited. `deadline` is
    as for `JobPool`.
    """

    def __init__(self, workers: int | None, executor: Any) -> None:
        self.tick: Callable[[], None] = lambda: None
        self.deadline = inf
        self._workers, self._executor, self._began = workers, executor, time.perf_counter()
        self._results: Generator[tuple[Any, Any], None, None] | None = None
        # The searches that await a report, and the search of each job that has started.
        self._planned: list[Hashable] = []
        self._searches: dict[_Job, Hashable] = {}
        self._reports: dict[Hashable, Report] = {}

    def report(self, searches: Sequence[Any], job_of: Callable[[Any], _Job]) -> Report | None:
        """Return the report of the first of `searches`, or None if the caller must make it.

        `job_of` returns the job of any. After `KeyboardInterrupt`, ask for the reports `so_far`.
        """
        is_young = time.perf_counter() - self._began < _SECONDS_ALONE
        is_small = is_young and sum(_steps_of(each.scenario) for each in searches) < _STEPS_ALONE
        is_due = self._executor is not None or not (is_small or self._workers == 1)
        if is_due and searches[0] not in (*self._planned, *self._reports):
            self._plan([each for each in searches if each not in self._reports], job_of)
        while self._results is not None and searches[0] in self._planned:
            try:
                self._take(*next(self._results))
            except BaseException as error:
                for each in getattr(error, "results", ()):
                    self._take(*each)
                self.close()
                raise
        return self.so_far(searches[0])

    def so_far(self, search: Hashable) -> Report | None:
        """Return the report that a worker has made of `search`, if any."""
        return self._reports.pop(search, None)

    def cancel(self, search: Hashable) -> None:
        """Stop the workers if they are to make `search`. The others are planned again when due."""
        self._reports.pop(search, None)
        if search in self._planned:
            self.close()

    def has_ended(self, search: Hashable) -> bool:
        """Return whether a worker has made a report of `search` that needs no further turn."""
        report = self._reports.get(search)
        return report is not None and report.stopped != "turn"

    def _plan(self, searches: list[Any], job_of: Callable[[Any], _Job]) -> None:
        from happysim.cluster.job_pool import JobPool  # noqa: PLC0415 - a small check has no need

        def started(search: Hashable) -> _Job:
            self._searches[job := job_of(search)] = search
            return job

        self.close()
        pool = JobPool(self._workers, self._executor, agree, replaces_executor=False)
        pool.deadline = self.deadline
        if searches[1:] and (self._executor is not None or pool.count() > 1):
            self._planned = [*searches]
            self._results = pool.results(map(started, searches), lambda: self.tick())  # noqa: PLW0108

    def _take(self, job: _Job, report: object) -> None:
        self._planned.remove(search := self._searches.pop(job))
        if isinstance(report, Report):
            self._reports[search] = report

    def close(self) -> None:
        """Stop the workers."""
        if self._results is not None:
            self._results.close()
        self._results, self._planned = None, []
