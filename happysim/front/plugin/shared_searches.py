"""Shares one search among the properties of a scenario. It runs when the first of them does."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any, NoReturn

import pytest

from happysim.content.plain_text import plain
from happysim.errors import ExternalError
from happysim.front.plugin.announcements import Announcements
from happysim.front.plugin.cache.replays import replay_with_cache
from happysim.front.plugin.cache.switch import entries_of
from happysim.front.plugin.coverage_tools import has_coverage_by_test
from happysim.front.plugin.failure_reports import FailureReports, Searched, key_of
from happysim.front.plugin.keys import STOPPED_SUITES
from happysim.front.plugin.property_host import origin_of
from happysim.front.plugin.searched_tests import (
    PropertyTest,
    fixtures_of,
    is_left_out,
    is_property_test,
    may_fail,
    search_numbers,
)
from happysim.front.plugin.settings import search_settings, unused_limits
from happysim.front.plugin.terminal import has_terminal, reporter_of
from happysim.front.plugin.tests_search import TestsSearch
from happysim.front.policy_options import differs, group_by_policy, policy_text
from happysim.front.reporting.progress import ProgressLog
from happysim.front.reporting.results import is_cut_by_failure
from happysim.front.reporting.search_listener import SearchListener
from happysim.front.reporting.state_growth import growth_in, needs_bound, proved_bound_in
from happysim.front.saved_runs import SavedRuns
from happysim.front.saved_violations import SavedViolations
from happysim.runner.observer import Observer
from happysim.runner.runner import Runner
from happysim.runner.worker_searches import Search
from happysim.sandbox.outside_reads import ReadObserver
from happysim.search.vacuity.required import missing_in, peers_of, with_inconclusive
from happysim.spec.policy import Policy
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Broken, Verdict

if TYPE_CHECKING:
    from happysim.front.plugin.long_session import LongSession
    from happysim.runner.seeded_jobs import Job
    from happysim.runner.series import Series


class SuiteHasFailed(Exception):
    """A member was not checked, because its suite has failed. Only a part was, if it `is_cut`."""

    def __init__(self, is_cut: bool) -> None:
        self.is_cut = is_cut


@dataclass(frozen=True)
class _Turn:
    """The `SearchEvents` of one turn of a search: forwards each event to `shared`."""

    shared: SharedSearches
    queued: TestsSearch
    scenario_copy: Scenario

    def violated(self, prop: Property, verdict: Broken) -> None:
        self.shared.announcements.announce(self.queued.properties, prop, verdict)
        if self.shared.announcements.fatal:
            raise KeyboardInterrupt

    def growth(self) -> str:
        self.shared.draw_waiting_failure()
        if self.queued.may_pass_as_sample:
            return ""
        why = self.shared.new_growth(self.queued, self.scenario_copy)
        return why and f"{plain(str(self.scenario_copy))}: {why}"


class SharedSearches(Observer):
    """Searches each scenario once, for all of its properties that were selected.

    For a call of `verify`, it searches for `of_call` instead of the session's tests, with the
    call's keywords `options`. That search takes no part in `--maxfail` and `--happysim-for`,
    because its test may catch the failure, and no time was set aside for it.
    """

    def __init__(
        self,
        session: pytest.Session,
        of_call: Sequence[PropertyTest] = (),
        options: Mapping[str, Any] | None = None,
    ) -> None:
        self.session, config = session, session.config
        self._options = dict(options or {})
        self._by: Policy | None = self._options.pop("by", None)
        self._maxfail: int = 0 if of_call else config.getvalue("maxfail") or 0
        self._is_long = not of_call and (config.option.happysim_for or config.option.happysim_job)
        self.strict: bool = config.getoption("happysim_strict")
        self.chosen, self.limits = search_settings(config)
        if "budget" in self._options:
            self.chosen = replace(self.chosen, budget=self._options.pop("budget"))
        self.time_shares = reporter_of(config).limits.shares
        self.failures = FailureReports(config, (self.limits | self._options)["seconds"])
        # Different properties inside tests often have one name, such as that of a lambda.
        calls = {origin_of(each).test for each in of_call}
        self._entries = entries_of(config)
        self.saved_runs = _saved_runs_of(session)
        self._saved = SavedViolations(
            self.saved_runs,
            self.time_shares,
            calls,
            lambda *given: replay_with_cache(self._entries, *given).replayed,
        )
        self._is_unshared = has_coverage_by_test(config) and not (of_call or self._is_long)
        self._tracebacks: dict[TestsSearch, TracebackType | None] = {}
        self._first_to_fail: dict[ExternalError, PropertyTest] = {}
        # What keeps growing in the scenario of a search, once that is known.
        self.grown: dict[TestsSearch, str] = {}
        self._tests = [*of_call] or [each for each in session.items if is_property_test(each)]
        self.items = {each.prop: each for each in self._tests}
        # The searches, by the fixtures of their tests and by the `id` of each of their properties.
        self._by_fixtures: dict[frozenset[str], list[TestsSearch]] = {}
        self._by_property: dict[int, TestsSearch] = {}
        # The searches of the current suite, which workers may make in advance.
        self._for_workers: list[TestsSearch] = []
        self.announcements = Announcements(session, self._tests, self.failures, self._maxfail)
        self.runner = Runner(
            self,
            self.chosen.given.get("workers"),
            self.chosen.given.get("executor"),
            is_full=config.getoption("happysim_full"),
        )
        self._is_of_call = bool(of_call)
        # The failed test whose report waits for the rest of its suite.
        self._waiting_failure: PropertyTest | None = None
        self.long: LongSession | None = None
        if self._is_long:
            from happysim.front.plugin import long_session  # noqa: PLC0415 - seldom needed

            self.long = long_session.LongSession(
                config,
                self._tests,
                self.runner,
                self.failures,
                self.saved_runs,
                self.limits["seconds"],
            )

    def report(self, item: PropertyTest) -> Report:
        """Return the report on the property of `item`.

        Re-raises an error of the search, and raises `SuiteHasFailed` if that was skipped.
        """
        self.announcements.begin_test(item.prop)
        if self._is_unshared:
            self._searches_sharing_fixtures(item)  # If it came later, it would replace this one.
            self._queue_alone(item)
        queued = self._search(item)
        if queued.error is not None:
            self._skip_if_reported(item, queued.error)
            # Restore the original traceback, which grows each time that an item re-raises.
            raise queued.error.with_traceback(self._tracebacks[queued])
        if queued.is_skipped:
            raise SuiteHasFailed(is_cut=False)
        if (report := self._report_of(item)) is None:
            return self._report_before_exit(item)
        if is_cut_by_failure(item.prop, report):
            raise SuiteHasFailed(is_cut=True)
        return self._with_peers(item, report) if missing_in(report, item.prop) else report

    def _skip_if_reported(self, item: PropertyTest, error: Exception) -> None:
        """Skip `item` if another test has failed with the `error` of an external node."""
        if isinstance(error, ExternalError) and not may_fail(item):
            first = self._first_to_fail.setdefault(error, item)
            if first is not item:
                reason = f"not checked: an external node has failed in {first.name}"
                raise pytest.skip.Exception(reason, _use_item_location=True)

    def replace_property(self, item: PropertyTest, prop: Property) -> None:
        """Let `item` check `prop` instead of its property, which leaves any pending search."""
        old = item.prop
        queued = self._by_property.pop(id(old), None)
        if queued is not None and queued.is_pending:
            queued.is_skipped = True
            if others := [each for each in queued.properties if each is not old]:
                rest = self._queued(queued.scenario, others, queued.search.policy)
                self._by_fixtures[fixtures_of(item)].append(rest)
        self.items.pop(old, None)
        item.prop, self.items[prop] = prop, item

    def new_growth(self, queued: TestsSearch, scenario_copy: Scenario) -> str:
        """Return and record what keeps growing in a turn of `queued`, unless that is known."""
        if queued in self.grown:
            return ""
        if why := plain(growth_in(scenario_copy, queued.properties)):
            self.grown[queued] = why
        return why

    def search_of(self, item: PropertyTest) -> TestsSearch:
        """Return the search from which `item` has got its report."""
        return self._by_property[id(item.prop)]

    def growth_of(self, item: PropertyTest) -> str:
        """Return why the search of `item` cannot end, or "" if that is not known."""
        return self.grown.get(self.search_of(item), "")

    def _report_of(self, item: PropertyTest) -> Report | None:
        """Return the report of the search for `item`, if that has ended without an error."""
        queued = self._by_property.get(id(item.prop))
        if queued is None or queued.error is not None or queued.is_interrupted:
            return None
        return queued.report

    def _with_peers(self, item: PropertyTest, report: Report) -> Report:
        """Return the `report` of `item`, inconclusive if no member of its invariant has evidence.

        The others are searched now, until one has it.
        """
        reports, peers = [report], peers_of(item.prop)
        if peers:
            for each in self._tests:
                if each.prop is item.prop or is_left_out(each):
                    continue
                if peers_of(each.prop) is peers and fixtures_of(each) == fixtures_of(item):
                    self._search(each)
                    other = self._report_of(each)
                    if other is None or not missing_in(other, each.prop):
                        return report
                    reports.append(other)
        return with_inconclusive(reports)[0]

    def reports_under(
        self, variant: frozenset[str] = frozenset()
    ) -> Iterator[tuple[Property, Report]]:
        """Yield each property that was searched with the fixtures `variant`, and its report."""
        for item in self._tests:
            if item.variant == variant:
                report = self._report_of(item)
                if report is not None and item.prop in report.verdicts:
                    yield item.prop, report

    def _search(self, item: PropertyTest) -> TestsSearch:
        """Run and return the search for `item`, unless it has run or the session is ending."""
        config, alike = self.session.config, self._searches_sharing_fixtures(item)
        own = self._by_property[id(item.prop)]
        if not own.is_pending or self.announcements.fatal:
            return own
        # The search of `item` goes first, and the others get a turn if it takes long. Without a
        # terminal, their results would not be shown, and another worker of xdist may run them.
        queue = [own]
        if has_terminal(config) and not self._is_unshared:
            queue += [each for each in alike if each.is_pending and each is not own]
        if own not in self._for_workers:
            self.runner.close()
            self._for_workers = []
            for queued in queue:
                if queued.cached is not None:
                    queued.cached.drop_key()
            if item.prop.is_in_suite and not item.has_own_fixtures:  # Else they would outlast one.
                self._for_workers = [e for e in queue if key_of(e.items[0]) == key_of(item)]
        if not self._is_of_call:
            for suite in config.stash[STOPPED_SUITES]:
                self.runner.failed_suites.stop(suite)
        if self.long is not None:
            self.announcements.awaited = None
            self.long.run(queue, self.chosen.given, *self._count_searches())
        else:
            self.announcements.awaited = own
            self.runner.run(queue, own)
        if self.runner.is_interrupted and not self.announcements.fatal:
            _exit_with_verdicts(queue)
        return own

    def _count_searches(self) -> tuple[int, int]:
        """Return the number of the session's searches that are left, and that of all."""
        tests = [each for each in self.items.values() if not is_left_out(each)]
        numbers = search_numbers(tests)  # type: ignore[arg-type]
        ended = {key for key, queued in self._by_property.items() if not queued.is_pending}
        left = {numbers[each.nodeid] for each in tests if id(each.prop) not in ended}
        return len(left), len({*numbers.values()})

    # -- the events of the runner ------------------------------------------------------------------

    @property
    def is_interrupted(self) -> bool:
        """See `Observer`."""
        return (
            bool(self.announcements.fatal) or reporter_of(self.session.config).limits.is_interrupted
        )

    def display(self, title: str) -> ProgressLog:
        """See `Observer`."""
        return reporter_of(self.session.config).screen.progress(title)

    def listener(
        self, queued: TestsSearch, scenario: Scenario, display: ProgressLog
    ) -> SearchListener:
        """Return the listener that prints violations during one turn; see `Observer`."""
        return SearchListener(display, _Turn(self, queued, scenario))

    def known_verdicts(self, queued: TestsSearch) -> dict[Property, Verdict]:
        """Return the verdicts of the saved traces; see `Observer`."""
        known = self._saved.on_saved_steps(queued.search, self.runner.seconds_left)
        return known | self._saved.near_saved_runs(queued.search, known)

    def report_of_turn(self, queued: TestsSearch, take_turn: Callable[[], Report]) -> Report:
        """See `Observer`."""
        if queued.cached is None:
            return take_turn()
        return queued.cached.report(take_turn)

    def is_known_failure(self, queued: TestsSearch, prop: Property, kind: str) -> bool:
        """See `Observer`."""
        return self.long is not None and self.long.is_known(queued, prop, kind)

    def may_fail(self, queued: TestsSearch, prop: Property) -> bool:
        """See `Observer`. A test with another's values may pass once it has its own."""
        items = (item for item in queued.items if item.prop is prop)
        return prop.must_break or any(may_fail(e) or e.has_borrowed_values for e in items)

    def suits_workers(self, queued: TestsSearch) -> bool:
        """See `Observer`."""
        return queued in self._for_workers and not (queued.cached and queued.cached.has_pass())

    def reads_of(self, queued: TestsSearch) -> ReadObserver | None:
        """See `Observer`."""
        if queued.cached is None:
            return None
        return queued.cached.observer_for_worker(self.chosen.given.get("executor") is None)

    def on_turn(self, queued: TestsSearch, report: Report, scenario: Scenario) -> None:
        """See `Observer`."""
        if report.stopped == "turn":
            self.announcements.announce_all(queued.properties, report)
        if needs_bound(report):  # The failure of each test will show how to bound it.
            if proved := proved_bound_in(self.saved_runs.compared(report)):
                self.grown[queued] = plain(proved)
            self.new_growth(queued, scenario)

    def on_overrun(self, queued: TestsSearch, text: str) -> None:
        """Say why `queued` goes on; without -v, only if it may never end. See `Observer`."""
        config = self.session.config
        reporter = reporter_of(config)
        if has_terminal(config) and (queued.is_waiting or reporter.is_verbose):
            reporter.write(reporter.screen.wrapped(f"{queued.scenario}: {text}"))

    def on_end(self, queued: TestsSearch) -> None:
        """Add notes to the report of `queued`, and announce its violations if their tests wait."""
        search, report = queued.search, queued.report
        if report is None or self.runner.is_interrupted:
            return
        unused = self.chosen.unused(self._by or search.scenario.bounds.by)
        unused += unused_limits(self.limits, search.options)
        queued.report = self.chosen.noted(self._saved.with_notes(report), search, unused)
        if queued is not self.announcements.awaited:
            self.announcements.announce_all(queued.properties, report)
        if not self._is_of_call:  # Its test may expect the error.
            self.announcements.announce_errors(queued, report)

    def on_error(self, queued: TestsSearch, error: Exception) -> None:
        """Keep `error` for the tests of `queued`, and announce it."""
        if isinstance(error, pytest.exit.Exception):
            raise error
        self._tracebacks[queued] = error.__traceback__
        if queued.cached is not None:
            queued.cached.remove_pass()
        if not self._is_of_call:
            self.announcements.announce_error(queued, error)

    def on_jobs(self, queued: TestsSearch, series: Series, job: Job | None) -> None:
        """See `Observer`."""
        assert self.long is not None
        self.long.report_jobs(queued, series, job)

    # -- failures ----------------------------------------------------------------------------------

    def _report_before_exit(self, item: PropertyTest) -> Report:
        """Return the report for `item` if `-x` or `--maxfail` is about to end the session.

        Skips `item` unless the violation of its property is one of those that end the session.
        """
        if (verdict := self.announcements.fatal.get(item.prop)) is None:
            first = next(iter(self.announcements.fatal)).name
            reason = f"not checked: the session stops at the counterexample of {first}"
            raise pytest.skip.Exception(reason, _use_item_location=True)
        verdicts = {item.prop: verdict}
        return Report(item.prop.scenario, verdicts, 0, 0, 0, 0.0, complete=False)

    def peers(self, item: PropertyTest) -> list[Searched]:
        """Return the tests that share a failure report with `item`, with their searches' reports.

        The rest of its suite is searched first, to find the shortest counterexample, unless the
        runner skips it. A worker of xdist leaves that to the others.
        """
        if may_fail(item):
            return []
        config = self.session.config
        if self._maxfail or self._is_unshared:
            return [(item, None)]  # The test with the diagram must not come after the last to run.
        found: list[Searched] = []
        for each in self._tests:
            if key_of(each) == key_of(item) and not (may_fail(each) or is_left_out(each)):
                is_due = item.prop.is_in_suite and has_terminal(config)
                if is_due and fixtures_of(each) == fixtures_of(item):
                    self._search_after_failure(item, each)
                found.append((each, self._report_of(each)))
        return found

    def _search_after_failure(self, failed: PropertyTest, peer: PropertyTest) -> None:
        """Search for `peer`. A slow session first announces the violation of `failed`."""
        if not self._is_pending(peer):
            return
        report = self._report_of(failed)
        if report is not None and reporter_of(self.session.config).is_slow:
            self.announcements.announce_all(self.search_of(failed).properties, report)
        self._waiting_failure = failed
        try:
            self.draw_waiting_failure()
            self._search(peer)
        finally:
            self._waiting_failure = None

    def _is_pending(self, item: PropertyTest) -> bool:
        queued = self._by_property.get(id(item.prop))
        return queued is None or queued.is_pending

    def _early_diagram(self, failed: PropertyTest | None) -> str:
        """Return the diagram of the test `failed`, if it should not wait for the session's end."""
        report = None if failed is None else self._report_of(failed)
        if failed is None or report is None or self._is_of_call:  # Its test may expect the failure.
            return ""
        return self.announcements.early_diagram(failed, report)

    def draw_waiting_failure(self) -> None:
        """Draw the failure that waits for the rest of its suite, if that has become slow."""
        reporter_of(self.session.config).write([self._early_diagram(self._waiting_failure)])

    def after_failure(self, item: PropertyTest) -> tuple[str, str]:
        """Draw the failure of `item` now if other searches follow. Return its `FAILED_SUITE`."""
        if may_fail(item) or self._is_of_call:
            return "", ""
        config = self.session.config
        others_follow = any(self._is_pending(e) and not is_left_out(e) for e in self._tests)
        diagram = self._early_diagram(item) if others_follow and not self._maxfail else ""
        if has_terminal(config):
            reporter_of(config).write([diagram])
            return "", ""
        suite = self.search_of(item).suite
        is_stopped = suite is not None and suite in self.runner.failed_suites.stopped
        return str(suite) if is_stopped else "", diagram

    def _searches_sharing_fixtures(self, item: PropertyTest) -> list[TestsSearch]:
        """Return the searches of all tests with the fixtures of `item`, and create its own."""
        fixtures = fixtures_of(item)
        if fixtures not in self._by_fixtures:
            alike = [
                e.prop for e in self._tests if fixtures_of(e) == fixtures and not is_left_out(e)
            ]
            groups = group_by_policy(alike, self._policy_for)
            self._by_fixtures[fixtures] = [self._queued(*group) for group in groups]
        if id(item.prop) not in self._by_property:  # It runs in spite of its marks.
            self._queue_alone(item)
        return self._by_fixtures[fixtures]

    def _queue_alone(self, item: PropertyTest) -> None:
        """Give `item` a new search that it shares with no other test."""
        scenario = item.prop.scenario
        self._queued(scenario, [item.prop], self._policy_for(scenario.bounds.by))

    def _queued(
        self, scenario: Scenario, properties: list[Property], policy: Policy | None
    ) -> TestsSearch:
        """Create the search for `properties`. The scenario's bounds override pytest's settings."""
        options = {
            name: value
            for name, value in self.limits.items()
            if value is not None and getattr(scenario.bounds, name) is None
        }
        options |= self._options
        items = [self.items[each] for each in properties]
        search = Search(
            scenario.collecting_errors(),
            properties,
            policy,
            options,
            items[0].module,
            budget=self.chosen.default_budget,
            is_strict=self.strict,
        )
        queued = TestsSearch(search, items, self._entries)
        self._by_property.update((id(prop), queued) for prop in properties)
        return queued

    def _policy_for(self, own: Policy | None) -> Policy | None:
        """Return the strategy for a scenario that declares `own`."""
        return self.chosen.for_default(self._by or own)

    def policy_note(self, scenario: Scenario) -> str:
        """Return a line that names the policy of `scenario` if a setting changed it, else ""."""
        own = self._by or scenario.bounds.by
        policy = self.chosen.for_default(own)
        if policy is None or is_of_suite(scenario) or not differs(policy, own, bool(self._is_long)):
            return ""
        return f"{scenario}: by={policy_text(policy)}"


