"""The pytest plugin of `make test`: passing tests cost little output and few messages."""

from typing import Any
from zlib import crc32

import pytest

_PASSES_PER_DOT = 50  # The whole suite then takes about four lines.


@pytest.hookimpl(tryfirst=True)
def pytest_report_teststatus(report: pytest.TestReport) -> tuple[str, str, str] | None:
    """Leave out the dots of most passing tests."""
    if report.when == "call" and report.passed and crc32(report.nodeid.encode()) % _PASSES_PER_DOT:
        return "passed", "", "PASSED"
    return None


def pytest_sessionstart(session: pytest.Session) -> None:
    """Let a worker of xdist send two messages for a passing test, instead of six."""
    for plugin in session.config.pluginmanager.get_plugins():
        if type(plugin).__name__ == "WorkerInteractor":  # Its module is executed, not imported.
            _drop_routine_events(plugin)


def _drop_routine_events(worker: Any) -> None:
    send = worker.sendevent

    def send_unless_routine(name: str, **fields: Any) -> None:
        if not _is_routine(name, fields):
            send(name, **fields)

    worker.sendevent = send_unless_routine


def _is_routine(event: str, fields: dict[str, Any]) -> bool:
    if event == "testreport":
        report = fields["data"]
        if any(name.startswith("happysim_") for name in report):  # A fixture has called `verify`.
            return False
        return report["when"] != "call" and report["outcome"] == "passed"
    return event in ("logstart", "logfinish")
