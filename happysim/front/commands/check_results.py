"""CheckResults: collects the results of `happysim check`, and prints each failure early."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Hashable
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING

from happysim.content.plain_text import plain
from happysim.errors import ExternalError
from happysim.front.commands.scenario_search import ScenarioSearch
from happysim.front.discovery.marks import Expectation
from happysim.front.long_checks import repeat_line, shrinking_seconds
from happysim.front.policy_options import PolicyOptions
from happysim.front.reporting import search_listener
from happysim.front.reporting.failure_group import Failure, FailureGroup, suite_listing
from happysim.front.reporting.progress import ProgressLog
from happysim.front.reporting.property_locations import place_of
from happysim.front.reporting.reporter import Reporter, Shown
from happysim.front.reporting.results import (
    PropertyResult,
    ResultStatus,
    error_behind,
    result_of,
    with_approximations,
)
from happysim.front.reporting.rows import Row, row_of
from happysim.front.reporting.search_listener import SearchListener
from happysim.front.reporting.state_growth import growth_in, needs_bound, proved_bound_in
from happysim.front.reporting.suite_errors import error_of_property
from happysim.front.reporting.totals import Outcome
from happysim.front.saved_runs import SavedRuns
from happysim.front.saved_violations import SavedViolations, is_proof
from happysim.runner.observer import Observer
from happysim.runner.runner import Runner, Stage
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Broken, Holds, Verdict

if TYPE_CHECKING:
    from happysim.front.commands.check_findings import CheckFindings
    from happysim.runner.seeded_jobs import Job
    from happysim.runner.series import Series

# After this many seconds, verdicts are also logged one by one, a slow kernel is mentioned, and a
# suite draws its first counterexample without waiting for a shorter one.
_LONG = 5.0
# A run to an exception with at most this many steps is drawn without waiting for a shorter one.
_AT_ONCE = 10
_GOES_ON = "the suite goes on, because other runs may violate its invariants; Ctrl-C stops"
# See `ScenarioSearch.key_of`.
_Key = tuple[int, int]


@dataclass
class CheckResults(Observer):
    """Observes all searches, and prints each counterexample as soon as it is found.

    Those of a suite wait until its searches have ended, so that the shortest can be drawn. The
    first does not wait if the check is slow, or if it is a short run to an exception. The runner
    decides whether the rest of the suite is skipped.
    """

    options: argparse.Namespace
    reporter: Reporter
    homes: dict[Property, Path]
    expected: dict[Property, Expectation]
    errors: list[str]
    chosen: PolicyOptions
    searches: list[ScenarioSearch] = field(default_factory=list)
    # Each run that was shown, and whether it is known to be shortest.
    shown: dict[_Key, tuple[Shown, bool]] = field(default_factory=dict)
    # The errors that counterexamples lead to. Each is printed below its diagram.
    traced_errors: dict[_Key, str] = field(default_factory=dict)
    # By the text of an error: those of `errors` that differ only in their scenario.
    alike: dict[str, list[str]] = field(default_factory=dict)
    # The searches that were ended by the error of an external node in another search.
    after_error: list[ScenarioSearch] = field(default_factory=list)
    # The numbers of the searches for which unbounded state growth was reported.
    grown: set[int] = field(default_factory=set)
    # By `ScenarioSearch.group`: its report so far, and the failures that are not yet in it.
    groups: dict[Hashable, FailureGroup] = field(default_factory=dict)
    waiting: dict[Hashable, dict[_Key, Failure]] = field(default_factory=dict)
    # The suites whose first violation has been announced.
    announced: set[Hashable] = field(default_factory=set)
    # Set for a long check.
    findings: CheckFindings | None = None
    # Looked up at each call, because a debugger's prompt replaces the function.
    began: float = field(default_factory=lambda: time.perf_counter())  # noqa: PLW0108

    def __post_init__(self) -> None:
        options = self.options
        self.saved_runs = SavedRuns(Path.cwd(), options.save, self.homes.values())
        self.time_shares = self.reporter.limits.shares
        self._saved_violations = SavedViolations(self.saved_runs, self.time_shares)
        self.runner = Runner(
            self,
            options.workers,
            options.executor,
            first=Stage.FIRST_LOOK,
            stops_at_violation=options.exitfirst,
            is_full=options.full,
        )

    @property
    def is_interrupted(self) -> bool:
        """See `Observer`."""
        return self.reporter.limits.is_interrupted

    @property
    def is_slow(self) -> bool:
        """Whether the check has lasted long enough to say more."""
        return time.perf_counter() - self.began >= _LONG

    def on_interrupt(self) -> None:
        """See `Observer`."""
        self.reporter.limits.interrupt()

    def display(self, title: str) -> ProgressLog:
        """See `Observer`."""
        return self.reporter.screen.progress(title)

    def listener(
        self, queued: ScenarioSearch, scenario: Scenario, display: ProgressLog
    ) -> SearchListener:
        """Return the listener that prints violations during one turn; see `Observer`."""
        return SearchListener(display, _Turn(self, queued, scenario), self.began)

    def known_verdicts(self, queued: ScenarioSearch) -> dict[Property, Verdict]:
        """Return the verdicts of the saved traces; see `Observer`."""
        if self.options.job and not self.options.exitfirst:
            return {}  # It repeats one job, which must not be left out because of its own trace.
        # A long check looks for further bugs beside those that its findings know.
        replayed = () if self.findings is None else self.findings.replayed
        seconds = self.runner.seconds_left
        return self._saved_violations.on_saved_steps(queued.search, seconds, replayed)

    def _search_near_saved_runs(self, search: ScenarioSearch, report: Report) -> Report:
        """Return `report` with the violations near saved runs, of what it passes without a proof.

        This follows the search, which gives a shorter run or makes it needless.
        """
        decided = [
            prop
            for prop in search.properties
            if result_of(prop, report).status is not ResultStatus.PASSED or is_proof(report[prop])
        ]
        try:
            with self.display(search.title):
                found = self._saved_violations.near_saved_runs(search.search, decided)
        except KeyboardInterrupt:
            self.reporter.limits.interrupt()
            return report
        if found:
            report = search.take(replace(report, verdicts={**report.verdicts, **found}))
            self.on_turn(search, report, search.scenario)
        return self._saved_violations.with_notes(report)

    def may_fail(self, queued: ScenarioSearch, prop: Property) -> bool:
        """See `Observer`."""
        return prop.must_break or prop in self.expected

    def suits_workers(self, queued: ScenarioSearch) -> bool:
        """See `Observer`."""
        return queued.is_of_suite and queued.search.then is None and not self.options.coverage

    def is_known_failure(self, queued: ScenarioSearch, prop: Property, kind: str) -> bool:
        """See `Observer`."""
        return self.findings is not None and self.findings.is_known(queued, prop, kind)

    def on_error(self, queued: ScenarioSearch, error: Exception) -> None:
        """Record the `error` that ended `queued`, to be printed after the verdicts."""
        others = (search for search in self.searches if search is not queued)
        if isinstance(error, ExternalError) and any(search.error is error for search in others):
            self.after_error.append(queued)
            return
        text = error_of_property(error, queued.properties[0], queued.path)
        self.errors.append(f"{queued.where}: {text}")
        self.alike.setdefault(text, []).append(self.errors[-1])

    def on_overrun(self, queued: ScenarioSearch, text: str) -> None:
        """Say why `queued` goes on; without -v, only if it may never end. See `Observer`."""
        if queued.is_waiting or self.reporter.is_verbose:
            log(f"{queued.where}: {text}")

    def on_jobs(self, queued: ScenarioSearch, series: Series, job: Job | None) -> None:
        """Print the new failures of `series`, and the command that repeats their `job`."""
        if self.runner.long is not None and self.runner.long.is_interrupted:
            self.reporter.limits.hurry()
        shown_before = len(self.shown)
        self.on_turn(queued, replace(series.report, stopped=None), queued.scenario)
        assert self.findings is not None
        if job and len(self.shown) > shown_before and series.findings:
            self.reporter.write([repeat_line(self.findings.repeat_words(queued, job.number))])
        if self.options.exitfirst:
            return
        shown = [each for (number, _), (each, _) in self.shown.items() if number == queued.number]
        seconds = shrinking_seconds(queued.search.limit("seconds"), self.runner.seconds_left)
        self.findings.take(queued, series, self.expected, shown, seconds)

    def try_first_steps(self) -> None:
        """Try the first steps of all searches. If a handler raises, skip the rest of its suite."""
        for search in self.searches:
            self.runner.try_first_steps(search)
            if (report := search.report) is None:
                continue
            if search.is_interrupted:
                self.reporter.limits.interrupt()
            statuses = {self.result(prop, report).status for prop in search.properties}
            rest = [e for e in self.searches if e.group == search.group and e.is_pending]
            skipped = rest if search.is_of_suite and ResultStatus.FAILED in statuses else []
            for each in skipped:
                each.skip()
            self.on_turn(search, report, report.scenario)
            if skipped:
                log("\nthe rest of the suite is skipped, because a handler raises this early")

    def on_turn(self, search: ScenarioSearch, report: Report, scenario_copy: Scenario, /) -> None:
        """Print the new counterexamples in `report`, the result of a turn of `search`.

        If a budget stopped the search, also say which part of the state keeps growing.
        """
        if report.stopped == "interrupt":
            self.reporter.limits.hurry()
        lasted = time.perf_counter() - self.began
        if report.stopped == "turn" and lasted < search_listener.PATIENCE:
            return
        results = [self.result(prop, report) for prop in search.properties]
        failures = {each.verdict.of.sort for each in results if each.status is ResultStatus.FAILED}
        in_order = sorted(report.verdicts, key=search.key_of)
        for is_later in (False, True):
            for prop in (e for e in in_order if (e.must_break or report[e].holds) is is_later):
                if report[prop].holds and Sort.NO_RAISE in failures:
                    continue  # The exception fails it, so its run would contradict the summary.
                # A handler that raises also fails a property that must break, and so is shown.
                is_failure = prop.sort is Sort.NO_RAISE and Sort.NO_RAISE in failures
                self.note(search, prop, with_approximations(report[prop], report), is_failure)
            self.show_or_announce(search, goes_on=report.stopped == "turn")
        if needs_bound(report):
            if proved := proved_bound_in(self.saved_runs.compared(report)):
                log(f"{search.where}: {proved}")
            elif why := self.growth(search, scenario_copy):
                log(why)

    def on_end(self, search: ScenarioSearch, /) -> None:
        """Add notes to the report of `search`. Log its verdicts at once, if the check is slow.

        Without -v, passes wait for the summary.
        """
        assert search.report is not None
        if self.findings is None and not self.runner.is_interrupted:
            search.report = self._search_near_saved_runs(search, search.report)
        search.report = self.chosen.noted(search.report, search.search)
        is_last = not any(each.report is None and not each.is_skipped for each in self.searches)
        if is_last or self.runner.is_interrupted or not self.is_slow:
            return
        report = self.as_shown(search, search.report)
        logs_passes = self.reporter.is_verbose and not self.options.summary
        for prop in search.properties:
            row = self.row(prop, report)
            passes = self.result(prop, report).status is ResultStatus.PASSED
            is_listed_later = prop.is_in_suite or row.search_without_time
            if not is_listed_later and (logs_passes or not passes):
                log(f"{search.path}::{prop.name}: {row.headline}")

    def growth(self, search: ScenarioSearch, scenario_copy: Scenario) -> str:
        """Describe the part of the state that keeps growing in `scenario_copy` during `search`.

        Returns "" if nothing grows, or if this was already reported.
        """
        why = "" if search.number in self.grown else growth_in(scenario_copy, search.properties)
        self.grown.update([search.number] if why else [])
        return why and f"{search.where}: {why}"

    def note(
        self, search: ScenarioSearch, prop: Property, verdict: Verdict, is_failure: bool = False
    ) -> None:
        """Take `verdict`, the verdict on `prop` in `search`. A failure is shown later.

        Witnesses and expected failures are shown at once, but only with `--show` or `--save`. With
        `is_failure`, a failure is not an expected one.
        """
        key, has_raised = search.key_of(prop), prop.sort is Sort.NO_RAISE
        shows_all = not has_raised and (self.options.show or self.options.save is not None)
        place = "" if has_raised else place_of(prop, self.homes[prop]) if prop in self.homes else ""
        if isinstance(verdict, Holds) and verdict.schedule is not None and shows_all:
            if key not in self.shown:
                self.shown[key] = self.reporter.shown(verdict), True
                self.reporter.write([self.shown[key][0].text])
            return
        if not isinstance(verdict, Broken) or verdict.schedule is None:
            return
        # If a random run came first, the shortest run of a later search may replace it.
        if key in self.shown and (self.shown[key][1] or not verdict.shortest):
            return
        concerned = search.properties if has_raised else [prop]
        is_meant = all(each.must_break or each in self.expected for each in concerned)
        seconds = shrinking_seconds(search.search.limit("seconds"), self.runner.seconds_left)
        failure = Failure(verdict, place, seconds)
        if is_meant and not is_failure and error_behind(verdict) is None:
            if shows_all:
                self._show(FailureGroup(self.reporter, False, 1, announces=True), {key: failure})
            return
        self.waiting.setdefault(search.group, {})[key] = failure

    def show_or_announce(self, search: ScenarioSearch, goes_on: bool) -> None:
        """Show the waiting failures of `search`, unless its suite is still being searched.

        `goes_on` says that `search` itself has not ended.
        """
        others = (each for each in self.searches if each is not search and each.is_pending)
        if not (search.is_of_suite and (goes_on or any(e.group == search.group for e in others))):
            self.show_failures(search)
        self.show_first_failures()
        if self.waiting.get(search.group) and search.group not in self.announced:
            self.announced.add(search.group)
            first = next(iter(self.waiting[search.group].values()))
            self.reporter.announce(first.verdict, "the rest of the suite may find a shorter run")

    def show_first_failures(self) -> None:
        """Show one failure of each suite that has shown none, unless it should wait."""
        is_slow = self.is_slow and not self.reporter.limits.is_hurried
        for group, waiting in self.waiting.items():
            due = [
                (len(run.schedule), key)
                for key, (run, *_) in waiting.items()
                if is_slow or (run.of.sort is Sort.NO_RAISE and len(run.schedule) <= _AT_ONCE)
            ]
            if due and group not in self.groups:
                key = min(due)[1]
                if is_slow and waiting[key].verdict.of.sort is Sort.NO_RAISE:
                    self._announce_violation(group)
                self.show_failures(self.searches[key[0]], key)
                self.announced.add(group)
                if not self.options.exitfirst:
                    log(f"\n{_GOES_ON}")

    def _announce_violation(self, group: Hashable) -> None:
        """Announce the shortest waiting failure of `group` that is not an exception, if any."""
        verdicts = (failure.verdict for failure in self.waiting[group].values())
        violations = [verdict for verdict in verdicts if verdict.of.sort is not Sort.NO_RAISE]
        if violations:
            shortest = min(violations, key=lambda verdict: len(verdict.schedule))
            self.reporter.announce(shortest, "its report comes later")

    def show_failures(self, search: ScenarioSearch, only: _Key | None = None) -> None:
        """Shrink, print and save the waiting failures of the suite or scenario of `search`.

        If `only` is given, the others go on waiting.
        """
        waiting = self.waiting.get(search.group, {})
        if not (failures := {key: waiting.pop(key) for key in ([only] if only else [*waiting])}):
            return
        if search.group not in self.groups:
            count = sum(len(e.properties) for e in self.searches if e.group == search.group)
            group = FailureGroup(self.reporter, search.is_of_suite, count, announces=True)
            if self.findings is not None:
                group.findings = self.findings.drawn_in(search)
            self.groups[search.group] = group
        self._show(self.groups[search.group], failures)

    def _show(self, group: FailureGroup, failures: dict[_Key, Failure]) -> None:
        others, has_error = [], False
        for key, shown in group.shown(failures):
            found = failures[key].verdict
            is_printed = key in self.shown and self.shown[key][0].text == shown.text
            self.shown[key] = shown, found.shortest or shown.verdict.shortest
            if shown.is_repeat or is_printed:
                continue
            if group.is_suite and not shown.is_drawn:
                others.append(shown)
            else:
                self.reporter.write([shown.text_and_command])
            error = error_behind(found)
            if error is not None and not (has_error and group.is_suite and not shown.is_drawn):
                search, has_error = self.searches[key[0]], True
                text = error_of_property(error, search.properties[0], search.path)
                self.traced_errors[key] = f"{search.where}: {text}"
                log(f"\nhappysim: {self.traced_errors[key]}")
        self.reporter.write(suite_listing(others))

    def result(self, prop: Property, report: Report) -> PropertyResult:
        """Return the result of `prop` in `report`.

        An `xfail` mark of `prop` is applied, unless Ctrl-C stopped the search.
        """
        result = result_of(prop, report)
        if prop not in self.expected or report.stopped == "interrupt":
            return result
        return replace(self.expected[prop].applied(result), is_marked=True)

    def row(self, prop: Property, report: Report) -> Row:
        """Return the line of the summary for `prop` in `report`, applying its `xfail` mark."""
        home, unmarked = self.homes[prop], result_of(prop, report)
        place = "" if unmarked.status is ResultStatus.PASSED else place_of(prop, home)
        row = row_of(str(home), unmarked, report, place)
        if prop not in self.expected:
            return row
        status, outcome = self.result(prop, report).status, row.outcome
        if status is not unmarked.status:
            outcome = Outcome.XFAILED if status is ResultStatus.PASSED else Outcome.XPASSED
        return replace(row, outcome=outcome, details=(str(self.expected[prop]), *row.details))

    def as_shown(self, search: ScenarioSearch, report: Report) -> Report:
        """Return `report` with each counterexample replaced by its printed, shrunk form."""
        keys = {prop: search.key_of(prop) for prop, v in report.verdicts.items() if not v.unknown}
        shown = {
            prop: self.shown[key][0].verdict for prop, key in keys.items() if key in self.shown
        }
        return replace(report, verdicts={**report.verdicts, **shown})


@dataclass
class _Turn:
    """The `SearchEvents` of one turn of `search`: forwards each event to `results`."""

    results: CheckResults
    search: ScenarioSearch
    scenario_copy: Scenario

    def violated(self, prop: Property, verdict: Broken) -> None:
        self.search.keep(prop, verdict)
        self.results.note(self.search, prop, verdict)
        self.results.show_or_announce(self.search, goes_on=True)
        if self.results.reporter.limits.is_interrupted:
            raise KeyboardInterrupt

    def growth(self) -> str:
        self.results.show_first_failures()
        if self.results.reporter.limits.is_interrupted:
            raise KeyboardInterrupt
        if self.search.may_pass_as_sample:
            return ""
        return self.results.growth(self.search, self.scenario_copy)


def log(text: str) -> None:
    """Print `text` to standard error at once."""
    print(plain(text), file=sys.stderr, flush=True)
