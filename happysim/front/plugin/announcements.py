"""Prints violations while their tests still wait for a search, and counts them for `--maxfail`."""

from __future__ import annotations

from collections.abc import Hashable, Sequence

import pytest

from happysim.front.plugin.failure_reports import FailureReports, key_of
from happysim.front.plugin.property_host import origin_of
from happysim.front.plugin.searched_tests import PropertyTest, may_fail
from happysim.front.plugin.terminal import has_terminal, reporter_of
from happysim.front.plugin.tests_search import TestsSearch
from happysim.front.reporting.results import result_of
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.verdict import Broken


class Announcements:
    """Announces the violations of `tests`. The session ends after `maxfail` failures, unless 0.

    Attributes:
        awaited: The search whose test is running, and will show its violations.
        fatal: The violations whose tests will end the session.
    """

    def __init__(
        self,
        session: pytest.Session,
        tests: Sequence[PropertyTest],
        failures: FailureReports,
        maxfail: int,
    ) -> None:
        self.awaited: TestsSearch | None = None
        self.fatal: dict[Property, Broken] = {}
        self._session = session
        self._tests = tests
        self._failures = failures
        self._maxfail = maxfail
        self._announced: set[Property] = set()
        self._announced_suites: set[Hashable] = set()
        self._drawn_suites: set[Hashable] = set()
        self._pending: dict[Property, Broken] = {}

    def begin_test(self, prop: Property) -> None:
        """Stop counting a violation of `prop`, because pytest counts the failure of its test."""
        self._pending.pop(prop, None)

    def announce_all(self, properties: Sequence[Property], report: Report) -> None:
        """Announce each violation in `report`, the report of a search for `properties`."""
        for prop, verdict in report.verdicts.items():
            if isinstance(verdict, Broken) and verdict.schedule is not None:
                self.announce(properties, prop, verdict)

    def announce(self, properties: Sequence[Property], prop: Property, verdict: Broken) -> None:
        """Print the violation `verdict` of `prop` early, while its test waits for a search.

        Only the first of a suite gets a line. Its test shows the diagram, so only the first in a
        session is drawn now, and only if the wait may never end.
        An exception in a handler fails all `properties` of its scenario.
        """
        concerned = properties if prop.sort is Sort.NO_RAISE else [prop]
        tests = (item for item in self._tests if item.prop in concerned)
        failing = [item for item in tests if not (may_fail(item) or item.has_borrowed_values)]
        config = self._session.config
        is_first = not self._announced
        if not failing or self._announced.issuperset(item.prop for item in failing):
            return
        self._announced.update(item.prop for item in failing)
        self._pending.update((item.prop, verdict) for item in failing)
        if 0 < self._maxfail <= self._session.testsfailed + len(self._pending):
            self.fatal = dict(self._pending)
        reporter = reporter_of(config)
        item = failing[0]
        if has_terminal(config) and key_of(item) not in self._announced_suites:
            if item.prop.is_in_suite:
                self._announced_suites.add(key_of(item))
            draws = is_first and not (self.fatal or item.prop.is_in_suite)
            draws = draws and (self.awaited is None or self.awaited.may_never_end)
            then = "shrinking the counterexample" if draws else "its test will show the steps"
            reporter.announce(verdict, then, origin_of(item))
            if draws:
                shown = self._failures.shown(verdict, (item, None), [(item, None)])
                if self._failures.findings is None:  # Else it has been printed.
                    reporter.write([shown.text])

    def early_diagram(self, item: PropertyTest, report: Report) -> str:
        """Return the diagram of the failure of `item` in `report`, if it should not wait.

        That is so for the first failure of a suite in a slow session. Otherwise return "".
        """
        verdict = result_of(item.prop, report).verdict
        is_due = item.prop.is_in_suite and reporter_of(self._session.config).is_very_slow
        if not is_due or key_of(item) in self._drawn_suites or self._failures.findings is not None:
            return ""
        if not isinstance(verdict, Broken) or verdict.schedule is None:
            return ""
        shown = self._failures.shown(verdict, (item, report), [(item, report)])
        if not shown.is_drawn:
            return ""  # Another test of the suite has the diagram.
        self._drawn_suites.add(key_of(item))
        return shown.text
