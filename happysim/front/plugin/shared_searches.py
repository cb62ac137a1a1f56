"""Shares one search among the properties of a scenario. It runs when the first of them does."""

from __future__ import annotations

import math
import time
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Any, Protocol, TypeGuard

import pytest

from happysim.content.plain_text import plain
from happysim.errors import HappysimError
from happysim.front.plugin.failure_reports import FailureReports, ReportedTest, Searched, key_of
from happysim.front.plugin.property_host import origin_of
from happysim.front.plugin.settings import search_settings, unused_limits
from happysim.front.plugin.terminal import has_terminal, reporter_of
from happysim.front.policy_options import group_by_policy, policy_text
from happysim.front.reporting.replay_text import verdict_of
from happysim.front.reporting.search_listener import SearchListener
from happysim.front.reporting.state_growth import OUT_OF_BUDGET, growth_in
from happysim.front.unused_code_warnings import UnusedCodeWarnings
from happysim.runner.time_slicing import explore_for, interleave, turn_as_job
from happysim.runner.worker_searches import Search, SearchesAhead
from happysim.search.check import group_by_scenario, preflight
from happysim.search.vacuity.required import missing_in, peers_of, with_inconclusive
from happysim.spec.property import Property, Sort, no_handler_raises
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Broken
from happysim.trace.bug_search import Effort
from happysim.trace.file.apply_renames import renamed
from happysim.trace.file.format import Trace
from happysim.trace.file.record import home_of
from happysim.trace.file.storage import newest_first, read, saved
from happysim.trace.replay import replay
from happysim.trace.shared_search import SharedSearch

_Group = tuple[Scenario, list[Property]]


class PropertyTest(ReportedTest, Protocol):
    """The interface of a pytest item that checks a property."""

    arguments: dict[str, Any]
    fixturenames: list[str]

    @property
    def module(self) -> Any:
        """The module of the test."""

    @property
    def has_own_fixtures(self) -> bool:
        """Whether a fixture is set up for this test alone."""

    @property
    def nodeid(self) -> str:
        """The id of the test."""

    def iter_markers(self, name: str) -> Iterator[pytest.Mark]:
        """Yield the item's marks that are called `name`, as `pytest.Item` does."""


@dataclass(frozen=True)
class _Turn:
    """The `SearchEvents` of one time slice of a search: forwards each event to `shared`."""

    shared: SharedSearches
    scenario_copy: Scenario
    properties: list[Property]

    def violated(self, prop: Property, verdict: Broken) -> None:
        self.shared.announce(self.properties, prop, verdict)
        if self.shared.fatal:
            raise KeyboardInterrupt

    def growth(self) -> str:
        title, grown = str(self.scenario_copy), self.shared.grown
        why = "" if title in grown else growth_in(self.scenario_copy, self.properties)
        grown.update({title: plain(why)} if why else {})
        return why and plain(f"{title}: {why}")


