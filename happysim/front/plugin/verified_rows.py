"""Hooks that let `verify` find its test, and that bring its verdicts to the summary.

Every run of pytest loads this module, so it imports only what takes no time.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from copy import copy
from typing import Any

import pytest


class RunningTest:
    """A test `item` that is running, and what its calls of `verify` have recorded.

    Attributes:
        counts: The number of calls so far, by the name of their property.
        rows: The attributes of a report for each verdict, as plain data that xdist can send.
    """

    def __init__(self, item: pytest.Item) -> None:
        self.item = item
        self.counts: dict[str, int] = {}
        self.rows: list[dict[str, Any]] = []


# The innermost test is last, if a test runs pytest itself.
RUNNING: list[RunningTest] = []


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Note that `item` is running."""
    RUNNING.append(RunningTest(item))
    try:
        return (yield)
    finally:
        RUNNING.pop()


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(call: pytest.CallInfo[Any]) -> Generator[None, Any, Any]:
    """Attach the verdicts of this phase of the test to its report."""
    report = yield
    if RUNNING:
        running = RUNNING[-1]
        # If the phase has passed in spite of a failure, the test has expected that one.
        rows = [row for row in running.rows if row["outcome"] == "passed" or not report.passed]
        if rows:
            report.happysim_verified = rows
        running.rows = []
        if call.when == "teardown":  # A plugin may run the test again.
            running.counts = {}
    return report


def verdict_reports(report: Any) -> Iterator[Any]:
    """Yield a report like that of a collected property for each verdict in `report`."""
    for row in getattr(report, "happysim_verified", ()):
        made = copy(report)
        vars(made).update(row, when="call")
        if row["outcome"] == "failed" and hasattr(report, "wasxfail"):
            made.outcome = report.outcome
        yield made
