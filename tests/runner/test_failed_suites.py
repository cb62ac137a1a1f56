"""The other scenarios of a suite that has failed get a fixed amount of work."""

from types import SimpleNamespace

from happysim import Unknown
from happysim.runner import failed_suites
from happysim.runner.failed_suites import WORK_AFTER_FAILURE, FailedSuites
from happysim.runner.observer import Observer
from tests.runner.results import invariant, report_of, violation


def test_only_the_work_of_others_after_the_failure_counts_and_it_stops_at_the_limit(monkeypatch):
    monkeypatch.setattr(failed_suites, "work_of", lambda report: report.steps)
    prop = invariant()
    suites = FailedSuites(Observer())

    def stopped_after(suite, verdict, work):
        queued = SimpleNamespace(suite=suite, properties=[prop])
        suites.take(queued, report_of(verdict, steps=work))
        return suites.stopped

    assert stopped_after("locks", Unknown(prop), WORK_AFTER_FAILURE) == []
    assert stopped_after("locks", violation(prop), WORK_AFTER_FAILURE) == []
    assert stopped_after("logs", Unknown(prop), WORK_AFTER_FAILURE) == []
    assert stopped_after("locks", Unknown(prop), WORK_AFTER_FAILURE - 1) == []
    assert stopped_after("locks", Unknown(prop), 1) == ["locks"]
    assert stopped_after("locks", violation(prop), 1) == ["locks"]