@dataclass(frozen=True)
class _GroupSearch:
    """The search for the properties of one scenario. It alternates with others in time slices."""

    shared: SharedSearches
    scenario: Scenario
    properties: list[Property] = field(hash=False)

    @property
    def items(self) -> list[PropertyTest]:
        """The tests of its properties."""
        return [self.shared.items[each] for each in self.properties]

    def arguments(self) -> Search:
        """Return what it searches, and how. The scenario's bounds override pytest's settings."""
        declared = self.scenario.bounds
        options = {"seconds": declared.seconds} | {
            name: value
            for name, value in self.shared.budgets.items()
            if value is not None and getattr(declared, name) is None
        }
        policy = self.shared.chosen.for_default(declared.by)
        copy = replace(self.scenario, errors={})
        return Search(copy, self.properties, policy, options, self.items[0].module)

    def advance(self, seconds: float | None) -> Report | None:
        """Search for `seconds`, or to the end if None. On an error, store it and return None."""
        shared, scenario, properties = self.shared, self.scenario, self.properties
        try:
            known = shared.still_violated(scenario, properties)
            rest = [prop for prop in properties if prop not in known]
            if not rest:
                return Report(scenario, known, 0, 0, 0, 0.0, complete=False)
            report = self._explore(rest, seconds, known)
        except pytest.exit.Exception:
            raise
        except Exception as error:
            shared.tracebacks[id(error)] = error.__traceback__
            shared.reports.update((id(prop), error) for prop in properties)
            return None
        report = replace(report, verdicts={**known, **report.verdicts})
        if report.stopped == "interrupt" and not shared.fatal:
            # The search has caught Ctrl-C, but the user meant to stop pytest.
            said = "; ".join(f"{prop.name}: {report[prop]}" for prop in properties)
            pytest.exit(f"{scenario}, {said}", pytest.ExitCode.INTERRUPTED)
        if report.stopped == "turn":
            shared.announce_all(properties, report)
        return replace(report, stopped="interrupt") if shared.fatal else report

    def _explore(
        self, properties: list[Property], turn: float | None, known: dict[Property, Broken]
    ) -> Report:
        """Search `properties` for `turn` seconds.

        `known` are the violations from saved traces. If the search takes long, they are printed
        early like those that it finds.
        """
        shared, declared, search = self.shared, self.scenario.bounds, self.arguments()
        scenario_copy, policy, options = search.scenario, search.policy, search.options
        progress = reporter_of(shared.session.config).screen.progress(str(scenario_copy))
        log = SearchListener(progress, _Turn(shared, scenario_copy, self.properties))
        for prop in known:
            log.found(prop, partial(known.__getitem__, prop))
        report = preflight(scenario_copy, properties, options)
        if report is None and not known and self in shared.for_workers:
            later = [e for e in shared.for_workers if id(e.properties[0]) not in shared.reports]
            shared.ahead.tick = lambda: progress.update(
                lambda lasted: f"on a worker, {lasted:.0f} s"
            )
            report = shared.ahead.report(
                later[later.index(self) :],
                lambda each: turn_as_job(each.arguments(), turn, shared.seconds_left),
            )
        report = report or explore_for(
            turn,
            scenario_copy,
            properties,
            by=policy,
            progress=log,
            left=shared.seconds_left,
            **options,
        )
        unused = shared.chosen.unused(declared.by) + unused_limits(shared.budgets, {**options})
        report = shared.chosen.noted(report, policy, unused)
        if report.stopped in OUT_OF_BUDGET and not declared.unknown_passes:
            log.events.growth()  # The failure of each test will show it.
        scenario_copy.renew()  # The report is kept until pytest ends; the cached steps need not be.
        return report


