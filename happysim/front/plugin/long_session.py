"""`pytest --happysim-for`: shares the time among the searches, and collects their summary.

Properties with the same fixtures get their jobs together, during the test of the first.
"""

from __future__ import annotations

import time
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

import pytest

from happysim.front.findings import Findings
from happysim.front.long_checks import add_jobs, common_name
from happysim.front.plugin.failure_reports import key_of
from happysim.front.plugin.keys import BEGAN, LONG_PARTS
from happysim.front.plugin.terminal import has_terminal, reporter_of, rows_of
from happysim.front.reporting.long_summary import LongSummary, Unchecked, Why
from happysim.front.reporting.long_summary_output import terminal_blocks
from happysim.front.reporting.totals import Outcome
from happysim.runner.long_check import LongCheck
from happysim.runner.runner import Runner
from happysim.runner.series import Series
from happysim.spec.suite import invariant_of


def share_of(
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


def repeat_words(
    config: pytest.Config, items: Sequence[Any], series: Series, seed: int, job: int
) -> list[str]:
    """Return the command that repeats the `job` of `series` with `seed`, for its tests `items`."""
    words = [str(config.cwd_relative_nodeid(each.nodeid)) for each in items]
    if items[1:] and common_name(series.search):
        name = items[0].prop.name
        words = [words[0].partition("::")[0], "-k", name.removeprefix(invariant_of(name))]
    return ["pytest", *words, "--happysim-seed", str(seed), "--happysim-job", str(job)]


def keep_part(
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
