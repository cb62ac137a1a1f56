"""The last searches of programs, which show properties the states inside the steps of the others.

A task may violate an invariant at an `await` at which no time passes, and two threads may do so
while both are between two lines. Only a property that reads a program can notice. These states
would crowd the preemptions and partial reads out of a sample, so they have searches of their own.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import NamedTuple

from happysim.model.note import info
from happysim.model.program_form import (
    BETWEEN_CALLBACKS,
    EVERY_LINE,
    SEVERAL_PREEMPTIONS,
    Untried,
)
from happysim.search.checked_search import Progress
from happysim.search.half_made_verdicts import FALSE_HALFWAY
from happysim.search.programs.endless_runs import Search
from happysim.search.stages.finer_limits import SHARE_OF_STATES, FinerLimits
from happysim.search.stages.finer_search import (
    FinerSearch,
    as_samples,
    is_final,
    is_open,
    needs_all_runs,
    without_search,
)
from happysim.search.vacuity.sources import attributes_read_by, is_users
from happysim.search.verdict_run import run_of
from happysim.spec.finer_scenario import finer_options, is_between_callbacks
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.report import Report
from happysim.spec.verdict import Broken, Verdict

_IS_BETWEEN_CALLBACKS = info(
    "this state lasts no time, but other tasks can see it; if only idle states count, pass "
    "between_callbacks=False to program"
)
_MAY_BE_BRIEF = info(
    "if the goal is met only at an await that takes no time, pass between_callbacks=True to program"
)
_IS_PREEMPTED = info(
    "this invariant was also checked while threads were preempted between two lines; if it need "
    "not hold then, pass preemptions=0 to program"
)


def sees_busy_states(prop: Property) -> bool:
    """Return whether `prop` is checked in the states in which a program has ready callbacks."""
    return not (prop.sort in (Sort.QUIESCENT, Sort.NO_RAISE) or prop.sort.is_of_clients)


def may_read_tasks(report: Report) -> bool:
    """Return whether a property names the `tasks` of a program. No note shows a read of a field."""
    scenario = report.scenario
    if report.is_simulated or "worlds" not in vars(scenario) or not scenario.tables.has_programs:
        return False
    functions = (prop.function for prop in report.verdicts if sees_busy_states(prop))
    return any("tasks" in attributes_read_by(function) for function in filter(is_users, functions))


def with_finer_states_tried(
    report: Report,
    steps: Sequence[str],
    untried: Collection[str],
    limits: FinerLimits,
    progress: Progress | None,
    search: Search,
) -> Report:
    """Return `report` with the results of a `search` for each kind of state that is `untried`.

    `steps` are the options of the second search, which a proof needs again.
    """
    searches = _Searches(steps, limits, progress, search)
    if BETWEEN_CALLBACKS in untried:
        report = searches.between_callbacks(report)
        missed = (prop for prop, verdict in report.verdicts.items() if _misses_goal(verdict))
        report = report.with_notes((prop, _MAY_BE_BRIEF) for prop in missed)
    if SEVERAL_PREEMPTIONS in untried:
        invariants = (prop for prop in report.verdicts if prop.sort is Sort.ALWAYS)
        report = searches.between_lines(report, [p for p in invariants if not report[p].broken])
    return report


class _Searches(NamedTuple):
    """The arguments of `with_finer_states_tried` that each of its searches needs."""

    steps: Sequence[str]
    limits: FinerLimits
    progress: Progress | None
    search: Search

    def between_callbacks(self, report: Report) -> Report:
        """Return `report` after a search that ends a step after each callback."""
        undecided = (prop for prop in report.verdicts if is_open(prop, report[prop]))
        properties = list(filter(sees_busy_states, undecided))
        if not properties:
            kept = (note for note in report.held_fixed if not _is_on_callbacks(note))
            return replace(report, held_fixed=tuple(kept))
        if is_final(report, self.limits.bounds):
            return without_search(report, properties, [BETWEEN_CALLBACKS], self.limits.bounds)
        # Only a proof needs the finer steps again, and the others may not be fit for them.
        proved = [prop for prop in properties if needs_all_runs(report[prop])]
        groups: list[tuple[list[Property], list[str]]] = [(properties, [])]
        if self.steps:
            sampled = [prop for prop in properties if prop not in proved]
            groups = [(proved, [*self.steps]), (sampled, [])]
        for group, steps in groups:
            if group and report.stopped != "interrupt":
                finer = self._search(report, group, [*steps, BETWEEN_CALLBACKS])
                report = finer.joined_report(self.search, self.progress)
        found = [prop for prop in properties if _ends_between_callbacks(report[prop])]
        return report.with_notes((prop, _IS_BETWEEN_CALLBACKS) for prop in found)

    def between_lines(self, report: Report, properties: Sequence[Property]) -> Report:
        """Return `report` after a search in which two threads may be preempted at once.

        Many invariants are false halfway through one thread's update, as a sum is during a transfer
        under a lock, and those pass as samples. A quick search of each line of the runs without a
        preemption finds most of them. The later preemptions only stop threads for the invariant,
        so a proof names one.
        """
        bounds = self.limits.bounds
        if not properties or report.stopped is not None or is_final(report, bounds):
            return without_search(report, properties, [SEVERAL_PREEMPTIONS], bounds)
        try:
            after, unbroken = self._alone(report, properties)
            return self._together(after, unbroken) if unbroken else after
        except PropertyError:  # One of them cannot even read a state that is half made.
            if len(properties) == 1:
                return as_samples(report, properties, FALSE_HALFWAY, bounds)
        for prop in properties:
            report = self.between_lines(report, [prop])
        return report

    def _alone(
        self, report: Report, properties: Sequence[Property]
    ) -> tuple[Report, list[Property]]:
        """Search each line of the runs without a preemption, where a violation makes a sample.

        Return `report` after that, and the `properties` that were not violated, if it has ended.
        """
        bounds = self.limits.bounds
        finer = self._search(report, properties, [*self.steps, EVERY_LINE])
        lines = finer.report(self.search, self.progress)
        report = finer.with_counts(lines)
        unbroken = [prop for prop, copy in finer.copies.items() if not lines[copy].broken]
        others = [prop for prop in properties if prop not in unbroken]
        report = as_samples(report, others, FALSE_HALFWAY, bounds)
        if lines.stopped is not None:
            return without_search(report, unbroken, [SEVERAL_PREEMPTIONS], bounds), []
        unproved = [prop for prop in unbroken if not lines[finer.copies[prop]].holds]
        return without_search(report, unproved, [SEVERAL_PREEMPTIONS], bounds), unbroken

    def _together(self, report: Report, properties: Sequence[Property]) -> Report:
        """Return `report` after a search of the runs in which several threads are preempted."""
        finer = self._search(report, properties, [*self.steps, SEVERAL_PREEMPTIONS])
        joined = finer.joined_report(self.search, self.progress)
        found = [prop for prop in properties if joined[prop].broken]
        return joined.with_notes((prop, _IS_PREEMPTED) for prop in found)

    def _search(
        self, report: Report, properties: Sequence[Property], options: Sequence[str]
    ) -> FinerSearch:
        return FinerSearch(report, properties, options, self.limits, SHARE_OF_STATES)


def _is_on_callbacks(note: str) -> bool:
    return getattr(note, "detail", None) == Untried(BETWEEN_CALLBACKS)


def _ends_between_callbacks(verdict: Verdict) -> bool:
    if not isinstance(verdict, Broken) or BETWEEN_CALLBACKS not in finer_options(
        verdict.of.scenario
    ):
        return False
    return is_between_callbacks(run_of(verdict).world)


def _misses_goal(verdict: Verdict) -> bool:
    is_of_first = not finer_options(verdict.of.scenario)
    return verdict.broken and verdict.of.sort is Sort.EVENTUALLY and is_of_first
