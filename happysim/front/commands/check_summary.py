"""CheckSummary: the end of `happysim check`: its verdicts, errors, JSON and exit code."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from happysim.content.plain_text import count_of, plain
from happysim.front.commands.check_json import NoSearch, add_result, add_skipped_file, add_unchecked
from happysim.front.commands.check_markdown import append_page
from happysim.front.commands.check_results import CheckResults, log
from happysim.front.commands.scenario_search import ScenarioSearch
from happysim.front.discovery.marks import Expectation
from happysim.front.long_checks import add_jobs
from happysim.front.options import BAD_INPUT
from happysim.front.reporting.coverage_text import coverage_text, never_ran
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.json_output import run_of_verdict, verdict_record
from happysim.front.reporting.long_summary import LongSummary, Unchecked, Why
from happysim.front.reporting.long_summary_output import json_fields, terminal_blocks
from happysim.front.reporting.reporter import not_checked, with_notes
from happysim.front.reporting.results import (
    PropertyResult,
    ResultStatus,
    error_behind,
    is_cut_by_failure,
)
from happysim.front.reporting.rows import Row
from happysim.front.reporting.skipped_members import skipped_text
from happysim.front.reporting.summary import Summary
from happysim.front.reporting.totals import Outcome
from happysim.front.reporting.trace_commands import quoted
from happysim.kernel.switch import kernel, slower_kernel
from happysim.model.note import LostJob
from happysim.search.vacuity.required import with_inconclusive
from happysim.spec.budget import budget_sample_of
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.suite import scenario_name_of
from happysim.spec.verdict import Broken


class CheckSummary:
    """Reports the `results` of the searches, once all have ended."""

    def __init__(self, results: CheckResults) -> None:
        self.results = results
        self.options, self.reporter = results.options, results.reporter

    def conclude(
        self, skipped: Sequence[Property], skipped_files: Mapping[Path, Expectation]
    ) -> int:
        """Report the verdicts, findings, errors and totals. Return the exit code."""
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
        unfailed: list[Property] = []
        for search in searches:
            self.results.show_failures(search)
            if search.report is None:
                self._add_unchecked(search)
                continue
            report = self.results.saved_runs.compared(self.results.as_shown(search, search.report))
            reports.append(report)
            cut = _cut_in(search)
            self._add_spared(cut)
            results = [self.results.result(e, report) for e in search.properties if e not in cut]
            self._add_to_document(report, results)
            checked = [each for each in results if error_behind(each.verdict) is None]
            codes.update(each.status.value for each in checked if not self._is_excused(each))
            unmarked = (each for each in checked if not each.is_marked)
            unfailed += (each.prop for each in unmarked if each.status is not ResultStatus.FAILED)
            summary.add([(self.results.row(each.prop, report), each) for each in checked], report)
        for prop in skipped:
            mark, home = self.results.expected[prop], self.results.homes[prop]
            summary.add_skipped(Row(str(home), prop.name, Outcome.SKIPPED, str(mark)))
            add_unchecked(self.options.document, prop, home, "skipped", mark)
        for home, mark in skipped_files.items():
            summary.add_skipped(Row(str(home), home.name, Outcome.SKIPPED, str(mark)))
            add_skipped_file(self.options.document, home, mark)
        summary.show(self.reporter)
        self.reporter.write(self._skipped_lines())
        missed: list[Path] = []
        if self.results.findings is not None:
            long_summary = self.results.findings.summary()
            missed = self.results.findings.failing_traces(unfailed)
            long_summary.notes += [
                f"{path} still fails, but no run found it again" for path in missed
            ]
            self._report_long_check(long_summary, summary.rows)
            has_new = self.results.findings.has_new(self.results.expected)
            if has_new if self.options.new_only else missed:
                codes.add(ResultStatus.FAILED.value)
        interrupted = self.reporter.limits.is_interrupted or any(
            each.is_interrupted for each in searches
        )
        self._report_rest(summary.rows, reports, interrupted, len(missed))
        if self.results.errors or self.results.traced_errors:
            codes.add(BAD_INPUT)
        has_unchecked = any(self.results.expected[prop].is_strict for prop in skipped)
        if interrupted or has_unchecked or (self.options.strict and not reports):
            codes.add(ResultStatus.UNDECIDED.value)
        return next((code for code in (1, BAD_INPUT, 3) if code in codes), 0)

    def _report_long_check(self, summary: LongSummary, rows: list[Row]) -> None:
        """Complete `summary` with the verdicts `rows`, and write it in each requested format."""
        results = self.results
        files = {prop: str(path) for prop, path in results.homes.items()}
        add_jobs(summary, results.runner.series, files)
        if not self.options.exitfirst:
            summary.add_rows(rows)
        elif results.runner.series:
            summary.add_rows([row for row in rows if row.outcome is not Outcome.FAILED])
        else:
            return
        summary.unchecked += self._without_verdict()
        for lines in terminal_blocks(summary, self.reporter.screen):
            self.reporter.write(lines)
        if not self.options.exitfirst:
            self.options.document.of_long_check = json_fields(summary)
            self.options.document.notes += summary.notes
        if self.options.markdown is not None:
            append_page(self.options.markdown, summary)

    def _without_verdict(self) -> Iterator[Unchecked]:
        """Yield the errors, and the searches that have not ended."""
        results = self.results
        of_searches = {text for texts in results.alike.values() for text in texts}
        for text in (*results.errors, *results.traced_errors.values()):
            if text not in of_searches:
                yield Unchecked(Why.ERROR, "", "", text)
        if results.runner.is_interrupted:
            yield Unchecked(Why.INTERRUPTED, "", "", "the check was stopped before its time was up")
        for search in results.searches:
            for prop in search.properties:
                place = str(search.path), scenario_name_of(prop) or prop.name
                if search in results.after_error:
                    yield Unchecked(Why.ERROR, *place, "its external node has failed")
                elif search.error is not None:
                    yield Unchecked(Why.ERROR, *place, error_as_text(search.error))
                elif search.is_skipped:
                    yield Unchecked(Why.SKIPPED, *place, "another search has failed")
                elif search.report is None:
                    yield Unchecked(Why.INTERRUPTED, *place)

    def _is_excused(self, result: PropertyResult) -> bool:
        """Return whether `result` is a failure that counts only as a finding, if that is new."""
        verdict = result.verdict
        is_finding = isinstance(verdict, Broken) and verdict.schedule is not None
        is_finding &= result.status is ResultStatus.FAILED and not result.is_marked
        is_finding |= any(isinstance(note.detail, LostJob) for note in verdict.notes)
        return bool(self.options.new_only and self.results.runner.series) and is_finding

    def _skipped_lines(self) -> Iterator[str]:
        """Name the scenarios that each suite has skipped to save work."""
        for suite in self.results.runner.failed_suites.stopped:
            searches = [search for search in self.results.searches if search.suite == suite]
            cut = [prop for search in searches for prop in _cut_in(search)]
            skipped = [prop for e in searches if e.is_skipped for prop in e.properties]
            if cut or skipped:
                text = skipped_text([prop.name for prop in cut], [prop.name for prop in skipped])
                yield from self.reporter.screen.wrapped(f"{text}; --full checks them")

    def _report_rest(
        self, rows: list[Row], reports: list[Report], interrupted: bool, failing_traces: int
    ) -> None:
        document, reporter = self.options.document, self.reporter
        document.interrupted = interrupted
        errors = [*self.results.traced_errors.values(), *self.results.errors]
        for text in errors:
            document.error(text)
        if never := (coverage_text if self.options.coverage else never_ran)(reports):
            document.notes += never.splitlines()
            is_red = any(row.outcome in (Outcome.FAILED, Outcome.INCONCLUSIVE) for row in rows)
            if self.options.coverage or reporter.is_verbose or is_red:
                reporter.write([plain(never)])
        reporter.write(_resume_line(report.checkpoint) for report in reports if report.checkpoint)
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
            with_notes(rows, reporter.is_verbose),
            f"{count_of(failing_traces, 'saved trace')} still failing" if failing_traces else "",
            not_checked(len(errors) + len(self.results.after_error)),
            "interrupted, the rest was not checked" if interrupted else "",
            f"{kernel().name} kernel" if reporter.is_verbose else "",
        ]
        reporter.totals([row.outcome for row in rows], *more)

    def _add_unchecked(self, search: ScenarioSearch) -> None:
        why: NoSearch = "interrupted" if search.error is None else "error"
        why = "skipped" if search.is_skipped else why
        if search.is_skipped and search.suite in self.results.runner.failed_suites.stopped:
            self._add_spared(search.properties)
            return
        for prop in search.properties:
            mark = self.results.expected.get(prop)
            add_unchecked(self.options.document, prop, self.results.homes[prop], why, mark)

    def _add_spared(self, properties: Sequence[Property]) -> None:
        """Add the `properties` that were skipped, because their suite has failed."""
        # Readers of the JSON expect a verdict on each member of a suite that has found a bug.
        verdict = verdict_record("unknown", reason="its suite has failed")
        for prop in properties:
            home, mark = self.results.homes[prop], self.results.expected.get(prop)
            add_unchecked(self.options.document, prop, home, "skipped", mark, verdict)

    def _add_to_document(self, report: Report, results: Sequence[PropertyResult]) -> None:
        if not self.options.json:
            return
        for result in results:
            runs = (shown for shown, _ in self.results.shown.values())
            shown = next((each for each in runs if each.verdict is result.verdict), None)
            home, mark = self.results.homes[result.prop], self.results.expected.get(result.prop)
            run = self.reporter.limits.attempt(
                partial(run_of_verdict, result.verdict), result.verdict
            )
            add_result(self.options.document, result, report, home, mark, shown, run)


def _cut_in(search: ScenarioSearch) -> list[Property]:
    """Return the properties of `search` whose runs were ended by the violation of another."""
    report = search.report
    if report is None:
        return []
    return [prop for prop in search.properties if is_cut_by_failure(prop, report)]


def _resume_line(checkpoint: str) -> str:
    """Say where the `checkpoint` of an unfinished search is, and how to resume it."""
    option = quoted(["--resume", checkpoint])
    return plain(f"checkpoint: {checkpoint}; continue the search with {option}")
