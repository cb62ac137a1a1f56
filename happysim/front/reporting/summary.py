"""Summary: decides which verdicts of `happysim check` are listed, and which are only counted."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.results import PropertyResult
from happysim.front.reporting.rows import Row
from happysim.front.reporting.screen import Screen
from happysim.front.reporting.state_count import StateCount
from happysim.front.reporting.suite_summary import SuiteSummary
from happysim.front.reporting.totals import Outcome, totals
from happysim.front.reporting.verdict_lines import omission_lines
from happysim.spec.report import Report
from happysim.spec.verdict import Holds


class Summary:
    """Collects all verdicts of a check, and prints their summary.

    A pass is only counted, not listed, if it belongs to a suite or `by_file` is set; but see
    `_is_listed` for `is_verbose`. Without that, a suite's counterexample is only counted too,
    because it stands above the summary.
    """

    def __init__(self, by_file: bool, is_verbose: bool) -> None:
        self.by_file, self.is_verbose = by_file, is_verbose
        self.rows: list[Row] = []
        self.listed: list[Row] = []
        self.suites = SuiteSummary(by_file, is_verbose)
        # By file, except for suites: the rows, how many of them hold only within a bound, and the
        # reports.
        self.files: dict[str, list[Row]] = defaultdict(list)
        self.bounded: dict[str, int] = defaultdict(int)
        self.reports: dict[str, list[Report]] = defaultdict(list)

    def add_skipped(self, row: Row) -> None:
        """Add a property that a mark skips."""
        for rows in self.rows, self.listed, self.files[row.home]:
            rows.append(row)

    def add(self, results: Sequence[tuple[Row, PropertyResult]], report: Report) -> None:
        """Add the `results` of one search."""
        listed = []
        for row, result in results:
            self.rows.append(row)
            verdict = result.verdict
            is_marked = row.outcome in (Outcome.XFAILED, Outcome.XPASSED)
            if result.prop.is_in_suite and not is_marked:
                self.suites.add(row, result, report)
            else:
                self.files[row.home].append(row)
                self.bounded[row.home] += isinstance(verdict, Holds) and not verdict.exhaustive
            if self._is_listed(row, result):
                listed.append(row)
        for home in {row.home for row, result in results if not result.prop.is_in_suite}:
            self.reports[home].append(report)
        # Rows that share their scenario's notes are listed together, so that the notes are printed
        # once.
        self.listed += sorted(listed, key=lambda row: not row.shared)

    def _is_listed(self, row: Row, result: PropertyResult) -> bool:
        """Return whether `row`, the row of `result`, gets lines of its own."""
        is_in_suite = result.prop.is_in_suite
        if row.search_without_time and not self.is_verbose:
            return False  # These share a line of the `LongSummary`.
        if result.is_marked or not (self.by_file or is_in_suite):
            return True
        if row.outcome in (Outcome.PASSED, Outcome.SAMPLED):
            return self.is_verbose and (row.has_caveat or row.missing_proof is not None)
        if is_in_suite and row.outcome is Outcome.FAILED and not self.is_verbose:
            return not result.verdict.broken or result.verdict.schedule is None
        return True

    def show(self, reporter: Reporter) -> None:
        """Print the listed rows, and then the counts for each file and suite."""
        reporter.verdicts(self.listed)
        reporter.write(self._file_lines(reporter.screen) if self.by_file else ())
        self.suites.show(reporter)
        reporter.write(omission_lines(self.rows, reporter.screen, self.is_verbose))

    def _file_lines(self, screen: Screen) -> Iterator[str]:
        for home, rows in self.files.items():
            outcomes, reports = [row.outcome for row in rows], self.reports[home]
            colors = {each.color for each in outcomes}
            color = next(each for each in ("red", "yellow", "green") if each in colors)
            states = sum(map(StateCount.of, reports), StateCount())
            size = f"{states}, {sum(each.seconds for each in reports):.1f} s"
            bounded = f"{self.bounded[home]} within a bound" if self.bounded[home] else ""
            yield f"{screen.styled(home, 'bold')}  {screen.styled(size, 'dim')}"
            yield from screen.wrapped(totals(outcomes, bounded), 2, color)
