"""Runs a search strategy under the watchdog, which enforces the limits on time and memory."""

from __future__ import annotations

import math
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial

from happysim.model.external_control import children_stopped
from happysim.sandbox.watchdog import Hang, OutOfBudget, Stall, Watchdog, interruptible
from happysim.search.checked_search import Progress
from happysim.search.jobs import search
from happysim.search.stages.coverage import tracing_handlers
from happysim.search.stages.external_nodes import audited, errors_traced, external_nodes_used
from happysim.search.stages.stopped_clocks import StoppedClocks
from happysim.search.vacuity.notes import starts_of
from happysim.spec import gate
from happysim.spec.coverage.branches import Arcs
from happysim.spec.determinism.hidden_state import ownership_of
from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.worlds.world import World

# Scenarios whose search ran out of memory. Their cached steps would leave none for the next one.
_FILLED_MEMORY: list[Scenario] = []


@dataclass(frozen=True)
class EndedSearch:
    """A search that has ended: its arguments, its bare report, and what was observed meanwhile."""

    scenario: Scenario
    properties: Sequence[Property]
    bounds: Bounds
    progress: Progress | None
    report: Report
    watchdog: Watchdog
    clocks: StoppedClocks
    # The branches that the handlers have taken, by file. Empty unless coverage is measured.
    branches: dict[str, Arcs]
    # The initial states, if the search got as far as building them.
    starts: list[World]

    def release_memory(self) -> None:
        """Close the paused programs, and have the next search discard the cached steps."""
        _FILLED_MEMORY.append(self.scenario)
        if self.starts and (programs := self.starts[0].tables.programs):
            programs.close()
        self.starts.clear()


def search_under_watchdog(
    scenario: Scenario, properties: Sequence[Property], bounds: Bounds, progress: Progress | None
) -> EndedSearch:
    """Search `scenario` with the strategy `bounds.by`, until it ends or the watchdog stops it."""
    renew = partial(_renew, scenario, *(prop.scenario for prop in properties))
    renew()
    clocks = StoppedClocks(bounds, progress, renew)
    budget = bounds.budget
    if budget is None:
        watchdog = Watchdog(bounds.seconds, bounds.memory_mib)
    else:
        watchdog = Watchdog(bounds.seconds, bounds.memory_mib, budget.cap_seconds, budget.hard_cap)
    branches: dict[str, Arcs] = {}
    starts: list[World] = []
    search_again = partial(search, properties=properties)
    with children_stopped(), watchdog, ExitStack() as stack:
        try:
            if bounds.coverage and capabilities(bounds.by).uses_tables:
                ownership = ownership_of(scenario, scenario.tables, properties)
                stack.enter_context(tracing_handlers(scenario.tables, ownership, branches))
            with interruptible(math.inf), errors_traced(scenario, bounds, search_again):
                with external_nodes_used() as external_nodes:
                    report = None  # It stays None if a stopped clock is read.
                    with clocks as first_progress:
                        report = search(scenario, bounds, properties, first_progress)
                    if report is None or clocks.have_spoiled(report):
                        bounds_left = clocks.restart()
                        report = search(scenario, bounds_left, properties, progress)
                report = audited(report, external_nodes)
            starts = starts_of(report)
        except OutOfBudget:  # The watchdog has struck where the search could not catch it.
            if watchdog.ended is None:
                raise
            report = Report.empty(scenario, properties, "interrupt")
            report = replace(report, seconds=watchdog.lasted)
    assert report is not None
    if watchdog.ended is not None and report.stopped in (None, "done"):
        report = _without_proofs(report, watchdog)
    if budget is not None and watchdog.ended == "budget":
        budget.stop_at_cap()
        if budget.has_stalled() and not isinstance(watchdog.during, Hang):
            watchdog.during = Stall(watchdog.during or "a few steps took most of its time")
    if budget is not None and _has_ended_in_first_step(report, watchdog):
        watchdog.during = Stall(watchdog.during)
    return EndedSearch(
        scenario, properties, bounds, progress, report, watchdog, clocks, branches, starts
    )


def _has_ended_in_first_step(report: Report, watchdog: Watchdog) -> bool:
    """Return whether a time limit has interrupted user code before any step was checked."""
    if watchdog.ended != "seconds" or not watchdog.during or isinstance(watchdog.during, Hang):
        return False
    return not (report.steps or report.runs)


def _without_proofs(report: Report, watchdog: Watchdog) -> Report:
    """Withdraw the proofs of a search that has gone on although `watchdog` has interrupted it.

    Some code has caught the exception, so the outcome of a step may be wrong.
    """
    withdrawn = gate.without_proofs(report)
    if withdrawn is not report and not isinstance(watchdog.during, Hang):
        watchdog.during = Stall("some code caught the interrupt")
    return withdrawn


def _renew(*scenarios: Scenario) -> None:
    """Discard the cached steps of `scenarios`, and of those whose search ran out of memory."""
    for scenario in (*scenarios, *_FILLED_MEMORY):
        scenario.renew()
    _FILLED_MEMORY.clear()
