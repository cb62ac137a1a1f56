"""The front end of `check`, for a suite or with a `duration`: it stops at the first violation."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from types import ModuleType
from typing import Any

from happysim.cluster.executors import check_executor
from happysim.model.note import info
from happysim.runner.long_check import LongCheck
from happysim.runner.observer import Observer
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.runner import Runner, Stage
from happysim.runner.worker_searches import Search, with_arguments
from happysim.search.checked_search import Progress
from happysim.search.runs.random_runs import check_arguments
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Unknown


@dataclass
class _Caller(Observer):
    """Passes on the `progress` of the user's call."""

    progress: Progress | None

    def listener(self, queued: QueuedSearch, scenario: Scenario, display: Any) -> Progress | None:
        return self.progress

    def suits_workers(self, queued: QueuedSearch) -> bool:
        return self.progress is None and not queued.search.options.get("coverage")


def reports_of(
    groups: Sequence[tuple[Scenario, list[Property]]],
    options: Mapping[str, Any],
    given: Mapping[str, Any],
    home: ModuleType | None,
) -> list[Report]:
    """Return the reports on `groups`. After a violation or Ctrl-C, some may be empty.

    `options` are for `explore`, and `given` has the other keywords of `check`. `home` is as for
    `Search`. The caller has tried the first steps.
    """
    by, workers, executor = options.get("by"), given.get("workers"), given.get("executor")
    check_arguments("check", given.get("seed", 1), workers, job=given.get("job", 1))
    check_executor(executor, workers)
    changes = {name: given[name] for name in given.keys() & {"seed"}}
    if workers or executor:
        changes |= {"workers": workers, "executor": executor}
    else:
        workers, executor = getattr(by, "workers", None), getattr(by, "executor", None)
    rest = {name: each for name, each in options.items() if name not in ("by", "progress")}
    queue = []
    for scenario, group in groups:
        policy = with_arguments(by, scenario, changes) if changes else by
        queue.append(QueuedSearch(Search(scenario, group, policy, rest, home, checks_each=False)))
        queue[-1].is_preflighted = True
    caller = _Caller(options.get("progress"))
    runner = Runner(caller, workers, executor, first=Stage.TO_THE_END, stops_at_violation=True)
    if given.keys() & {"duration", "job"}:
        duration, job, seed = map(given.get, ("duration", "job", "seed"))
        runner.long = LongCheck.of(duration, job, seed, workers, executor)
    with closing(runner):
        runner.run(queue)
        runner.run_jobs(queue)
    reports = []
    for each in queue:
        if each.report is None:
            stopped = "interrupt" if runner.is_interrupted else "done"
            reports.append(Report.empty(each.scenario, each.properties, stopped))
        else:
            reports.append(_with_seed(each.report, runner.long) if runner.series else each.report)
    return reports


def _with_seed(report: Report, long: LongCheck | None) -> Report:
    """Return `report` with the seed of the jobs in a note of each `Unknown`."""
    assert long is not None
    note = info(f"the seed of the jobs was {long.seed}")
    verdicts = {
        prop: replace(each, notes=(*each.notes, note)) if isinstance(each, Unknown) else each
        for prop, each in report.verdicts.items()
    }
    return replace(report, verdicts=verdicts)
