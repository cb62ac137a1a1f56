"""How each policy judges properties of runs: each property in a search of its own.

Such a search uses no symmetry, no `reduce` and no fingerprints. Each of them keeps which worlds can
be reached, and not which cycles are fair: up to symmetry, one node that starves looks like two that
take turns.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from happysim.sandbox.watchdog import ended_by_the_watch
from happysim.search.liveness.graph_search import GraphSearch
from happysim.search.liveness.run_search import RunSearch
from happysim.search.runs.random_runs import RandomRuns
from happysim.search.strategies.bfs import Bfs
from happysim.search.strategies.dfs import Dfs
from happysim.search.strategies.portfolio import Portfolio
from happysim.search.strategies.uniform import uniform
from happysim.spec.policy import Policy
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.stopped import INTERRUPTED, STOPPED, after_runs
from happysim.spec.verdict import Unknown

# Seconds for which the graph may still be judged once the time has run out.
_PATIENCE = 2.0


def searches_runs(policy: object) -> bool:
    """True for a policy under which properties of runs are judged here."""
    return isinstance(policy, Bfs | Dfs | Portfolio | RandomRuns)


def with_runs(
    properties: Sequence[Property],
    bounds: Bounds,
    search: Callable[[Sequence[Property], Bounds], Report],
) -> Report:
    """One report on all properties; `search` judges some of them, by the policy of its bounds.

    Where there are several searches, they share the time, and the counts are those of the first.
    """
    of_runs = [prop for prop in properties if prop.sort.is_of_runs]
    if not of_runs or not searches_runs(bounds.by):
        warnings = _not_in_time(of_runs)
        report = search(properties, bounds)
        return replace(report, warnings=(*report.warnings, *warnings)) if warnings else report
    turns = [([prop], _OfRuns(bounds.by)) for prop in of_runs]
    if others := [prop for prop in properties if not prop.sort.is_of_runs]:
        turns.insert(0, (others, bounds.by))
    began, reports = time.perf_counter(), list[Report]()
    for at, (some, policy) in enumerate(turns):
        spent = time.perf_counter() - began
        share = bounds.seconds and max(1e-9, bounds.seconds - spent) / (len(turns) - at)
        reports.append(search(some, replace(bounds, by=policy, seconds=share)))
        if reports[-1].stopped == "interrupt":
            break
    return _together(properties, reports)


def _not_in_time(properties: Sequence[Property]) -> list[str]:
    """What only a search judges: warnings, or `PropertyError` where nothing else is left."""
    for prop in properties:
        prop.check_in_time()
    hot = [prop for prop in properties if prop.sort is Sort.MONITOR and prop.is_of_liveness]
    return [f"only a search can check whether {prop.name} stays hot" for prop in hot]


def _together(properties: Sequence[Property], reports: list[Report]) -> Report:
    said = {prop: verdict for report in reports for prop, verdict in report.verdicts.items()}
    verdicts = {prop: said.get(prop, Unknown(prop, reason=INTERRUPTED)) for prop in properties}
    if raising := [prop for prop in said if prop not in verdicts]:
        first = max(raising, key=lambda prop: said[prop].broken)
        verdicts[first] = said[first]
    stops = [report.stopped for report in reversed(reports) if report.stopped]
    return replace(
        reports[0],
        verdicts=verdicts,
        seconds=sum(report.seconds for report in reports),
        complete=all(report.complete for report in reports),
        stopped=max(stops, key=STOPPED.__contains__, default=None),
        warnings=tuple(dict.fromkeys(each for report in reports for each in report.warnings)),
    )


@dataclass(frozen=True)
class _OfRuns:
    """A policy, as it judges one property of runs."""

    by: Policy

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        (prop,) = properties
        search = RunSearch(scenario, prop, bounds, progress)
        if not search.firsts:
            return search.conclude(
                Unknown(prop, reason="no initial state satisfies the constraint `within`")
            )
        if isinstance(self.by, RandomRuns):
            return _at_random(search, self.by)
        random = uniform(self.by.seed) if isinstance(self.by, Portfolio) else None
        exhaustive = GraphSearch(search, random)
        _until_interrupted(search, exhaustive.run)
        warnings = exhaustive.vacuous()
        if isinstance(self.by, Bfs) and (self.by.disk or self.by.checkpoint):
            warnings.append(f"{prop.name} was searched in memory, and without checkpoints")
        if isinstance(self.by, Bfs) and self.by.executor is not None:
            warnings.append(f"{prop.name} was searched in this process, without the executor")
        return search.conclude(exhaustive.verdict(), *warnings)


def _at_random(search: RunSearch, policy: RandomRuns) -> Report:
    done, most = search.exploration, search.bounds.max_worlds

    def make_runs() -> None:
        while search.goes_on() and search.runs < policy.runs:
            steps = search.random_run(policy, needs_proof=False)
            done.steps, done.depth = done.steps + steps, max(done.depth, steps + 1)
            done.worlds, done.waiting = done.steps + search.runs, search.runs
            if most is not None and done.worlds >= most:
                done.stopped = "worlds"

    _until_interrupted(search, make_runs)
    done.stopped = done.stopped or "runs"
    reason = after_runs(f"no violation in {search.runs:,} random runs", done.stopped)
    return search.conclude(Unknown(search.prop, reason=reason))


def _until_interrupted(search: RunSearch, work: Callable[[], None]) -> None:
    try:
        with search.looking(), ended_by_the_watch(_PATIENCE):
            work()
    except KeyboardInterrupt:
        search.exploration.stopped = "interrupt"
