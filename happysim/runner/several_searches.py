"""The searches of `check` on a suite, or with a `duration`, up to the first violation."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from types import ModuleType
from typing import Any

from happysim.cluster.executors import check_executor
from happysim.model.note import info
from happysim.runner.long_check import LongCheck, Series
from happysim.runner.worker_searches import Search, SearchesAhead, with_arguments
from happysim.sandbox.signals import sigterm_as_ctrl_c
from happysim.search.explore import explore
from happysim.search.runs.random_runs import check_arguments
from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario, Turn
from happysim.spec.verdict import Unknown


def reports_of(
    groups: Sequence[tuple[Scenario, list[Property]]],
    options: Mapping[str, Any],
    given: Mapping[str, Any],
    home: ModuleType | None,
) -> list[Report]:
    """Return the reports on `groups`, or on the first of them if one is violated or interrupted.

    `options` are for `explore`, and `given` has the other keywords of `check`. `home` is as for
    `Search`.
    """
    by, workers, executor = options.get("by"), given.get("workers"), given.get("executor")
    check_arguments("check", given.get("seed", 1), workers, job=given.get("job", 1))
    check_executor(executor, workers)
    changes = {name: given[name] for name in given.keys() & {"seed"}}
    if workers or executor:
        changes |= {"workers": workers, "executor": executor}
    else:
        workers, executor = getattr(by, "workers", None), getattr(by, "executor", None)
    long = None
    if given.keys() & {"duration", "job"}:
        duration, job, seed = map(given.get, ("duration", "job", "seed"))
        long = LongCheck.of(duration, job, seed, workers, executor)
    progress = options.get("progress")
    rest = {name: each for name, each in options.items() if name not in ("by", "progress")}
    searches = []
    for scenario, group in groups:
        policy = with_arguments(by, scenario, changes) if changes else by
        searches.append(Search(scenario, group, policy, rest, home))
    if long is not None and long.job:
        return _with_jobs(long, [long.series(each, None) for each in searches])

    def job_of(search: Search) -> Any:
        return partial(_explore, search.alone(), _seconds(search, long, 1), None)

    reports: list[Report] = []
    is_local = progress is not None or rest.get("coverage")
    with closing(SearchesAhead(*((1, None) if is_local else (workers, executor)))) as ahead:
        for at, search in enumerate(searches):
            try:
                report = ahead.report(searches[at:], job_of)
            except KeyboardInterrupt:
                empty = Report.empty(search.scenario, search.properties, "interrupt")
                report = (ahead.so_far(search) or empty).stopped_by("interrupt")
            limit = _seconds(search, long, len(searches) - at)
            reports.append(report := report or _explore(search, limit, progress))
            if report.stopped == "interrupt" or any(e.broken for e in report.verdicts.values()):
                return reports
    return reports if long is None else _with_jobs(long, [*map(Series, searches, reports)])


def _explore(search: Search, seconds: float | None, progress: Any) -> Report:
    options = {**search.options, "seconds": seconds, "progress": progress}
    return explore(search.scenario, *search.properties, by=search.policy, **options)


def _seconds(search: Search, long: LongCheck | None, searches: int) -> float | None:
    """Return the time limit of `search`. Those `searches` that may not end share half the time."""
    own: float | None = search.limit("seconds")
    if long is None:
        return own
    can, left = capabilities(search.alone().policy), max(1e-9, long.seconds_left)
    if search.takes_jobs and not (
        can.is_sampling or can.is_simulated or search.limit("max_worlds")
    ):
        left /= 2 * searches
    return min(own, left) if own else Turn(left)


def _with_jobs(long: LongCheck, every: list[Series]) -> list[Report]:
    with sigterm_as_ctrl_c(), closing(long.run(every)) as ended:
        for series, _, found in ended:
            if series.error is not None:
                raise series.error
            if any(each.broken for each in found.values()):
                break
    note = info(f"the seed of the jobs was {long.seed}")
    reports = []
    for each in every:
        verdicts = {
            prop: replace(e, notes=(*e.notes, note)) if isinstance(e, Unknown) else e
            for prop, e in each.report.verdicts.items()
        }
        reports.append(replace(each.report, verdicts=verdicts))
    return reports
