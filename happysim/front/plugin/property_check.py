"""Turns the report on a test's property into its row of the summary, and its failure."""

from __future__ import annotations

from dataclasses import replace
from typing import Protocol

import pytest

from happysim.errors import HappysimError
from happysim.front.plugin.cache.switch import note_why_searched
from happysim.front.plugin.keys import (
    CACHED,
    CUT_MEMBER,
    FAILED_SUITE,
    FAILURE,
    ROW,
    SKIPPED_MEMBER,
)
from happysim.front.plugin.property_host import origin_of
from happysim.front.plugin.searched_tests import PropertyTest
from happysim.front.plugin.shared_searches import SharedSearches, SuiteHasFailed
from happysim.front.plugin.terminal import reporter_of
from happysim.front.plugin.tests_search import TestsSearch
from happysim.front.plugin.verify_host import calling_test
from happysim.front.reporting.property_locations import place_of
from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.results import (
    ResultStatus,
    error_behind,
    result_of,
)
from happysim.front.reporting.rows import Row, all_runs, row_of
from happysim.front.reporting.verdict_lines import note_lines
from happysim.spec.report import Report
from happysim.spec.suite import invariant_of, left_out_of, scenario_name_of
from happysim.spec.verdict import Broken, Holds

_SUITE_HAS_FAILED = "not checked: its suite has failed; --happysim-full checks it"


class PropertyFailure(AssertionError):
    """A property failed. The message is the text for the user.

    `error` is set if a usage error has ended its check.
    """

    def __init__(self, message: str, error: HappysimError | None = None) -> None:
        super().__init__(message)
        self.error = error


class CheckedTest(PropertyTest, Protocol):
    """A `PropertyTest` with the attributes in which a pytest item keeps its results."""

    config: pytest.Config
    stash: pytest.Stash
    user_properties: list[tuple[str, object]]


def check_test(item: CheckedTest, searches: SharedSearches) -> Report:
    """Check the property of `item`, and return its report. Raises `PropertyFailure`."""
    # Different properties inside tests often have one name, such as that of a lambda.
    call = origin_of(item).test if calling_test(item.name) else ""
    report = searches.saved_runs.compared(_report_on(item, searches), call)
    result = result_of(item.prop, report)
    item.user_properties += [
        ("verdict", result.text),
        ("worlds", report.worlds),
        ("steps", report.steps),
    ]
    if report.evidence and str(report.evidence):
        item.user_properties.append(("evidence", str(report.evidence)))
    if report.jobs:
        title = scenario_name_of(item.prop) or item.prop.scenario
        item.user_properties.append(("jobs", f"{title}, seed {report.jobs.seed}: {report.jobs}"))
    if note := searches.policy_note(item.prop.scenario):
        item.user_properties.append(("policy", note))
    if left_out := left_out_of(item.prop.scenario):
        listed = "; ".join(f"{name}, which needs {needs}" for name, needs in left_out.items())
        suite = invariant_of(item.prop.name).rpartition(".")[0] or f"of {item.name}"
        item.user_properties.append(("left_out", f"the suite {suite} leaves out {listed}"))
    passes, verdict = result.status is ResultStatus.PASSED, result.verdict
    text = ""
    if isinstance(verdict, Broken) and verdict.schedule is not None and not passes:
        failures, peers = searches.failures, searches.peers(item)
        text = failures.message(verdict, (item, report), peers)
        repeat = None if searches.long is None else searches.long.repeat_lines.get(item.prop)
        text = "\n".join(filter(None, [text, repeat]))
        result = replace(result, verdict=failures.shown(verdict, (item, report)).verdict)
        item.stash[FAILURE] = result.verdict
        if any(failed_suite := searches.after_failure(item)):
            item.stash[FAILED_SUITE] = failed_suite
    place = "" if passes else place_of(item.prop, item.path)
    row = replace(row_of(item.nodeid.partition("::")[0], result, report, place), name=item.name)
    item.stash[ROW] = row.dumps()
    item.user_properties += _junit_properties(row, report)
    queued = searches.search_of(item)
    why_searched = queued.cached.why_searched if queued.cached else ""
    note_why_searched(item.config, item.stash, _search_name(item, queued), why_searched)
    reporter = reporter_of(item.config)
    if not passes:
        if queued.cached is not None:
            queued.cached.remove_pass()
        why = searches.growth_of(item) if verdict.unknown else ""
        raise PropertyFailure(text or _described(row, report, reporter, why), error_behind(verdict))
    is_witness = isinstance(verdict, Holds) and verdict.schedule is not None
    if is_witness and item.config.getoption("happysim_witnesses"):
        assert isinstance(verdict, Holds)
        shown = reporter.shown(verdict, origin=origin_of(item))
        item.user_properties.append(("witness", shown.text))
    return report


def _report_on(item: CheckedTest, searches: SharedSearches) -> Report:
    """Return the report on the property of `item`, or skip `item` if its suite has failed."""
    try:
        return searches.report(item)
    except SuiteHasFailed as why:
        item.user_properties.append((CUT_MEMBER if why.is_cut else SKIPPED_MEMBER, item.prop.name))
        raise pytest.skip.Exception(_SUITE_HAS_FAILED, _use_item_location=True) from None


def _junit_properties(row: Row, report: Report) -> list[tuple[str, object]]:
    """Return the user properties that say what kind of result `row` is."""
    properties: list[tuple[str, object]] = [("outcome", row.outcome.name.lower())]
    if runs := all_runs(report):
        properties.append(("runs", runs))
    if row.proved_while:
        properties.append(("proved_while", row.proved_while))
    if row.is_cached:
        properties.append((CACHED, "true"))
    return properties


def _search_name(item: CheckedTest, queued: TestsSearch) -> str:
    """Return the name of the search `queued` of `item`. Those of a suite share one."""
    place = item.path.name
    if test := calling_test(item.name):
        place += f"::{test}"
    suite = invariant_of(item.prop.name).rpartition(".")[0]
    if item.prop.is_in_suite and suite:
        return f"{place}: {suite}"
    return f"{place}: {queued.subject}"


def _described(row: Row, report: Report, reporter: Reporter, growth: str) -> str:
    """Return the failure message for the verdict in `row`, which has no counterexample.

    `growth` says why its search cannot end, if that is known.
    """
    screen = reporter.screen
    details = filter(None, (*row.details, growth, f"scenario: {report.scenario}"))
    lines = [screen.styled(f"{row.name}: {row.headline}")]
    lines += [line for detail in details for line in screen.wrapped(detail, 2)]
    lines += note_lines((*row.own, *row.shared), screen, reporter.is_verbose, indent=2)
    return "\n".join(lines)
