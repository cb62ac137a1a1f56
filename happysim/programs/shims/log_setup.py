"""Whose logging setup a call belongs to: a run's own, or a framework's."""

from __future__ import annotations

from happysim.programs.frames import callers, package_of
from happysim.programs.heap.isolated_modules import is_isolated


def is_called_by_user() -> bool:
    """Return whether the user's code, `caplog` or `assertLogs` has called this shim.

    Logging that a framework sets up has to outlast the run, as the framework's own state does.
    """
    frames = (each for each in callers() if package_of(each) not in ("happysim", "logging"))
    module = next((each.f_globals.get("__name__") for each in frames), "logging")
    return is_isolated(module) or module in ("_pytest.logging", "unittest._log")