class SharedSearches:
    """Searches each scenario once, for all of its properties that were selected."""

    def __init__(self, session: pytest.Session) -> None:
        self.session = session
        self.folder: Path = session.config.rootpath / session.config.getoption("happysim_save")
        self.strict: bool = session.config.getoption("happysim_strict")
        self.chosen, self.budgets = search_settings(session.config)
        self.reports: dict[int, Report | Exception] = {}
        self.tracebacks: dict[int, TracebackType | None] = {}
        self.failures = FailureReports(session.config, self.budgets["seconds"])
        self._announced_suites: set[Hashable] = set()
        self.announced: set[Property] = set()
        # The violations whose tests will end the session, because of -x or --maxfail.
        self.fatal: dict[Property, Broken] = {}
        self._pending: dict[Property, Broken] = {}
        # By the title of a scenario: what keeps growing in it, once that is known.
        self.grown: dict[str, str] = {}
        self._scenarios: dict[Path, str] = {}
        self._by_fixtures: dict[frozenset[str], list[_Group]] = {}
        self._tests = [each for each in session.items if _is_property_test(each)]
        self.items = {each.prop: each for each in self._tests}
        # The searches of the current suite, which the workers of `ahead` may make.
        self.for_workers: list[_GroupSearch] = []
        self.ahead = SearchesAhead(*map(self.chosen.given.get, ("workers", "executor")))
        session.config.add_cleanup(self.ahead.close)
        # Under `--happysim-for`: the end of the current share of the time, and the commands that
        # repeat the failures.
        self._deadline, self.repeat_lines = math.inf, dict[Property, str]()
        self._others = UnusedCodeWarnings(each.prop for each in self._tests)

    @property
    def seconds_left(self) -> float:
        """The seconds until the current searches must end, and a few more than 0 after that."""
        return max(1e-9, self._deadline - time.perf_counter())

    def report(self, item: PropertyTest) -> Report:
        """Return the report on the property of `item`. Re-raises an error of the search."""
        self._pending.pop(item.prop, None)
        self._search(item)
        if id(item.prop) not in self.reports:
            return self._report_before_exit(item)
        report = self.reports[id(item.prop)]
        if isinstance(report, Exception):
            # Restore the original traceback, which grows each time that an item re-raises.
            raise report.with_traceback(self.tracebacks[id(report)])
        return self._with_peers(item, report) if missing_in(report, item.prop) else report

    def _with_peers(self, item: PropertyTest, report: Report) -> Report:
        """Return the `report` of `item`, inconclusive if no member of its invariant has evidence.

        The others are searched now, until one has it.
        """
        reports, peers = [report], peers_of(item.prop)
        for each in self._tests if peers else ():
            if each.prop is item.prop or _is_left_out(each):
                continue
            if peers_of(each.prop) is peers and _fixtures(each) == _fixtures(item):
                self._search(each)
                other = self.reports.get(id(each.prop))
                if not (isinstance(other, Report) and missing_in(other, each.prop)):
                    return report
                reports.append(other)
        return with_inconclusive(reports)[0]

    def reports_under(
        self, variant: frozenset[str] = frozenset()
    ) -> Iterator[tuple[Property, Report]]:
        """Yield each property that was searched with the fixtures `variant`, and its report."""
        for item in self._tests:
            if item.variant == variant:
                report = self.reports.get(id(item.prop))
                if isinstance(report, Report) and item.prop in report.verdicts:
                    yield item.prop, report

    def _search(self, item: PropertyTest) -> None:
        """Run the search for `item`, unless it has run or the session is about to end."""
        if id(item.prop) not in self.reports and not self.fatal:
            groups = [
                each
                for each in self._groups_sharing_fixtures(item)
                if id(each[1][0]) not in self.reports
            ]
            # The search of `item` goes first. The others get a turn if it takes long.
            groups.sort(key=lambda group: item.prop not in group[1])
            if not has_terminal(self.session.config):
                del groups[1:]  # Their results would not be shown, and another worker may run them.
            searches = [_GroupSearch(self, *group) for group in groups]
            self._choose_for_workers(item, searches)
            if self.session.config.option.happysim_for or self.session.config.option.happysim_job:
                self._search_for_long(searches)
            else:
                self._search_until(item.prop, searches, math.inf)

    def _search_until(
        self, awaited: Property | None, searches: list[_GroupSearch], until: float
    ) -> None:
        """Let `searches` take turns until all end, or that of `awaited`; see `interleave`."""
        for search, made in interleave(searches, until):
            if self.fatal:
                break
            whole = self._others.applied(made)
            self.reports.update((id(prop), whole) for prop in search.properties)
            if id(awaited) in self.reports:
                break
            # Its own test runs only after the awaited search has ended.
            self.announce_all(search.properties, made)
            if self.fatal:
                break

    def _choose_for_workers(self, item: PropertyTest, searches: list[_GroupSearch]) -> None:
        """Let workers make the `searches` of the suite of `item`, unless they outlast a fixture."""
        if searches[0] not in self.for_workers:
            self.ahead.close()
            is_safe = item.prop.is_in_suite and not item.has_own_fixtures
            alike = (each for each in searches if key_of(each.items[0]) == key_of(item))
            self.for_workers = [*alike] if is_safe else []

    def _search_for_long(self, searches: list[_GroupSearch]) -> None:
        """Make `searches`, and then their jobs, in their share of the session's time."""
        from happysim.front.plugin.long_session import go_on, share_of  # noqa: PLC0415 - seldom needed

        tests = [each for each in self.items.values() if not _is_left_out(each)]
        numbers = search_numbers(tests)  # type: ignore[arg-type]
        left = {numbers[each.nodeid] for each in tests if id(each.prop) not in self.reports}
        counts = len(searches), len(left), len({*numbers.values()})
        check = share_of(self.session.config, self.chosen.given, *counts)
        self._deadline, until = check.deadline, check.ordinary_end(e.arguments() for e in searches)
        self._search_until(None, [] if check.job else searches, until)
        self.ahead.close()
        every = {
            check.series(each.arguments(), report): each.items
            for each in searches
            if not isinstance(report := self.reports.get(id(each.properties[0])), Exception)
        }
        if not self.fatal:
            self.repeat_lines |= go_on(check, every, self.failures)
        for series in () if self.fatal else every:
            if series.error is not None:
                self.tracebacks[id(series.error)] = series.error.__traceback__
            self.reports |= {id(e): series.error or series.report for e in series.search.properties}

    def _report_before_exit(self, item: PropertyTest) -> Report:
        """Return the report for `item` if `-x` or `--maxfail` is about to end the session.

        Skips `item` unless the violation of its property is one of those that end the session.
        """
        if (verdict := self.fatal.get(item.prop)) is None:
            first = next(iter(self.fatal)).name
            reason = f"not checked: the session stops at the counterexample of {first}"
            raise pytest.skip.Exception(reason, _use_item_location=True)
        verdicts = {item.prop: verdict}
        return Report(item.prop.scenario, verdicts, 0, 0, 0, 0.0, complete=False)

    def peers(self, item: PropertyTest) -> list[Searched]:
        """Return the tests that share a failure report with `item`, with their searches' reports.

        The rest of its suite is searched first, to find the shortest counterexample. A worker of
        xdist leaves that to the others.
        """
        if _may_fail(item):
            return []
        config = self.session.config
        if config.getvalue("maxfail"):
            return [(item, None)]  # The test with the diagram must not come after the last to run.
        found: list[Searched] = []
        for each in self._tests:
            if key_of(each) == key_of(item) and not (_may_fail(each) or _is_left_out(each)):
                is_due = item.prop.is_in_suite and has_terminal(config)
                if is_due and _fixtures(each) == _fixtures(item):
                    self._search(each)
                report = self.reports.get(id(each.prop))
                found.append((each, report if isinstance(report, Report) else None))
        return found

    def _groups_sharing_fixtures(self, item: PropertyTest) -> list[_Group]:
        """Return the searches for `item` and for all other items with the same fixtures."""
        fixtures = _fixtures(item)
        if fixtures not in self._by_fixtures:
            alike = [
                e.prop for e in self._tests if _fixtures(e) == fixtures and not _is_left_out(e)
            ]
            searches = group_by_policy(alike, self.chosen.for_default)
            self._by_fixtures[fixtures] = [(scenario, some) for scenario, some, _ in searches]
        groups = self._by_fixtures[fixtures]
        if any(item.prop in properties for _, properties in groups):
            return groups
        return [(item.prop.scenario, [item.prop]), *groups]  # It runs in spite of its marks.

    def policy_note(self, scenario: Scenario) -> str:
        """Return a line that names the policy of `scenario` if a setting changed it, else ""."""
        own = scenario.bounds.by
        policy = self.chosen.for_default(own)
        if policy is None or policy is own or is_of_suite(scenario):
            return ""
        return f"{scenario}: by={policy_text(policy)}"

    def announce_all(self, properties: Sequence[Property], report: Report) -> None:
        """Announce each violation in `report`, the report of a search for `properties`."""
        for prop, verdict in report.verdicts.items():
            if isinstance(verdict, Broken) and verdict.schedule is not None:
                self.announce(properties, prop, verdict)

    def announce(self, properties: Sequence[Property], prop: Property, verdict: Broken) -> None:
        """Print the violation `verdict` of `prop` early, while its test waits for a search.

        Only the first violation in a session gets a diagram, and only the first of a suite a line.
        An exception in a handler fails all `properties` of its scenario.
        """
        concerned = properties if prop.sort is Sort.NO_RAISE else [prop]
        failing = [item for item in self._tests if item.prop in concerned and not _may_fail(item)]
        config, is_first = self.session.config, not self.announced
        if not failing or self.announced.issuperset(item.prop for item in failing):
            return
        self.announced.update(item.prop for item in failing)
        self._pending.update((item.prop, verdict) for item in failing)
        if 0 < (config.getvalue("maxfail") or 0) <= self.session.testsfailed + len(self._pending):
            self.fatal = dict(self._pending)
        reporter = reporter_of(config)
        item = failing[0]
        if has_terminal(config) and key_of(item) not in self._announced_suites:
            if item.prop.is_in_suite:
                self._announced_suites.add(key_of(item))
            draws = is_first and not (self.fatal or item.prop.is_in_suite)
            then = "shrinking the counterexample" if draws else "its test will show the steps"
            reporter.announce(verdict, then, origin_of(item))
            if draws:
                reporter.write([self.failures.shown(verdict, (item, None), [(item, None)]).text])

    # -- saved counterexamples --------------------------------------------------------------------

    def still_violated(
        self, scenario: Scenario, properties: Sequence[Property]
    ) -> dict[Property, Broken]:
        """Return the `properties` that a saved trace still violates. They need no search."""
        # Finding the names of their traces would scan all loaded modules for each property.
        if scenario.name not in map(self._scenario_of, self.folder.rglob("*.trace")):
            return {}
        raised = self._saved_violation(no_handler_raises(scenario))
        found = {}
        for prop in properties:
            if not prop.must_break and prop.sort is not Sort.REACHABLE:
                verdict = self._saved_violation(prop)
                verdict = raised if verdict is None else verdict
                if verdict is not None:
                    found[prop] = verdict
        return found

    def _scenario_of(self, path: Path) -> str:
        """Return the name of the scenario of the trace at `path`, or "" if it is unreadable."""
        if path not in self._scenarios:
            try:
                self._scenarios[path] = renamed(read(path), self.session.config.rootpath).scenario
            except HappysimError:
                self._scenarios[path] = ""
        return self._scenarios[path]

    def _saved_violation(self, prop: Property) -> Broken | None:
        """Return the newest saved counterexample that still violates `prop`, or None."""
        home, root = home_of(prop), self.session.config.rootpath
        paths = saved(home, self.folder)
        shared = SharedSearch(root, paths)
        for path in newest_first(paths):
            try:
                trace = read(path)
                if (current := renamed(trace, root)).prop != home or not _is_of(current, prop):
                    continue
                # The fixtures of the running test are those of `prop`.
                replayed = replay(replace(trace, bound=prop), root, Effort.NEARBY, shared)
            except HappysimError:
                continue  # The trace is stale, and the search that follows does not need it.
            if replayed.broken:
                verdict = verdict_of(replayed)
                assert isinstance(verdict, Broken)
                return verdict
        return None


