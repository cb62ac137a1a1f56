"""Prints violations and errors before pytest does, and counts violations for `--maxfail`."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from itertools import dropwhile

import pytest

from happysim.front.plugin.failure_reports import FailureReports, key_of
from happysim.front.plugin.property_host import origin_of
from happysim.front.plugin.searched_tests import PropertyTest, may_fail
from happysim.front.plugin.terminal import has_terminal, reporter_of
from happysim.front.plugin.tests_search import TestsSearch
from happysim.front.reporting.results import error_behind, result_of
from happysim.front.reporting.suite_errors import error_of_property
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
        self._errors: set[str] = set()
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

    def announce_errors(self, queued: TestsSearch, report: Report) -> None:
        """Announce each error that a run in `report`, the report of `queued`, leads to."""
        is_slow = reporter_of(self._session.config).is_slow
        for prop, verdict in report.verdicts.items():
            concerned = queued.properties if prop.sort is Sort.NO_RAISE else [prop]
            # In a slow session, the announcement of a run has its message.
            is_printed = is_slow and self._announced.issuperset(concerned)
            if (error := error_behind(verdict)) is not None and not is_printed:
                self.announce_error(queued, error)

    def announce_error(self, queued: TestsSearch, error: Exception) -> None:
        """Print the `error` of `queued` if other tests run before pytest would print it.

        A mistake in the set-up often ends many searches, so each text is printed once.
        """
        config = self._session.config
        failing = [
            item for item in queued.items if not (may_fail(item) or item.has_borrowed_values)
        ]
        if not (failing and has_terminal(config) and self._others_run_first(queued)):
            return
        item = failing[0]
        text = error_of_property(error, item.prop, item.path)
        if text not in self._errors:
            self._errors.add(text)
            reporter_of(config).write([f"{item.name}: {text}"])

    def _others_run_first(self, queued: TestsSearch) -> bool:
        """Return whether any test of another search, or of none, runs before the session ends."""
        if queued is not self.awaited:
            return True
        if 0 < self._maxfail <= self._session.testsfailed + len(queued.items):
            return False
        own = {id(item) for item in queued.items}
        later = dropwhile(lambda item: id(item) not in own, self._session.items)
        return any(id(item) not in own for item in later)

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
