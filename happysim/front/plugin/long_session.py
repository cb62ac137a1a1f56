"""`pytest --happysim-for`: gives each search its share of the time, and reports the findings.

Properties with the same fixtures get their jobs together, during the test of the first.
"""

from __future__ import annotations

import time
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

import pytest

from happysim.front.findings import Findings, Source
from happysim.front.long_checks import add_jobs, common_name, repeat_line, shrinking_seconds
from happysim.front.plugin.failure_reports import FailureReports, key_of
from happysim.front.plugin.keys import BEGAN, LONG_PARTS
from happysim.front.plugin.property_host import origin_of
from happysim.front.plugin.searched_tests import PropertyTest, may_fail
from happysim.front.plugin.terminal import has_terminal, reporter_of, rows_of
from happysim.front.plugin.tests_search import TestsSearch
from happysim.front.reporting.long_summary import LongSummary, Unchecked, Why
from happysim.front.reporting.long_summary_output import terminal_blocks
from happysim.front.reporting.reporter import Shown
from happysim.front.reporting.results import ResultStatus, result_of
from happysim.front.reporting.totals import Outcome
from happysim.front.reporting.trace_commands import quoted
from happysim.front.saved_runs import SavedRuns
from happysim.runner.long_check import LongCheck
from happysim.runner.runner import Runner
from happysim.runner.seeded_jobs import Job
from happysim.runner.series import Series
from happysim.spec.property import Property
from happysim.spec.suite import invariant_of
from happysim.spec.verdict import Broken


class LongSession:
    """Gives the searches of `tests` their jobs on `runner`, and reports what those find.

    `seconds` is the session's time limit for one search, if it has one.
    """

    def __init__(
        self,
        config: pytest.Config,
        tests: Sequence[PropertyTest],
        runner: Runner,
        failures: FailureReports,
        saved_runs: SavedRuns,
        seconds: float | None,
    ) -> None:
        self._config = config
        self._tests = tests
        self._runner = runner
        self._failures = failures
        self._saved_runs = saved_runs
        self._seconds = seconds
        # The commands that repeat the failures.
        self.repeat_lines: dict[Property, str] = {}
        self._shown_by_jobs: dict[int, Shown] = {}
        # Those of the latest `run`.
        self._findings: Findings | None = None

    def run(
        self, queue: list[TestsSearch], given: Mapping[str, Any], left: int, total: int
    ) -> None:
        """Make the searches of `queue`, and then their jobs. See `_share_of` for their time."""
        config = self._config
        runner = self._runner
        long = runner.long = _share_of(config, given, len(queue), left, total)
        # A trace of a test with fixtures is replayed only by that test.
        needs_fixtures = any(origin_of(each.items[0]).test for each in queue)
        knows_saved = long.goes_on and not (long.job or needs_fixtures)
        findings = self._findings = Findings(reporter_of(config), knows_saved)
        if knows_saved:
            groups = [(each.search, key_of(each.items[0])) for each in queue]
            findings.known.replay_saved(self._saved_runs, groups, long.seconds_left)
        limit = self._failures.seconds
        runner.series = []
        if long.goes_on:
            self._failures.findings = findings
        try:
            runner.run(queue)
            runner.run_jobs(queue)
        finally:  # Ctrl-C during shrinking exits at once.
            self._failures.seconds = limit
            self._failures.findings = None
            _keep_part(config, findings, runner, self._tests)

    def is_known(self, queued: TestsSearch, prop: Property, kind: str) -> bool:
        """Return whether a saved trace still shows this `kind` of failure of `prop` in `queued`."""
        group = key_of(queued.items[0])
        return self._findings is not None and self._findings.known.includes(group, prop, kind)

    def report_jobs(self, queued: TestsSearch, series: Series, job: Job | None) -> None:
        """Print the new failures of `series`, and the command that repeats their `job`."""
        config = self._config
        failures = self._failures
        long = self._runner.long
        assert long is not None
        assert self._findings is not None
        if long.is_interrupted:
            reporter_of(config).limits.hurry()
        words_of = partial(_repeat_words, config, queued.items, series, long.seed)
        line = repeat_line(words_of(job.number)) if job else ""
        failures.seconds = shrinking_seconds(self._seconds, self._runner.seconds_left)
        for item in queued.items:
            result = result_of(item.prop, series.report)
            found, has_failed = result.verdict, result.status is ResultStatus.FAILED
            if not (has_failed and isinstance(found, Broken) and found.schedule is not None):
                continue
            self.repeat_lines.setdefault(item.prop, line)
            if id(found) not in self._shown_by_jobs:
                test = item, series.report
                shown = self._shown_by_jobs[id(found)] = failures.shown(found, test, [test])
                if has_terminal(config) and long.goes_on:
                    reporter_of(config).write([] if shown.is_drawn else [shown.text])
                    reporter_of(config).write([line])
        if not long.goes_on:
            return
        ids = (id(verdict) for verdict in series.report.verdicts.values())
        source = Source(
            key_of(queued.items[0]),
            lambda number: quoted(words_of(number)),
            [item.prop for item in queued.items if may_fail(item) or item.has_borrowed_values],
            [self._shown_by_jobs[each] for each in ids if each in self._shown_by_jobs],
            origin_of(queued.items[0]),
        )
        self._findings.take(series, source, failures.seconds)


