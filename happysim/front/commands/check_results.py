"""CheckResults: collects and reports the results of the searches of `happysim check`."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from happysim.content.plain_text import plain
from happysim.front.commands.check_json import Unchecked, add_result, add_unchecked
from happysim.front.commands.doctor import slower_kernel
from happysim.front.commands.scenario_search import ScenarioSearch
from happysim.front.discovery.marks import Expectation
from happysim.front.options import BAD_INPUT
from happysim.front.reporting import search_listener
from happysim.front.reporting.coverage_text import coverage_text, never_ran
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.progress import ProgressLog
from happysim.front.reporting.property_locations import place_of
from happysim.front.reporting.reporter import Reporter, Shown, not_checked, warned
from happysim.front.reporting.results import (
    PropertyResult,
    ResultStatus,
    error_behind,
    result_of,
    with_approximations,
)
from happysim.front.reporting.rows import Row, row_of
from happysim.front.reporting.search_listener import SearchListener
from happysim.front.reporting.state_growth import growth_in
from happysim.front.reporting.summary import Summary
from happysim.front.reporting.totals import Outcome
from happysim.kernel.switch import kernel
from happysim.model.raised import site_of
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.suite import invariant_of
from happysim.spec.verdict import Broken, Holds, Verdict

# After this many seconds, verdicts are also logged one by one, and a slow kernel is mentioned.
_LONG = 5.0
# The budgets that can stop a search before it is complete.
_BUDGETS = ("seconds", "memory", "worlds")


@dataclass
class CheckResults:
    """Observes all searches, and prints each counterexample as soon as it is found."""

    options: argparse.Namespace
    reporter: Reporter
    homes: dict[Property, Path]
    expected: dict[Property, Expectation]
    errors: list[str]
    # By `ScenarioSearch.key_of`: each run that was shown, and whether it is known to be shortest.
    shown: dict[tuple[int, int], tuple[Shown, bool]] = field(default_factory=dict)
    # The errors that counterexamples lead to. Each is printed below its diagram.
    traced_errors: dict[tuple[int, int], str] = field(default_factory=dict)
    # The numbers of the searches that ended with an error, and of those for which unbounded state
    # growth was reported.
    failed: set[int] = field(default_factory=set)
    grown: set[int] = field(default_factory=set)
    # The invariants of suites for which a violation has been drawn.
    drawn: set[object] = field(default_factory=set)
    # Looked up at each call, because a debugger's prompt replaces the function.
    began: float = field(default_factory=lambda: time.perf_counter())  # noqa: PLW0108

    def progress_of(self, search: ScenarioSearch) -> ProgressLog:
        """Return a progress display titled with the scenario of `search`."""
        return self.reporter.screen.progress(str(search.scenario))

    def listener_of(
        self, search: ScenarioSearch, scenario_copy: Scenario, progress: ProgressLog
    ) -> SearchListener:
        """Return the listener that prints violations during one time slice of `search`.

        `scenario_copy` is the copy of the scenario that this slice searches.
        """
        return SearchListener(progress, _Turn(self, search, scenario_copy), self.began)

    @property
    def is_interrupted(self) -> bool:
        """True if the user has pressed Ctrl-C outside a search."""
        return self.reporter.is_interrupted

    def on_interrupt(self) -> None:
        """Record that the user has pressed Ctrl-C, so that no more searches start."""
        self.reporter.is_interrupted = True

    def on_error(self, search: ScenarioSearch, error: Exception) -> None:
        """Record the `error` that ended `search`, to be printed after the verdicts."""
        self.errors.append(f"{search.where}: {error_as_text(error)}")
        self.failed.add(search.number)

    def on_report(self, search: ScenarioSearch, report: Report, scenario_copy: Scenario) -> None:
        """Print the new counterexamples in `report`, the result of a time slice of `search`.

        If a budget stopped the search, also say which part of the state keeps growing.
        """
        lasted = time.perf_counter() - self.began
        if report.stopped == "turn" and lasted < search_listener.PATIENCE:
            return
        results = [self.result(prop, report) for prop in search.properties]
        failures = {each.verdict.of.sort for each in results if each.status is ResultStatus.FAILED}
        in_order = sorted(report.verdicts, key=search.key_of)
        for prop in sorted(in_order, key=lambda each: each.must_break or report[each].holds):
            # A handler that raises also fails a property that must break, and so is shown.
            is_failure = prop.sort is Sort.NO_RAISE and Sort.NO_RAISE in failures
            self.show(search, prop, with_approximations(report[prop], report), is_failure)
        is_cut_short = report.stopped in _BUDGETS and not search.scenario.bounds.unknown_passes
        if is_cut_short and (why := self.growth(search, scenario_copy)):
            _log(why)

    def on_end(self, search: ScenarioSearch, report: Report) -> None:
        """Log the verdicts of the finished `search` at once, if the whole check is slow."""
        report = self._as_shown(search, report)
        for prop in search.properties if time.perf_counter() - self.began >= _LONG else ():
            row = self.row(prop, report)
            is_folded = self.options.summary or prop.is_in_suite
            if not is_folded or self.result(prop, report).status is not ResultStatus.PASSED:
                _log(f"{search.path}::{prop.name}: {row.headline}")

    def growth(self, search: ScenarioSearch, scenario_copy: Scenario) -> str:
        """Describe the part of the state that keeps growing in `scenario_copy` during `search`.

        Returns "" if nothing grows, or if this was already reported.
        """
        why = "" if search.number in self.grown else growth_in(scenario_copy, search.properties)
        self.grown.update([search.number] if why else [])
        return why and f"{search.where}: {why}"

    def show(
        self, search: ScenarioSearch, prop: Property, verdict: Verdict, is_failure: bool = False
    ) -> None:
        """Shrink, print and save the run of `verdict`, the verdict on `prop` in `search`.

        Witnesses and expected failures are shown only with `--show` or `--save`, or if
        `is_failure`.
        """
        key, has_raised = search.key_of(prop), prop.sort is Sort.NO_RAISE
        shows_all = not has_raised and (self.options.show or self.options.save is not None)
        place = "" if has_raised else place_of(prop, self.homes[prop]) if prop in self.homes else ""
        if isinstance(verdict, Holds) and verdict.schedule is not None and shows_all:
            if key not in self.shown:
                self._write(key, self.reporter.shown(verdict), is_shortest=True)
            return
        if not isinstance(verdict, Broken) or verdict.schedule is None:
            return
        # If a random run came first, the shortest run of a later search replaces it.
        if key in self.shown and (self.shown[key][1] or not verdict.shortest):
            return
        concerned = search.properties if has_raised else [prop]
        is_meant = all(each.must_break or each in self.expected for each in concerned)
        error = error_behind(verdict)
        if is_meant and not (is_failure or shows_all or error is not None):
            return
        if search.is_of_suite and not shows_all and not self._is_new_in_suite(search, verdict):
            self._write(key, self.reporter.shown(verdict, draws=False), is_shortest=True)
            return
        if verdict.schedule and not verdict.shortest:
            self.reporter.announce(verdict, "shrinking the counterexample")
        best = self.reporter.shrunk(verdict, self.options.seconds or search.scenario.bounds.seconds)
        self._write(key, self.reporter.shown(best, place), verdict.shortest or best.shortest)
        if error is not None:
            self.traced_errors[key] = f"{search.where}: {error_as_text(error)}"
            _log(f"\nhappysim: {self.traced_errors[key]}")

    def _is_new_in_suite(self, search: ScenarioSearch, verdict: Broken) -> bool:
        """Return True unless the invariant of `verdict` has already failed in the same way.

        One bug usually violates an invariant in many scenarios of a suite, but is drawn once.
        """
        key = search.path, invariant_of(verdict.of.name), site_of(verdict.reason)
        is_new = key not in self.drawn
        self.drawn.add(key)
        return is_new

    def _write(self, key: tuple[int, int], shown: Shown, is_shortest: bool) -> None:
        self.shown[key] = shown, is_shortest
        self.reporter.write([shown.text])

    def result(self, prop: Property, report: Report) -> PropertyResult:
        """Return the result of `prop` in `report`.

        An `xfail` mark of `prop` is applied, unless Ctrl-C stopped the search.
        """
        result = result_of(prop, report, strict=self.options.strict)
        if prop not in self.expected or report.stopped == "interrupt":
            return result
        return replace(self.expected[prop].applied(result), is_marked=True)

    def row(self, prop: Property, report: Report) -> Row:
        """Return the line of the summary for `prop` in `report`, applying its `xfail` mark."""
        home, unmarked = self.homes[prop], result_of(prop, report, strict=self.options.strict)
        place = "" if unmarked.status is ResultStatus.PASSED else place_of(prop, home)
        row = row_of(str(home), unmarked, report, place)
        if prop not in self.expected:
            return row
        status, outcome = self.result(prop, report).status, row.outcome
        if status is not unmarked.status:
            outcome = Outcome.XFAILED if status is ResultStatus.PASSED else Outcome.XPASSED
        return replace(row, outcome=outcome, details=(str(self.expected[prop]), *row.details))

    def _as_shown(self, search: ScenarioSearch, report: Report) -> Report:
        """Return `report` with each counterexample replaced by its printed, shrunk form."""
        keys = {prop: search.key_of(prop) for prop, v in report.verdicts.items() if not v.unknown}
        shown = {
            prop: self.shown[key][0].verdict for prop, key in keys.items() if key in self.shown
        }
        return replace(report, verdicts={**report.verdicts, **shown})

    def conclude(self, searches: Sequence[ScenarioSearch], skipped: Sequence[Property]) -> int:
        """Report the verdicts, the errors and the totals. Return the exit code."""
        summary, codes, reports = Summary(self.options.summary), set[int](), []
        for search in searches:
            if search.report is None:
                self._add_unchecked(search)
                continue
            self.on_report(search, replace(search.report, stopped=None), search.scenario)
            reports.append(report := self._as_shown(search, search.report))
            results = [self.result(prop, report) for prop in search.properties]
            self._add_to_document(report, results)
            checked = [each for each in results if error_behind(each.verdict) is None]
            codes.update(each.status.value for each in checked)
            summary.add([(self.row(each.prop, report), each) for each in checked], report)
        for prop in skipped:
            mark, home = self.expected[prop], self.homes[prop]
            summary.add_skipped(Row(str(home), prop.name, Outcome.SKIPPED, str(mark)))
            add_unchecked(self.options.document, prop, home, "skipped", mark)
        summary.show(self.reporter)
        interrupted = self.is_interrupted or any(each.is_interrupted for each in searches)
        self._report_rest(summary.rows, reports, interrupted)
        if self.errors or self.traced_errors:
            codes.add(BAD_INPUT)
        is_partial = not reports or any(self.expected[prop].is_strict for prop in skipped)
        if interrupted or (self.options.strict and is_partial):
            codes.add(ResultStatus.UNDECIDED.value)
        return next((code for code in (1, BAD_INPUT, 3) if code in codes), 0)

    def _report_rest(self, rows: list[Row], reports: list[Report], interrupted: bool) -> None:
        document, reporter = self.options.document, self.reporter
        document.interrupted = interrupted
        errors = [*self.traced_errors.values(), *self.errors]
        for text in errors:
            document.error(text)
        if never := (coverage_text if self.options.coverage else never_ran)(reports):
            reporter.write([plain(never)])
            document.notes += never.splitlines()
        if time.perf_counter() - self.began >= _LONG and slower_kernel():
            _log(f"\nhappysim: {slower_kernel()}")
        for text in self.errors:
            _log(f"\nhappysim: {text}")
        if not reports and not errors and not interrupted:
            _log("\nhappysim: nothing was checked: every property is skipped")
        more = [
            warned(rows),
            not_checked(len(errors)),
            "interrupted, the rest was not checked" if interrupted else "",
            f"{kernel().name} kernel" if reporter.is_verbose else "",
        ]
        reporter.totals([row.outcome for row in rows], *more)

    def _add_unchecked(self, search: ScenarioSearch) -> None:
        why: Unchecked = "error" if search.number in self.failed else "interrupted"
        for prop in search.properties:
            mark = self.expected.get(prop)
            add_unchecked(self.options.document, prop, self.homes[prop], why, mark)

    def _add_to_document(self, report: Report, results: Sequence[PropertyResult]) -> None:
        for result in results if self.options.json else ():
            runs = (shown for shown, _ in self.shown.values())
            shown = next((each for each in runs if each.verdict is result.verdict), None)
            home, mark = self.homes[result.prop], self.expected.get(result.prop)
            add_result(self.options.document, result, report, home, mark, shown)


@dataclass
class _Turn:
    """The `SearchEvents` of one time slice of `search`: forwards each event to `results`."""

    results: CheckResults
    search: ScenarioSearch
    scenario_copy: Scenario

    def violated(self, prop: Property, verdict: Broken) -> None:
        self.results.show(self.search, prop, verdict)
        if self.results.is_interrupted:
            raise KeyboardInterrupt

    def growth(self) -> str:
        return self.results.growth(self.search, self.scenario_copy)


def _log(text: str) -> None:
    print(plain(text), file=sys.stderr, flush=True)
