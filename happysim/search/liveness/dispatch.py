"""Gives each monitor and liveness property its own search, of the kind that the strategy declares.

Such a search uses no symmetry reduction, no `reduce` and no fingerprints. They preserve which
states are reachable, but not which cycles are fair: up to symmetry, one node that starves looks
like two that alternate.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from happysim.sandbox.watchdog import interruptible
from happysim.search.liveness.graph import ASKED, HOT
from happysim.search.liveness.graph_search import GraphSearch
from happysim.search.liveness.temporal_search import TemporalSearch
from happysim.search.runs.random_runs import RandomRuns
from happysim.spec.policy import LivenessSearch, capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.stop_reason import INTERRUPTED, STOPPED, after_runs
from happysim.spec.verdict import Unknown
from happysim.spec.witness import in_runs

# Extra seconds for checking the graph after the time limit.
_PATIENCE = 2.0


def search_with_liveness(
    properties: Sequence[Property],
    bounds: Bounds,
    search: Callable[[Sequence[Property], Bounds], Report],
) -> Report:
    """Check `properties`, with a separate search for each monitor and liveness property.

    `search` checks a group of them with the strategy `bounds.by`. The searches share the time
    limit. Return one report, whose counts are those of the first search.
    """
    of_runs = [prop for prop in properties if prop.sort.is_of_runs]
    how = capabilities(bounds.by).liveness_search if of_runs else None
    if how is None:
        warnings = _simulation_warnings(of_runs)
        report = search(properties, bounds)
        return replace(report, warnings=(*report.warnings, *warnings)) if warnings else report
    groups = [([prop], _TemporalPolicy(how)) for prop in of_runs]
    if others := [prop for prop in properties if not prop.sort.is_of_runs]:
        groups.insert(0, (others, bounds.by))
    began, reports = time.perf_counter(), list[Report]()
    for at, (some, policy) in enumerate(groups):
        spent = time.perf_counter() - began
        share = bounds.seconds and max(1e-9, bounds.seconds - spent) / (len(groups) - at)
        reports.append(search(some, replace(bounds, by=policy, seconds=share)))
        if reports[-1].stopped == "interrupt":
            break
    return _together(properties, reports)


def _simulation_warnings(properties: Sequence[Property]) -> list[str]:
    """Return warnings for the parts of `properties` that a simulation cannot check.

    Raises `PropertyError` if it cannot check one of them at all.
    """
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
class _TemporalPolicy:
    """The policy that checks one monitor or liveness property."""

    how: LivenessSearch

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        (prop,) = properties
        search = TemporalSearch(scenario, prop, bounds, progress)
        if not search.initial_states:
            return search.conclude(
                Unknown(prop, reason="no initial state satisfies the constraint `within`")
            )
        limitations = [f"{prop.name} was searched {each}" for each in self.how.limitations]
        # Fairness rules hold some timers back, and guided runs would ignore that.
        is_safety = not (prop.is_of_liveness or prop.liveness.rules or search.tables.has_programs)
        guided: Any = self.how.monitors if is_safety else None
        if not self.how.is_exhaustive and guided is None:
            verdict = _at_random(search, self.how.runs)
            is_whole = search.exploration.stopped == "runs"
            marks = search.marks_in_runs if is_whole else ASKED | HOT
            warnings = [*search.never_waited(marks, in_runs(search.runs)), *limitations]
            return search.conclude(verdict, *warnings)
        if not self.how.is_exhaustive:
            report: Report = guided.report(search, progress)
            search.check_monitor_class()
            return report
        exhaustive = GraphSearch(search, self.how.runs, guided)
        _until_interrupted(search, exhaustive.run)
        warnings = [*exhaustive.vacuous(), *limitations]
        return search.conclude(exhaustive.verdict(), *warnings)


def _at_random(search: TemporalSearch, policy: RandomRuns) -> Unknown:
    """Make the random runs of `policy`. Return the `Unknown` to report if they found nothing."""
    done, most = search.exploration, search.bounds.max_worlds

    def make_runs() -> None:
        while search.should_continue() and search.runs < policy.runs:
            steps = search.random_run(policy, needs_proof=False)
            done.steps, done.depth = done.steps + steps, max(done.depth, steps + 1)
            done.worlds, done.waiting = done.steps + search.runs, search.runs
            if most is not None and done.worlds >= most:
                done.stopped = "worlds"

    _until_interrupted(search, make_runs)
    done.stopped = done.stopped or "runs"
    reason = after_runs(f"no violation in {search.runs:,} random runs", done.stopped)
    return Unknown(search.prop, reason=reason)


def _until_interrupted(search: TemporalSearch, work: Callable[[], None]) -> None:
    try:
        with search.setting_uses_up(), interruptible(_PATIENCE):
            work()
    except KeyboardInterrupt:
        search.exploration.stopped = "interrupt"
