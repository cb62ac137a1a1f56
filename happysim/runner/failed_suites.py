"""The rule for the rest of a suite that has failed, which all front ends share.

Other scenarios may find a shorter run, so they get a little more work. Those of programs get none:
each takes many seconds, and only one run of programs is shrunk anyway. They do get it after a mere
exception, which must not hide a violation of an invariant. Work is counted, so what is skipped does
not depend on the machine.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable

from happysim.runner.observer import Observer
from happysim.runner.queued_search import QueuedSearch
from happysim.search.runs.work import SECOND, work_of
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report

# Once a scenario of a suite has failed, no other one starts after they have done this much work.
WORK_AFTER_FAILURE = 2 * SECOND


class FailedSuites:
    """Decides when the remaining scenarios of a failed suite are skipped.

    Attributes:
        stopped: The suites in which no further scenario starts, by `QueuedSearch.suite`.
    """

    def __init__(self, observer: Observer) -> None:
        self._observer = observer
        self.stopped: list[Hashable] = []
        self._first_failed: dict[Hashable, QueuedSearch] = {}
        self._later_work: Counter[Hashable] = Counter()

    def take(self, queued: QueuedSearch, report: Report) -> None:
        """Count `report`, the result of a turn of `queued`."""
        suite = queued.suite
        failures = self._failures(queued, report)
        if failures:
            self._first_failed.setdefault(suite, queued)
        if suite not in self._first_failed:
            return
        if self._first_failed[suite] is not queued:
            self._later_work[suite] += work_of(report)
        has_violation = any(prop.sort is not Sort.NO_RAISE for prop in failures)
        if has_violation and report.scenario.tables.has_programs:
            self.stop(suite)
        if self._later_work[suite] >= WORK_AFTER_FAILURE:
            self.stop(suite)

    def stop(self, suite: Hashable) -> None:
        """Let no further scenario of `suite` start."""
        if suite not in self.stopped:
            self.stopped.append(suite)

    def _failures(self, queued: QueuedSearch, report: Report) -> list[Property]:
        """Return the properties that `report` violates, unless `queued` is expected to."""
        failures = []
        for prop, verdict in report.verdicts.items():
            concerned = queued.properties if prop.sort is Sort.NO_RAISE else [prop]
            is_expected = all(self._observer.may_fail(queued, each) for each in concerned)
            if verdict.broken and not is_expected:
                failures.append(prop)
        return failures
