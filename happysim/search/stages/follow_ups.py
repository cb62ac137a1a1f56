"""The smaller searches that may follow the main one. Each returns the report with its results."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from happysim.content.prng import Random
from happysim.search.stages.notes import annotated_report
from happysim.search.stages.watched import EndedSearch, search_under_watchdog
from happysim.search.strategies.portfolio import after_memory
from happysim.spec.policy import capabilities
from happysim.spec.property import Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Turn

# Runs that fill the memory with less than this part of the budget's work are no sample.
_PART_OF_BUDGET_MIN = 1 / 100


def continued_with_guided_runs(
    report: Report, search: EndedSearch, explore: Callable[..., Report]
) -> Report:
    """Free the memory that `search` has filled. The default strategy then goes on, if it has time.

    `explore` is `happysim.explore`.
    """
    search.release_memory()
    bounds = search.bounds
    if bounds.budget is not None and not bounds.has_time_limit:
        return _with_rest_of_budget(report, search)
    explore_again = partial(
        explore,
        search.scenario,
        max_worlds=bounds.max_worlds,
        memory_mib=bounds.memory_mib,
        within=bounds.within,
        history=bounds.history,
        progress=search.progress,
        past_exceptions=False,
    )
    return after_memory(report, bounds, explore_again)


def _with_rest_of_budget(report: Report, search: EndedSearch) -> Report:
    """Search again with other seeds, and with few states, until the default budget is used up."""
    bounds = search.bounds
    budget = bounds.budget
    if not (capabilities(bounds.by).has_all_searches and budget.accepts_sample(report.undecided)):
        return report
    work_min = _PART_OF_BUDGET_MIN * budget.limit
    # If one call of the user's code has taken the memory, other runs would only hide that.
    while report.stopped == "memory" and report.undecided and not search.watchdog.during:
        if budget.work < work_min:
            break
        # The last search must be long enough to show that its sample is not vacuous.
        budget.earlier_work += min(budget.work, budget.limit // 2)
        seed = Random(bounds.by.seed, "after memory").below(1 << 31)
        seconds = bounds.seconds and Turn(max(1e-9, bounds.seconds - search.watchdog.lasted))
        bounds = replace(bounds, by=replace(bounds.by, seed=seed), seconds=seconds)
        search = search_under_watchdog(search.scenario, report.undecided, bounds, search.progress)
        report = _continued(report, annotated_report(search))
        if report.stopped == "memory":
            search.release_memory()
    return report


def _continued(first: Report, more: Report) -> Report:
    """Return the report `more` with the verdicts, the proved bounds and the runs of the `first`."""
    verdicts = {
        prop: verdict
        for prop, verdict in first.verdicts.items()
        if verdict.broken or prop.sort is not Sort.NO_RAISE
    }
    for prop, verdict in more.verdicts.items():
        notes = verdict.notes
        if verdict.unknown and prop in verdicts:
            notes = tuple(dict.fromkeys((*verdicts[prop].notes, *notes)))
        verdicts[prop] = replace(verdict, notes=notes)
    runs = first.runs + more.runs
    return replace(more, verdicts=verdicts, runs=runs, seconds=first.seconds + more.seconds)


def sampled_beyond_bound(report: Report, search: EndedSearch) -> Report:
    """Sample runs that go beyond `within`, if `search` had such a bound."""
    if not search.bounds.has_size_bound:
        return report
    from happysim.search.beyond_bound import with_sample_beyond_bound  # noqa: PLC0415 - slow

    seconds_used = search.watchdog.lasted
    return with_sample_beyond_bound(report, search.properties, search.bounds, seconds_used)
