"""If the default strategy fills the memory, runs get the rest of its time or of its budget."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from happysim.content.prng import Random
from happysim.model.note import NoteKind, info
from happysim.search.stages.notes import annotated_report
from happysim.search.stages.watched import EndedSearch, search_under_watchdog
from happysim.search.strategies.guided import Guided
from happysim.spec.policy import capabilities
from happysim.spec.property import Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Turn
from happysim.spec.verdict import Unknown

# Runs that fill the memory with less than this part of the budget's work are no sample.
_PART_OF_BUDGET_MIN = 1 / 100


def continued_with_runs(
    report: Report, search: EndedSearch, explore: Callable[..., Report]
) -> Report:
    """Free the memory that `search` has filled. The default strategy may then go on.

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


def after_memory(report: Report, bounds: Bounds, explore: Callable[..., Report]) -> Report:
    """Give the rest of the time to guided runs, if the default strategy has filled the memory.

    `explore` is `happysim.explore` for the scenario of `report`. It frees the memory first.
    """
    by, first = bounds.by, report.verdicts
    seed, workers, executor = (getattr(by, each, None) for each in ("seed", "workers", "executor"))
    may_go_on = bounds.has_time_limit and capabilities(by).has_all_searches
    while may_go_on and report.stopped == "memory" and (asked := report.undecided):
        if (left := (bounds.seconds or 0) - report.seconds) <= 0:
            break
        seed = Random(seed or 0, "after memory").below(1 << 31)
        more = explore(*asked, by=Guided(seed, workers=workers, executor=executor), seconds=left)
        if not more.runs and more.stopped == "memory":
            break
        verdicts = {p: e for p, e in report.verdicts.items() if p.sort is not Sort.NO_RAISE}
        for prop, verdict in more.verdicts.items():
            notes = [each for each in verdict.notes if each.kind is not NoteKind.IGNORED]
            if isinstance(before := first.get(prop), Unknown) and verdict.unknown:
                notes.append(info(f"before these runs, {before.reason}"))
            verdicts[prop] = replace(verdict, notes=(*notes,))
        runs, took = report.runs + more.runs, report.seconds + more.seconds
        report = replace(report, verdicts=verdicts, stopped=more.stopped, runs=runs, seconds=took)
    return report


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
