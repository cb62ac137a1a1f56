"""`pytest --happysim-for`: shares the time among the searches, and shows each failure at once.

Properties with the same fixtures get their jobs together, during the test of the first.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import pytest

from happysim.front.long_checks import (
    common_name,
    repeat_line,
    run_jobs,
    shrinking_seconds,
    summary_lines,
)
from happysim.front.plugin.failure_reports import FailureReports
from happysim.front.plugin.terminal import has_terminal, reporter_of
from happysim.front.pytest_plugin import BEGAN
from happysim.front.reporting.results import ResultStatus, result_of
from happysim.runner.long_check import LongCheck, Series
from happysim.runner.seeded_jobs import Job
from happysim.spec.property import Property
from happysim.spec.suite import invariant_of
from happysim.spec.verdict import Broken


def share_of(
    config: pytest.Config, given: Mapping[str, Any], now: int, left: int, total: int
) -> LongCheck:
    """Return the check for `now` of the searches that are `left`, of so many in `total`.

    `given` has the session's search options.
    """
    seconds, job = config.getoption("happysim_for"), config.getoption("happysim_job")
    check = LongCheck.of(seconds, job, *map(given.get, ("seed", "workers", "executor")))
    check.deadline -= time.perf_counter() - config.stash[BEGAN]
    share = check.seconds_left * now / max(now, left)
    # A worker of xdist does not know which searches the others have made.
    if seconds and (workers := getattr(config, "workerinput", {}).get("workercount")):
        share = min(check.seconds_left, seconds * now * workers / total)
    return replace(check, deadline=time.perf_counter() + share)


def go_on(
    check: LongCheck, tests: Mapping[Series, Sequence[Any]], failures: FailureReports
) -> dict[Property, str]:
    """Run the jobs of each series in `tests`, which has its items. Exit pytest after Ctrl-C.

    Return the line with the command that repeats each new failure.
    """
    config, shown, lines = failures.config, set[int](), dict[Property, str]()
    reporter, limit = reporter_of(config), failures.seconds

    def show(series: Series, job: Job | None) -> None:
        line = _repeat_line(config, tests[series], series, job) if job else ""
        failures.seconds = shrinking_seconds(limit, check.seconds_left)
        for item in tests[series]:
            result = result_of(item.prop, series.report)
            found, has_failed = result.verdict, result.status is ResultStatus.FAILED
            if has_failed and isinstance(found, Broken) and found.schedule is not None:
                lines.setdefault(item.prop, line)
                if id(found) not in shown:
                    shown.add(id(found))
                    test = item, series.report
                    text = failures.shown(found, test, [test]).text
                    reporter.write(filter(None, [text, line]) if has_terminal(config) else ())

    try:
        run_jobs(check, [*tests], reporter, show)
    finally:  # Ctrl-C during shrinking exits at once.
        failures.seconds = limit
        if check.is_interrupted or reporter.is_interrupted:
            reporter.write(summary_lines(check, [*tests], reporter))
    if check.is_interrupted:
        pytest.exit("the further runs were interrupted", pytest.ExitCode.INTERRUPTED)
    return lines


def _repeat_line(config: pytest.Config, items: Sequence[Any], series: Series, job: Job) -> str:
    words = [str(config.cwd_relative_nodeid(each.nodeid)) for each in items]
    if items[1:] and common_name(series.search):
        name = items[0].prop.name
        words = [words[0].partition("::")[0], "-k", name.removeprefix(invariant_of(name))]
    options = "--happysim-seed", str(job.seed), "--happysim-job", str(job.number)
    return repeat_line(["pytest", *words, *options])
