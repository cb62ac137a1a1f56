"""CheckSummary: the end of `happysim check`: its verdicts, errors, JSON and exit code."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from happysim.content.plain_text import count_of, plain
from happysim.front.commands.check_json import Unchecked, add_result, add_unchecked
from happysim.front.commands.check_results import CheckResults, log
from happysim.front.commands.scenario_search import ScenarioSearch
from happysim.front.options import BAD_INPUT
from happysim.front.reporting.coverage_text import coverage_text, never_ran
from happysim.front.reporting.json_output import run_of_verdict, verdict_record
from happysim.front.reporting.reporter import not_checked, warned
from happysim.front.reporting.results import (
    PropertyResult,
    ResultStatus,
    error_behind,
)
from happysim.front.reporting.rows import Row
from happysim.front.reporting.summary import Summary
from happysim.front.reporting.totals import Outcome
from happysim.kernel.switch import kernel, slower_kernel
from happysim.model.note import LostJob
from happysim.search.vacuity.required import with_inconclusive
from happysim.spec.budget import budget_sample_of
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.suite import invariant_of
from happysim.spec.verdict import Broken


class CheckSummary:
    """Reports the `results` of the searches, once all have ended."""

    def __init__(self, results: CheckResults) -> None:
        self.results = results
        self.options, self.reporter = results.options, results.reporter

    def conclude(self, skipped: Sequence[Property], of_jobs: Sequence[str] = ()) -> int:
        """Report the verdicts, the lines `of_jobs`, errors and totals. Return the exit code."""
        summary = Summary(self.options.summary, self.reporter.is_verbose)
        searches, codes, reports = self.results.searches, set[int](), []
        for search in searches:
            if search.report is not None:
                self.results.on_turn(search, replace(search.report, stopped=None), search.scenario)
        ended = [(each, each.report) for each in searches if each.report is not None]
        for (search, _), report in zip(
            ended, with_inconclusive([e for _, e in ended]), strict=True
        ):
            search.report = report
        for search in searches:
            self.results.show_failures(search)
            if search.report is None:
                self._add_unchecked(search)
                continue
            reports.append(report := self.results.as_shown(search, search.report))
            results = [self.results.result(prop, report) for prop in search.properties]
            self._add_to_document(report, results)
            checked = [each for each in results if error_behind(each.verdict) is None]
            codes.update(each.status.value for each in checked if not self._is_excused(each))
            summary.add([(self.results.row(each.prop, report), each) for each in checked], report)
        for prop in skipped:
            mark, home = self.results.expected[prop], self.results.homes[prop]
            summary.add_skipped(Row(str(home), prop.name, Outcome.SKIPPED, str(mark)))
            add_unchecked(self.options.document, prop, home, "skipped", mark)
        summary.show(self.reporter)
        self.reporter.write([*self._skipped_lines(), *of_jobs])
        if (
            self.results.findings is not None
            and self.results.runner.series
            and not self.options.exitfirst
        ):
            self.results.findings.conclude(self.results.runner.series)
            if self.options.new_only and self.results.findings.has_new:
                codes.add(ResultStatus.FAILED.value)
        interrupted = self.reporter.is_interrupted or any(each.is_interrupted for each in searches)
        self._report_rest(summary.rows, reports, interrupted)
        if self.results.errors or self.results.traced_errors:
            codes.add(BAD_INPUT)
        is_partial = not reports or any(self.results.expected[prop].is_strict for prop in skipped)
        if interrupted or (self.options.strict and is_partial):
            codes.add(ResultStatus.UNDECIDED.value)
        return next((code for code in (1, BAD_INPUT, 3) if code in codes), 0)

    def _is_excused(self, result: PropertyResult) -> bool:
        """Return whether `result` is a failure that counts only as a finding, if that is new."""
        verdict = result.verdict
        is_finding = isinstance(verdict, Broken) and verdict.schedule is not None
        is_finding &= result.status is ResultStatus.FAILED and not result.is_marked
        is_finding |= any(isinstance(note.detail, LostJob) for note in verdict.notes)
        return bool(self.options.new_only and self.results.runner.series) and is_finding

    def _skipped_lines(self) -> Iterator[str]:
        """Name the scenarios that each suite has skipped to save work."""
        for group in self.results.later_work:
            skipped = [
                each for each in self.results.searches if each.group == group and each.is_skipped
            ]
            if names := ", ".join(each.scenario.function.__name__ for each in skipped):
                suite = invariant_of(skipped[0].properties[0].name).rpartition(".")[0]
                text = f"{suite} has failed, so it skipped {names}; --full checks them"
                yield from self.reporter.screen.wrapped(text)

    def _report_rest(self, rows: list[Row], reports: list[Report], interrupted: bool) -> None:
        document, reporter = self.options.document, self.reporter
        document.interrupted = interrupted
        errors = [*self.results.traced_errors.values(), *self.results.errors]
        for text in errors:
            document.error(text)
        if never := (coverage_text if self.options.coverage else never_ran)(reports):
            reporter.write([plain(never)])
            document.notes += never.splitlines()
        if self.results.is_slow and slower_kernel():
            log(f"\nhappysim: {slower_kernel()}")
        verdicts = (verdict for report in reports for verdict in report.verdicts.values())
        note = self.results.chosen.smaller_budget_note("--budget")
        if note and any(map(budget_sample_of, verdicts)):
            log(f"\nhappysim: {note}")
            document.notes.append(note)
        others = {first: rest for first, *rest in self.results.alike.values() if rest}
        for text in (
            e
            for e in self.results.errors
            if e in others or all(e not in it for it in others.values())
        ):
            also = f"\n  also in {count_of(len(others.get(text, ())), 'more scenario')}"
            log(f"\nhappysim: {text}{also if text in others else ''}")
        if not reports and not errors and not interrupted:
            log("\nhappysim: nothing was checked: every property is skipped")
        more = [
            warned(rows),
            not_checked(len(errors)),
            "interrupted, the rest was not checked" if interrupted else "",
            f"{kernel().name} kernel" if reporter.is_verbose else "",
        ]
        reporter.totals([row.outcome for row in rows], *more)

    def _add_unchecked(self, search: ScenarioSearch) -> None:
        why: Unchecked = "interrupted" if search.error is None else "error"
        why = "skipped" if search.is_skipped else why
        # Readers of the JSON expect a verdict on each member of a suite that has found a bug.
        is_spared = search.is_skipped and search.group in self.results.later_work
        verdict = verdict_record("unknown", reason="its suite has failed") if is_spared else None
        for prop in search.properties:
            mark = self.results.expected.get(prop)
            add_unchecked(self.options.document, prop, self.results.homes[prop], why, mark, verdict)

    def _add_to_document(self, report: Report, results: Sequence[PropertyResult]) -> None:
        if not self.options.json:
            return
        for result in results:
            runs = (shown for shown, _ in self.results.shown.values())
            shown = next((each for each in runs if each.verdict is result.verdict), None)
            home, mark = self.results.homes[result.prop], self.results.expected.get(result.prop)
            run = self.reporter.attempt(partial(run_of_verdict, result.verdict))
            add_result(self.options.document, result, report, home, mark, shown, run)
