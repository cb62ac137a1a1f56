"""The tables of `happysim check`: a row for each property, or a summary for each file."""

from __future__ import annotations

from collections import Counter, defaultdict
from pathlib import Path

from rich.console import Console
from rich.table import Table

from happysim.front.reporting.plain_console import cell
from happysim.front.reporting.results import PropertyResult, ResultStatus
from happysim.front.reporting.suite_summary import SAMPLED, SuiteSummary, is_clean_sample
from happysim.kernel.switch import kernel
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.verdict import Holds, Unknown

_PASSED, _FAILED, _INCONCLUSIVE, _SAMPLED = "passed", "failed", "inconclusive", "sampled"
_XFAILED, _XPASSED, _SKIPPED = "failed as expected", "passed unexpectedly", "skipped"
# Parts of other counts: inconclusive as the scenario allows, and passed within a bound only.
_ALLOWED, _BOUNDED = "allowed", "bounded"
_MARKED = (_XFAILED, _XPASSED, _SKIPPED)
_LOOKS = {
    ResultStatus.PASSED: (_PASSED, "green"),
    ResultStatus.FAILED: (_FAILED, "red"),
    ResultStatus.UNDECIDED: (_INCONCLUSIVE, "yellow"),
}


class VerdictTable:
    """A row for each property. Those that simply passed are only counted, if they are in a suite or
    with `by_file`.
    """

    def __init__(self, console: Console, by_file: bool) -> None:
        self.console, self.by_file = console, by_file
        self.table = _table("property")
        self.table.add_column("verdict")
        _add_numbers(self.table, "states", "transitions", "depth", "seconds")
        self.path: Path | None = None
        self.suites, self.has_others = SuiteSummary(is_brief=by_file), False
        self.counts: dict[Path, Counter[str]] = defaultdict(Counter)
        # By identity, because the properties of a scenario share one search.
        self.searches: dict[Path, dict[int, Report]] = defaultdict(dict)

    def _begin(self, path: Path) -> None:
        if path != self.path:
            self.table.add_row(cell(path, "bold"))
            self.path = path

    def add_skipped(self, path: Path, prop: Property, why: object) -> None:
        """Add a property of the file `path` that a mark skips."""
        self._begin(path)
        self.counts[path][_SKIPPED] += 1
        self.table.add_row(cell(f"  {prop.name}"), cell(why, "yellow"))

    def add(
        self, path: Path, result: PropertyResult, report: Report, by_mark: bool, has_mark: bool
    ) -> None:
        """Add a property of the file `path`. With `by_mark`, its mark has changed its status."""
        passes, verdict = result.status is ResultStatus.PASSED, result.verdict
        word, color = _LOOKS[result.status]
        counts = self.counts[path]
        if by_mark:
            word, color = (_XFAILED, "yellow") if passes else (_XPASSED, color)
        elif is_clean_sample(result, report):
            word = _SAMPLED
        elif passes and isinstance(verdict, Unknown):
            word = _INCONCLUSIVE
            counts[_ALLOWED] += 1
        elif passes and isinstance(verdict, Holds):
            counts[_BOUNDED] += verdict.schedule is None and not verdict.exhaustive
        counts[word] += 1
        self.searches[path][id(report)] = report
        if result.prop.is_in_suite and not by_mark:
            self.suites.add(path, result, report)
        self.has_others |= not result.prop.is_in_suite
        is_folded = self.by_file or result.prop.is_in_suite
        is_plain = word in (_PASSED, _SAMPLED) and not (has_mark or _has_warning(result, report))
        if is_folded and is_plain:
            return
        self._begin(path)
        self.table.add_row(
            cell(f"  {result.prop.name}"),
            # The diagram has the whole of a long reason.
            cell(result.text.partition("\n")[0], color),
            f"{report.worlds:,}",
            f"{report.steps:,}",
            "" if report.is_simulated else str(report.depth),
            f"{report.seconds:.1f}",
        )

    def show(self, errors: int, interrupted: bool, is_first: bool) -> None:
        """Print the tables and the totals. `is_first` if no diagram stands above them."""
        tables = [self.table] if self.path is not None else []
        if self.by_file and self.has_others:
            tables.append(self._files())
        for number, table in enumerate(tables):
            if number or not is_first:
                self.console.print()
            self.console.print(table)
        self.suites.show(self.console, is_first and not tables)
        total = sum(self.counts.values(), Counter[str]())
        summary = ", ".join(f"{total[word]} {word}" for word in (_PASSED, _FAILED, _INCONCLUSIVE))
        summary += f" ({total[_ALLOWED]} allowed)" if total[_ALLOWED] else ""
        summary += "".join(f", {total[word]} {word}" for word in _MARKED if total[word])
        summary += f"; {total[_SAMPLED]} {SAMPLED}" if total[_SAMPLED] else ""
        where = "the errors" if self.by_file else "below"
        stop = f"; {errors} not checked, see {where}" if errors else ""
        stop += "; interrupted, the rest was not checked" if interrupted else ""
        self.console.print(f"\n{summary}{stop} ({kernel().name} kernel)")

    def _files(self) -> Table:
        words = [_PASSED, _FAILED, _INCONCLUSIVE]
        others = (_SAMPLED, *_MARKED)
        words += [word for word in others if any(each[word] for each in self.counts.values())]
        table = _table("file")
        _add_numbers(table, *words, "states", "seconds")
        for path, counts in self.counts.items():
            reports = self.searches[path].values()
            numbers = {word: str(counts[word]) for word in words}
            for word, part in (_PASSED, _BOUNDED), (_INCONCLUSIVE, _ALLOWED):
                numbers[word] += f" ({counts[part]} {part})" if counts[part] else ""
            color = "red" if counts[_FAILED] else "yellow" if counts[_INCONCLUSIVE] else "green"
            table.add_row(
                cell(path, color),
                *numbers.values(),
                f"{sum(each.worlds for each in reports):,}",
                f"{sum(each.seconds for each in reports):.1f}",
            )
        return table


def _has_warning(result: PropertyResult, report: Report) -> bool:
    """Return whether a pass is vacuous, leaves behavior unexplored, or skipped blocked states."""
    verdict = result.verdict
    if not isinstance(verdict, Holds):
        return bool(report.warnings)
    is_partial = any(note.kind.is_gap for note in report.notes)
    return bool(report.warnings or is_partial or verdict.waiting or verdict.endless)


def _table(first: str) -> Table:
    table = Table(box=None, pad_edge=False, header_style="bold")
    table.add_column(first, no_wrap=True)
    return table


def _add_numbers(table: Table, *columns: str) -> None:
    for column in columns:
        table.add_column(column, justify="right", no_wrap=True)
