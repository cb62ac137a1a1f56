"""Prints happysim's part of the summary at the end of a pytest session.

Every run of pytest loads this module, so it imports only what takes no time.
"""

from __future__ import annotations

from importlib import import_module
from typing import Any

import pytest

from happysim._lazy import imported
from happysim.front.plugin.keys import (
    CACHED,
    CUT_MEMBER,
    LEFT_TO_TESTS,
    MARK,
    SKIPPED_MEMBER,
    UPDATED,
)
from happysim.front.plugin.verified_rows import verdict_reports

# The user properties of an item that the summary prints, each once. Those of a pass need -v.
_REMARKS = "policy", "left_out"
# If searches take more seconds than this, a slow kernel is mentioned.
_LONG = 5.0


def summarize_session(terminal: Any, config: pytest.Config) -> None:
    """Print witnesses and the totals, and with -v also the remarks and all verdicts."""
    all_reports = [report for reports in terminal.stats.values() for report in reports]
    calls = [report for report in all_reports if getattr(report, "when", "") == "call"]
    of_verify = [verdict for report in all_reports for verdict in verdict_reports(report)]
    # Another project's tests may record properties with the same names as ours.
    ours = [report for report in calls + of_verify if _has_row(report) or _is_every_order(report)]
    ours.sort(key=lambda report: report.start)
    with_rows = [report for report in ours if _has_row(report)]
    every_order = [report for report in ours if _is_every_order(report)]

    if witnesses := _recorded(ours, "witness"):
        terminal.section("witnesses")
        terminal.line("\n\n".join(witnesses))

    is_verbose = config.getoption("verbose") >= 1
    explained = [report for report in ours if is_verbose or report.failed]
    notes = sorted({remark for name in _REMARKS for remark in _recorded(explained, name)})
    if is_verbose:
        notes += _cache_notes(calls + of_verify)
        notes += _left_to_tests(config)
        if sum(report.duration for report in with_rows) >= _LONG:
            notes += filter(None, [import_module("happysim.kernel.switch").slower_kernel()])
    notes += sorted(
        text for call in calls for name, text in call.user_properties if name == UPDATED
    )
    notes += _skipped_by_suites(ours)
    notes += _every_order_summary(every_order, config)
    for note in notes:
        terminal.line(f"happysim: {note}")

    if config.getoption("happysim_for") or config.getoption("happysim_job"):
        imported("happysim.front.plugin.long_session").summarize(terminal, all_reports, with_rows)
    if with_rows:
        imported("happysim.front.plugin.terminal").summarize(terminal, with_rows)


def escape_single_characters(terminal: Any) -> None:
    """Let the output escape the characters that it cannot encode, if the session has our tests.

    Otherwise pytest escapes the whole message, with its line breaks.
    """
    all_reports = (report for reports in terminal.stats.values() for report in reports)
    stream = terminal._tw._file
    if hasattr(stream, "reconfigure") and any(map(_is_ours, all_reports)):
        stream.reconfigure(errors="backslashreplace")


def _is_ours(report: Any) -> bool:
    is_trace = str(getattr(report, "nodeid", "")).endswith(".trace::replay")
    return is_trace or _has_row(report) or _is_every_order(report) or any(verdict_reports(report))


def _recorded(reports: list[Any], name: str) -> list[Any]:
    """Return the last value of the user property `name` in each of `reports` that has one."""
    properties = (dict(report.user_properties) for report in reports)
    return [values[name] for values in properties if name in values]


def _has_row(report: Any) -> bool:
    return hasattr(report, "happysim_row")


def _is_every_order(report: Any) -> bool:
    return any(entry[0] == MARK for entry in getattr(report, "user_properties", ()))


def _cache_notes(reports: list[Any]) -> list[str]:
    """Say why the searches of `reports` ran, and count the traces with a cached search."""
    reasons = {getattr(report, "happysim_why_searched", "") for report in reports}
    notes = sorted(reasons - {""})
    traces = [report for report in reports if report.nodeid.endswith(".trace::replay")]
    if cached := _recorded(traces, CACHED):
        notes.append(f"traces that were replayed with a cached search: {len(cached)}")
    return notes


def _skipped_by_suites(reports: list[Any]) -> list[str]:
    """Return a line for each failed suite that has skipped some of `reports`."""
    by_suite: dict[tuple[str, str], list[Any]] = {}
    for report in reports:
        for name, member in report.user_properties:
            if name in (CUT_MEMBER, SKIPPED_MEMBER):
                suite = member.rpartition("[")[0].rpartition(".")[0]
                by_suite.setdefault((report.nodeid.partition("::")[0], suite), []).append(report)
    lines = []
    for members in by_suite.values():
        describe = imported("happysim.front.reporting.skipped_members").skipped_text
        text = describe(_recorded(members, CUT_MEMBER), _recorded(members, SKIPPED_MEMBER))
        lines.append(f"{text}; --happysim-full checks them")
    return lines


def _left_to_tests(config: pytest.Config) -> list[str]:
    if config.getoption("collectonly"):
        return []
    left = config.stash.get(LEFT_TO_TESTS, [])
    return [f"{name} was not collected, because tests use it" for name in left]


def _every_order_summary(reports: list[Any], config: pytest.Config) -> list[str]:
    """Return the summary lines for the `reports` of `every_order` tests."""
    has_flag = config.getoption("every_order") and not config.getoption("collectonly")
    if not reports and not has_flag:
        return []
    return [*imported("happysim.front.plugin.every_order.summary").summary(reports, config)]