def _is_of(trace: Trace, prop: Property) -> bool:
    """Return True if `trace` is of the scenario of `prop`. A simulation may add drawn arguments."""
    wanted, given = prop.scenario.arguments, trace.arguments
    return trace.scenario == prop.scenario.name and (
        all(each in given for each in wanted) if trace.loose else wanted == given
    )


def search_numbers(items: Sequence[pytest.Item]) -> dict[str, int]:
    """Map the id of each property among `items` to a number that those of one scenario share."""
    tests = [(each.nodeid, each) for each in items if _is_property_test(each)]
    groups = group_by_scenario([each.prop for _, each in tests])
    scenarios = {id(prop): at for at, (_, properties) in enumerate(groups) for prop in properties}
    numbers: dict[tuple[int, frozenset[str]], int] = {}
    return {
        name: numbers.setdefault((scenarios[id(each.prop)], each.variant), len(numbers))
        for name, each in tests
    }


def _is_property_test(item: object) -> TypeGuard[PropertyTest]:
    return isinstance(getattr(item, "prop", None), Property)


def _fixtures(item: PropertyTest) -> frozenset[str]:
    """Return the fixtures and parameter cases of `item`, which must match to share a search."""
    return frozenset(item.fixturenames) - {*item.arguments} | item.variant


def _may_fail(item: PropertyTest) -> bool:
    """Return whether `item` expects a violation, by `must_break` or `xfail`."""
    return item.prop.must_break or any(True for _ in item.iter_markers("xfail"))


def _is_left_out(item: PropertyTest) -> bool:
    """Return True if the marks of `item` skip it. String conditions are not evaluated."""
    if any(True for _ in item.iter_markers("skip")):
        return True
    for mark in item.iter_markers("skipif"):
        conditions = [mark.kwargs["condition"]] if "condition" in mark.kwargs else mark.args
        if not conditions or any(each and not isinstance(each, str) for each in conditions):
            return True
    return any(mark.kwargs.get("run") is False for mark in item.iter_markers("xfail"))


_searches = pytest.StashKey[SharedSearches]()


def searches_of(session: pytest.Session) -> SharedSearches:
    """Return the `SharedSearches` of `session`, creating it on first use."""
    if _searches not in session.stash:
        session.stash[_searches] = SharedSearches(session)
    return session.stash[_searches]