def _exit_with_verdicts(queue: Sequence[TestsSearch]) -> NoReturn:
    """Stop pytest with the verdicts so far, because the runner has caught its Ctrl-C."""
    lines = []
    for queued in queue:
        if (report := queued.report) is not None:
            said = "; ".join(f"{prop.name}: {report[prop]}" for prop in queued.properties)
            lines.append(f"{queued.scenario}, {said}")
    pytest.exit("\n".join(lines) or "interrupted", pytest.ExitCode.INTERRUPTED)


_searches = pytest.StashKey[SharedSearches]()
_saved_runs = pytest.StashKey[SavedRuns]()


def _saved_runs_of(session: pytest.Session) -> SavedRuns:
    """Return the traces in the project's usual folders, and those that `session` has collected."""
    if _saved_runs not in session.stash:
        config = session.config
        collected = (item.path for item in session.items if item.path.suffix == ".trace")
        folder = Path(config.getoption("happysim_save"))
        files = (item.path for item in session.items)
        session.stash[_saved_runs] = SavedRuns(config.rootpath, folder, files, collected)
    return session.stash[_saved_runs]


def searches_of(session: pytest.Session) -> SharedSearches:
    """Return the `SharedSearches` of `session`, creating it on first use."""
    if _searches not in session.stash:
        session.stash[_searches] = SharedSearches(session)
        session.config.add_cleanup(session.stash[_searches].runner.close)
    return session.stash[_searches]