def _share_of(
    config: pytest.Config, given: Mapping[str, Any], now: int, left: int, total: int
) -> LongCheck:
    """Return the check for `now` of the searches that are `left`, of so many in `total`.

    `given` has the session's search options.
    """
    seconds, job = config.getoption("happysim_for"), config.getoption("happysim_job")
    check = LongCheck.of(seconds, job, *map(given.get, ("seed", "workers", "executor")))
    check.goes_on = not config.getvalue("maxfail")
    check.deadline -= time.perf_counter() - config.stash[BEGAN]
    share = check.seconds_left * now / max(now, left)
    # A worker of xdist does not know which searches the others have made.
    if seconds and (workers := getattr(config, "workerinput", {}).get("workercount")):
        share = min(check.seconds_left, seconds * now * workers / total)
    return replace(check, deadline=time.perf_counter() + share)


def _repeat_words(
    config: pytest.Config, items: Sequence[Any], series: Series, seed: int, job: int
) -> list[str]:
    """Return the command that repeats the `job` of `series` with `seed`, for its tests `items`."""
    words = [str(config.cwd_relative_nodeid(each.nodeid)) for each in items]
    if items[1:] and common_name(series.search):
        name = items[0].prop.name
        words = [words[0].partition("::")[0], "-k", name.removeprefix(invariant_of(name))]
    return ["pytest", *words, "--happysim-seed", str(seed), "--happysim-job", str(job)]


def _keep_part(
    config: pytest.Config, findings: Findings, runner: Runner, tests: Sequence[Any]
) -> None:
    """Keep the `findings` and the last jobs of `runner` for the summary of all `tests`."""
    assert runner.long is not None
    # All workers of xdist collect the same tests, so they agree on these names.
    names: dict[Hashable, str] = {key_of(test): test.nodeid for test in tests}
    part = findings.summary(runner.long.seed, names.__getitem__)
    add_jobs(part, runner.series, {test.prop: test.nodeid.partition("::")[0] for test in tests})
    if runner.is_interrupted and runner.long.goes_on:
        text = "the session was stopped before its time was up"
        part.unchecked.append(Unchecked(Why.INTERRUPTED, "", "", text))
    if not has_terminal(config):
        for group, drawn in findings.drawn.items():
            for key, diagram in drawn.diagrams.items():
                part.diagrams[repr((names[group], key))] = diagram
    config.stash.setdefault(LONG_PARTS, []).append(part.dumps())


def summarize(terminal: Any, reports: Sequence[Any], of_properties: Sequence[Any]) -> None:
    """Print the summary of a long session from all its `reports`, and those `of_properties`."""
    config = terminal.config
    texts = [text for report in reports for text in getattr(report, "happysim_long_parts", ())]
    parts = [*map(LongSummary.loads, sorted(texts) + config.stash.get(LONG_PARTS, []))]
    if not parts:
        if terminal.stats.get("passed"):
            terminal.line("happysim: no further runs were made, because no property was collected")
        return
    summary = LongSummary(parts[0].seed)
    for part in parts:
        summary.add_part(part)
    rows = rows_of(of_properties)
    if config.getvalue("maxfail"):  # It collects no findings.
        rows = [row for row in rows if row.outcome is not Outcome.FAILED]
    summary.add_rows(rows)
    summary.unchecked += _errors(reports)
    summary.unchecked += _skipped(reports)
    screen = replace(reporter_of(config).screen, has_color=terminal.hasmarkup)
    terminal.section("happysim long check")
    for lines in terminal_blocks(summary, screen):
        terminal.line("\n".join([*lines, ""]))


def _skipped(reports: Sequence[Any]) -> Iterator[Unchecked]:
    """Yield the properties that a mark, a fixture or their scenario has skipped."""
    for report in reports:
        if hasattr(report, "happysim_skip_reason") and not getattr(report, "happysim_row", ""):
            file, _, name = report.nodeid.partition("::")
            yield Unchecked(Why.SKIPPED, file, name, report.happysim_skip_reason)


def _errors(reports: Sequence[Any]) -> Iterator[Unchecked]:
    """Yield the tests that got no verdict, as their search, fixtures or worker have failed."""
    for report in reports:
        if not getattr(report, "failed", False) or report.when == "teardown":
            continue
        file, _, name = report.nodeid.partition("::")
        if getattr(report, "happysim_row", None) == "":
            yield Unchecked(Why.ERROR, file, name, str(report.longrepr))
        elif report.when != "call":
            yield Unchecked(Why.ERROR, file, name or "*", "see its report above")
