"""The second search of programs, with one preemption, one partial read, and crashes inside steps.

These multiply the states, and make each step slower. So they are tried only after the search
without them has left a property unbroken, and only if that one has started a thread, delivered a
segment of a stream, or changed a file that survives a crash. A proof needs both searches to end.
If the second does not, the result is a sample, unless a call has hung.

Likewise adopted objects get other values of their large draws, and another order of their sets.
Connected objects get other readings of their clocks. Those are never all, so the result is always a
sample.

The searches of `finer_states.py` come last.
"""

from __future__ import annotations

from collections.abc import Sequence
from copy import copy
from typing import Any

from happysim.model.adoption.connected_times import FAILS_AFTER_IDLE_HOUR, has_idle_hour
from happysim.model.program_form import (
    BETWEEN_CALLBACKS,
    DRAWS,
    FINER_OPTIONS,
    FINER_STATES,
    IDLE_HOURS,
    ONLY_SAMPLED,
    PREEMPTIONS,
    TIMES,
)
from happysim.search.checked_search import Progress
from happysim.search.programs.endless_runs import Search
from happysim.search.stages.finer_limits import (
    SHARE_OF_STATES,
    SHARE_OF_STEPS,
    FinerLimits,
    reserve_for,
)
from happysim.search.stages.finer_search import (
    FinerSearch,
    as_samples,
    is_final,
    is_open,
    is_untried,
    names_of,
    needs_all_runs,
    needs_fairness,
    untried_in,
    without_search,
)
from happysim.search.stages.finer_states import (
    may_read_tasks,
    sees_busy_states,
    with_finer_states_tried,
)
from happysim.spec.budget import Budget
from happysim.spec.finer_scenario import finer_options
from happysim.spec.missing_proof import MissingProof, Remedy
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Broken, Verdict


def reserve_for_second_search(scenario: Scenario, budget: Budget | None) -> None:
    """Let the first search of `scenario` leave a part of its `budget`, if others will follow."""
    if budget is None or finer_options(scenario):
        return

    def untried() -> set[str]:
        tables = scenario.tables
        notes: tuple[Any, ...] = (*tables.assumptions, *tables.held_fixed, *budget.notes)
        return {note.detail.option for note in notes if is_untried(note)}

    def has_steps(undecided: Sequence[Property]) -> bool:
        return bool(untried() - FINER_STATES)

    def has_states(undecided: Sequence[Property]) -> bool:
        return BETWEEN_CALLBACKS in untried() and any(map(sees_busy_states, undecided))

    budget.reserves["second search"] = reserve_for(SHARE_OF_STEPS, has_steps)
    budget.reserves["finer states"] = reserve_for(SHARE_OF_STATES, has_states)


def with_finer_steps_tried(
    report: Report, bounds: Bounds, progress: Progress | None, search: Search, is_of_test: bool
) -> Report:
    """Return `report` with the results of further calls of `search`, if its programs need any."""
    if finer_options(report.scenario):
        return report
    limits = FinerLimits(bounds, is_of_test)
    untried = untried_in(report, [prop for prop in report.verdicts if is_open(prop, report[prop])])
    if BETWEEN_CALLBACKS in FINER_OPTIONS and may_read_tasks(report):
        untried.add(BETWEEN_CALLBACKS)
    while True:
        options = [option for option in FINER_OPTIONS if option in untried - FINER_STATES]
        joined, further = _with_second_search(report, options, limits, progress, search)
        missed = further.intersection(FINER_OPTIONS) - untried - FINER_STATES
        untried |= further
        if not (missed and any(map(needs_all_runs, joined.verdicts.values()))):
            break
        limits = FinerLimits(bounds, is_of_test)
    return with_finer_states_tried(joined, options, untried, limits, progress, search)


def _with_second_search(
    report: Report,
    options: Sequence[str],
    limits: FinerLimits,
    progress: Progress | None,
    search: Search,
) -> tuple[Report, set[str]]:
    """Return `report` after a `search` with `options`, and the options that this has not tried."""
    bounds = limits.bounds
    properties = [prop for prop in report.verdicts if is_open(prop, report[prop])]
    if not (options and properties):
        return report, set()
    if is_final(report, bounds):
        return without_search(report, properties, options, bounds), set()
    if only_sampled := [option for option in options if option in ONLY_SAMPLED]:
        why = f"the runs with {names_of(only_sampled)} can only be sampled"
        if TIMES in options:
            why += " (if the property depends on time, pass timing=)"
        report = as_samples(report, properties, MissingProof(why, Remedy.MORE_RUNS), bounds)
    if DRAWS in options or TIMES in options:
        # A draw that is least forever is no fair one, so it must not keep a goal from being met.
        # Nor must a message that is always late.
        properties = [prop for prop in properties if not needs_fairness(prop)]
    if PREEMPTIONS in options:
        # A monitor would remember the half-made updates of a preempted thread.
        monitors = [prop for prop in properties if prop.sort is Sort.MONITOR]
        properties = [prop for prop in properties if prop not in monitors]
        why = f"a monitor meets no preemption unless its programs have {PREEMPTIONS}=1"
        report = as_samples(report, monitors, MissingProof(why, Remedy.MORE_RUNS), bounds)
        # The step in which such a thread goes on begins in a state that no property sees.
        of_steps = [prop for prop in properties if prop.sort is Sort.STEP_ALWAYS]
        why = f"the steps of a preempted thread are checked only with {PREEMPTIONS}=1"
        report = as_samples(report, of_steps, MissingProof(why, Remedy.MORE_RUNS), bounds)
    if not properties:
        return report, set()
    widest = [*options, IDLE_HOURS] if TIMES in options else options
    unused = copy(limits)
    second = FinerSearch(report, properties, widest, limits, SHARE_OF_STEPS)
    joined = second.joined_report(search, progress)
    if TIMES in options and any(map(_fails_after_idle_hour, joined.verdicts.values())):
        second = FinerSearch(report, properties, options, unused, SHARE_OF_STEPS)
        joined = second.joined_report(search, progress).with_warnings([FAILS_AFTER_IDLE_HOUR])
    return joined, second.untried


def _fails_after_idle_hour(verdict: Verdict) -> bool:
    return isinstance(verdict, Broken) and has_idle_hour(verdict.schedule or ())
