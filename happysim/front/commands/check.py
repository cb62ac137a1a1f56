"""`happysim check`: checks properties and prints their counterexamples."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.table import Table

from happysim.content.plain_text import plain
from happysim.front.commands.doctor import slower_kernel
from happysim.front.discovery.marks import Expectation
from happysim.front.discovery.property_files import collect_properties, expectations, parse_target
from happysim.front.discovery.source_files import FOLDER
from happysim.front.options import BAD_INPUT
from happysim.front.policies import (
    PolicyOptions,
    add_search,
    budgets_of,
    check_shared,
    group_by_policy,
    loses_faults,
    policy_text,
)
from happysim.front.reporting.coverage_text import coverage_text, never_ran
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.growth import growth_in
from happysim.front.reporting.plain_console import cell
from happysim.front.reporting.progress import Progress
from happysim.front.reporting.results import (
    PropertyResult,
    ResultStatus,
    error_behind,
    result_of,
)
from happysim.front.reporting.terminal import print_counterexample, shrink_on_terminal
from happysim.front.turns import for_each_property, in_turn, in_turns
from happysim.kernel.contract import Exploration
from happysim.kernel.switch import kernel
from happysim.search.check import explore
from happysim.spec.policy import Policy
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Broken, Unknown, Verdict

# Seconds after which a counterexample is shown at once, and not below the table of all verdicts;
# after which verdicts are told one by one; and after which a search has to say why it goes on.
_PATIENCE, _LONG, _GROWTH_AFTER = 1.5, 5.0, 5.0
# The budgets that end a search which would have gone on.
_BUDGETS = ("seconds", "memory", "worlds")
_XFAILED, _XPASSED, _SKIPPED = "failed as expected", "passed unexpectedly", "skipped"


def add_check(commands: Any) -> None:
    """The command `check`."""
    check = commands.add_parser("check", help="judge properties")
    check.add_argument("targets", nargs="*", default=[FOLDER], metavar="FILE[::PROPERTY]")
    add_search(check)
    check.add_argument("--show", action="store_true", help="draw what had to break, too")
    check.add_argument("--save", type=Path, metavar="FOLDER", help="keep counterexamples there")
    check.add_argument("--strict", action="store_true", help="a vacuous run does not hold")
    check.add_argument("--coverage", action="store_true", help="list what never happened")
    check.set_defaults(run=_check)


def _check(options: argparse.Namespace, console: Console) -> int:
    budgets = {**budgets_of(options), "coverage": options.coverage}
    errors: list[str] = []
    found = collect_properties(
        [parse_target(text) for text in options.targets],
        Path.cwd(),
        on_error=lambda error: errors.append(error_as_text(error)),
    )
    expected = expectations(found, Path.cwd())
    skipped = [prop for prop, each in expected.items() if each.is_skipped]
    wanted = [prop for _, prop in found if prop not in skipped]
    chosen = PolicyOptions.of(options)
    chosen.check_used([prop.scenario.bounds.by for prop in wanted])
    groups = group_by_policy(wanted, chosen.applied)
    check_shared(options, len(groups))
    homes = {id(prop): path for path, prop in found}
    searches = [
        _Search(number, scenario, properties, homes[id(properties[0])], budgets, policy)
        for number, (scenario, properties, policy) in enumerate(groups)
    ]
    for line in dict.fromkeys(filter(None, (each.policy_note for each in searches))):
        console.out(plain(line), highlight=False)
    check = _Check(options, console, errors, expected)
    for search, report in in_turns(searches, check.turn):
        search.report = report
        check.say_verdicts(search)
    table = _VerdictTable(console)
    for search in searches:
        if search.report is not None:
            check.add_rows(search, search.report, homes, table)
    for prop in skipped:
        table.add_skipped(homes[id(prop)], prop, expected[prop])
    return check.conclude(table, interrupted=any(each.is_interrupted for each in searches))


@dataclass
class _Search:
    """The search of one scenario, with a turn now and then."""

    number: int
    scenario: Scenario
    properties: list[Property]
    path: Path
    budgets: dict[str, Any]
    policy: Policy | None
    report: Report | None = None

    @property
    def where(self) -> str:
        return f"{self.path}, {self.scenario}"

    @property
    def is_interrupted(self) -> bool:
        return self.report is not None and self.report.stopped == "interrupt"

    @property
    def policy_note(self) -> str:
        """The effective policy, if an option has changed it."""
        own = self.scenario.bounds.by
        if self.policy is None or self.policy is own:
            return ""
        text = f"{self.scenario}: by={policy_text(self.policy)}"
        if loses_faults(own, self.policy):
            text += f", then {policy_text(own)}, whose faults the first cannot inject"
        return text

    def turn(self, seconds: float | None, progress: Progress, noting: Scenario) -> Report:
        """Search for so many seconds, or as long as the options allow."""

        def search(policy: Policy | None, properties: list[Property]) -> Report:
            def limited(limit: float | None) -> Report:
                options = {**self.budgets, "seconds": limit, "by": policy, "progress": progress}
                return for_each_property(lambda some: explore(noting, *some, **options), properties)

            own = self.budgets["seconds"] or self.scenario.bounds.seconds
            return in_turn(limited, policy, own, seconds)

        report, declared = search(self.policy, self.properties), self.scenario.bounds.by
        if report.stopped in ("turn", "interrupt") or not loses_faults(declared, self.policy):
            return report
        rest = [p for p in self.properties if p.liveness.in_time and not _has_run(report[p])]
        if not rest:
            return report
        more = search(declared, rest)
        found = {prop: each for prop, each in more.verdicts.items() if _has_run(each)}
        stopped = more.stopped if more.stopped in ("turn", "interrupt") else report.stopped
        return replace(report, verdicts={**report.verdicts, **found}, stopped=stopped)


def _has_run(verdict: Verdict) -> bool:
    """Return whether a verdict comes with a run: a counterexample, or a witness."""
    return getattr(verdict, "schedule", None) is not None


class _Listener(Progress):
    """Progress of a turn. A counterexample is shown while the search goes on."""

    def __init__(self, check: _Check, search: _Search, noting: Scenario) -> None:
        super().__init__(check.console, f"{search.scenario}")
        self.check, self.search, self.noting = check, search, noting
        self.next_look = _GROWTH_AFTER
        self.waiting: list[tuple[Property, Callable[[], Verdict]]] = []

    def __call__(self, found: Exploration) -> None:
        super().__call__(found)
        seconds = time.perf_counter() - self.began
        if seconds >= self.next_look:
            self.next_look = 2 * seconds
            self.check.say_growth(self.search, self.noting, self)
        if self.check.is_late:
            while self.waiting:
                prop, verdict = self.waiting.pop(0)
                self.check.note(self.search, prop, verdict())
            self.check.print_due(self)

    def found(self, prop: Property, verdict: Callable[[], Verdict]) -> None:
        """See `explore`."""
        if not (prop.must_break or prop.sort is Sort.REACHABLE):
            self.waiting.append((prop, verdict))


@dataclass
class _Check:
    """What is known so far, and how it is shown."""

    options: argparse.Namespace
    console: Console
    errors: list[str]
    expected: dict[Property, Expectation]
    # Counterexamples, by the numbers of the search and of the property, where what a handler raised
    # comes last. With the text of the error, if they lead to one of ours.
    broken: dict[tuple[int, int], tuple[Broken, str]] = field(default_factory=dict)
    shown: set[tuple[int, int]] = field(default_factory=set)
    lassos: dict[tuple[int, int], Broken] = field(default_factory=dict)
    grown: set[int] = field(default_factory=set)
    codes: set[int] = field(default_factory=set)
    reports: list[Report] = field(default_factory=list)
    began: float = field(default_factory=time.perf_counter)

    def result(self, prop: Property, report: Report) -> PropertyResult:
        """What a report means for a property with its marks. They excuse no interrupted search."""
        result = result_of(prop, report, strict=self.options.strict)
        if prop not in self.expected or report.stopped == "interrupt":
            return result
        return self.expected[prop].applied(result)

    def turn(self, search: _Search, seconds: float | None) -> Report | None:
        """Let a search go on for so many seconds; None where it ends with an error."""
        noting = replace(search.scenario, errors={})
        try:
            with _Listener(self, search, noting) as progress:
                report = search.turn(seconds, progress, noting)
        except Exception as error:
            # The others are judged all the same.
            self.errors.append(f"{search.where}: {error_as_text(error)}")
            return None
        for prop, verdict in report.verdicts.items():
            self.note(search, prop, verdict)
        for prop in search.properties:
            result = self.result(prop, report)
            if result.status is ResultStatus.FAILED and result.verdict.of.sort is Sort.NO_RAISE:
                # So a handler keeps a mistake from being caught.
                self.note(search, result.verdict.of, result.verdict, is_failure=True)
        if report.stopped == "turn":
            self.print_due()
        elif report.stopped in _BUDGETS and not search.scenario.bounds.unknown_passes:
            self.say_growth(search, noting)
        return report

    def note(
        self, search: _Search, prop: Property, verdict: Verdict, is_failure: bool = False
    ) -> None:
        """Keep a counterexample that is to be shown: if it is no failure, where that is asked."""
        if not isinstance(verdict, Broken):
            return
        raised = prop.sort is Sort.NO_RAISE
        concerned = search.properties if raised else [prop]
        meant = [each.must_break or each in self.expected for each in concerned]
        asked = not raised and (self.options.show or self.options.save is not None)
        error = error_behind(verdict)
        if is_failure or asked or error is not None or not all(meant):
            text = "" if error is None else f"{search.where}: {error_as_text(error)}"
            place = len(search.properties) if raised else search.properties.index(prop)
            key = search.number, place
            before, _ = self.broken.setdefault(key, (verdict, text))
            if verdict.shortest and not before.shortest:
                # A random run came first. What is drawn and saved is what the table says.
                self.broken[key] = verdict, text
                self.shown.discard(key)
                self.lassos.pop(key, None)

    @property
    def is_late(self) -> bool:
        """True where it is not to be expected that all will be known in a moment."""
        return time.perf_counter() - self.began >= _PATIENCE

    def print_due(self, progress: Progress | None = None) -> None:
        """Print what is known and was not shown, if it is late."""
        if not self.is_late or self.shown >= self.broken.keys():
            return
        with nullcontext() if progress is None else progress.paused():
            self.print_rest()

    def print_rest(self) -> None:
        """Print the counterexamples that were not shown."""
        for key, (verdict, text) in sorted(self.broken.items(), key=lambda each: each[0]):
            if key not in self.shown:
                self.shown.add(key)
                print_counterexample(self.console, verdict, self.options.save, self.shrunk(key))
                if text:
                    print(f"\nhappysim: {text}", file=sys.stderr)

    def shrunk(self, key: tuple[int, int]) -> Broken | None:
        """Return the shrunk form of a counterexample that is a lasso, else None."""
        verdict, _ = self.broken.get(key, (None, ""))
        if verdict is not None and verdict.cycle is not None and key not in self.lassos:
            self.lassos[key] = shrink_on_terminal(verdict, self.console)
        return self.lassos.get(key)

    def say_growth(
        self, search: _Search, noting: Scenario, progress: Progress | None = None
    ) -> None:
        """Say once why a search has no end, where that can be seen."""
        if search.number in self.grown:
            return
        why = growth_in(noting, search.properties)
        if why:
            self.grown.add(search.number)
            with nullcontext() if progress is None else progress.paused():
                print(plain(f"{search.where}: {why}"), file=sys.stderr, flush=True)

    def say_verdicts(self, search: _Search) -> None:
        """Where all takes long, say what is known of a scenario once it is."""
        if time.perf_counter() - self.began < _LONG or search.report is None:
            return
        for prop in search.properties:
            text = self.result(prop, search.report).text
            line = f"{search.path}::{prop.name}: {text.partition(chr(10))[0]}"
            print(plain(line), file=sys.stderr, flush=True)

    def add_rows(
        self, search: _Search, report: Report, homes: dict[int, Path], table: _VerdictTable
    ) -> None:
        """Show the verdicts of a search in the table, but for what is an error."""
        self.reports.append(report)
        for place, prop in enumerate(search.properties):
            # The row gives the numbers of steps, which have to be those of the diagram.
            if (lasso := self.shrunk((search.number, place))) is not None:
                report = replace(report, verdicts={**report.verdicts, prop: lasso})
        for prop in search.properties:
            result = self.result(prop, report)
            if error_behind(result.verdict) is None:
                self.codes.add(result.status.value)
                unmarked = result_of(prop, report, strict=self.options.strict)
                by_mark = result.status is not unmarked.status
                table.add(homes[id(prop)], result, report, by_mark)

    def conclude(self, table: _VerdictTable, interrupted: bool) -> int:
        """Print what was not shown yet; returns the exit code."""
        ours = sum(bool(text) for _, text in self.broken.values())
        table.show(len(self.errors) + ours, interrupted)
        if never := (coverage_text if self.options.coverage else never_ran)(self.reports):
            self.console.out(never, highlight=False)
        self.print_rest()
        if time.perf_counter() - self.began >= _LONG and slower_kernel():
            print(f"\nhappysim: {slower_kernel()}", file=sys.stderr)
        for text in self.errors:
            print(f"\nhappysim: {text}", file=sys.stderr)
        if self.errors or ours:
            self.codes.add(BAD_INPUT)
        if not self.reports and not self.errors and not interrupted:
            print("\nhappysim: nothing was checked: every property is skipped", file=sys.stderr)
        if interrupted or (self.options.strict and not self.reports):
            self.codes.add(ResultStatus.UNDECIDED.value)
        return next((code for code in (1, BAD_INPUT, 3) if code in self.codes), 0)


class _VerdictTable:
    """The verdict table: a row a property, under a line for each file."""

    def __init__(self, console: Console) -> None:
        self.console = console
        self.table = Table(box=None, pad_edge=False, header_style="bold")
        self.table.add_column("property", no_wrap=True)
        self.table.add_column("verdict")
        for column in ("states", "transitions", "depth", "seconds"):
            self.table.add_column(column, justify="right", no_wrap=True)
        self.path: Path | None = None
        self.counts = dict.fromkeys(ResultStatus, 0)
        self.let_pass = 0  # how many are unknown, and may be
        self.marked = dict.fromkeys((_XFAILED, _XPASSED, _SKIPPED), 0)

    def _begin(self, path: Path) -> None:
        if path != self.path:
            self.table.add_row(cell(path, "bold"))
            self.path = path

    def add_skipped(self, path: Path, prop: Property, why: Expectation) -> None:
        self._begin(path)
        self.marked[_SKIPPED] += 1
        self.table.add_row(cell(f"  {prop.name}"), cell(why, "yellow"))

    def add(self, path: Path, result: PropertyResult, report: Report, by_mark: bool) -> None:
        self._begin(path)
        passes = result.status is ResultStatus.PASSED
        if by_mark:
            self.marked[_XFAILED if passes else _XPASSED] += 1
        else:
            self.counts[result.status] += 1
            self.let_pass += passes and isinstance(result.verdict, Unknown)
        colors = {
            ResultStatus.PASSED: "green",
            ResultStatus.FAILED: "red",
            ResultStatus.UNDECIDED: "yellow",
        }
        color = "yellow" if by_mark and passes else colors[result.status]
        # Of a long reason the first line; the picture of the run has it in full.
        text = result.text.partition("\n")[0]
        self.table.add_row(
            cell(f"  {result.prop.name}"),
            cell(text, color),
            f"{report.worlds:,}",
            f"{report.steps:,}",
            "" if report.is_simulated else str(report.depth),
            f"{report.seconds:.1f}",
        )

    def show(self, errors: int, interrupted: bool) -> None:
        if self.path is not None:
            self.console.print(self.table)
        passed, failed, undecided = (self.counts[each] for each in ResultStatus)
        passed, undecided = passed - self.let_pass, undecided + self.let_pass
        summary = f"{passed} passed, {failed} failed, {undecided} inconclusive"
        summary += f" ({self.let_pass} allowed)" if self.let_pass else ""
        summary += "".join(f", {count} {what}" for what, count in self.marked.items() if count)
        stop = f"; {errors} not checked, see below" if errors else ""
        stop += "; interrupted, the rest was not checked" if interrupted else ""
        self.console.print(f"\n{summary}{stop} ({kernel().name} kernel)")
