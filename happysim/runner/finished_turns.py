"""Frees the memory of a turn that has ended. Its report is kept, but its tables need not be.

The tables are cyclic, and have survived many collections. Python would seldom free them by itself.
"""

from __future__ import annotations

from happysim.kernel.memory import release_garbage, used_mib
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.property_marks import PARTS
from happysim.spec.report import Report

# A full collection may take longer than a small search, so it waits for this growth, in MiB.
_GROWTH_MIB = 32


def discard_tables(report: Report) -> None:
    """Discard the cached states and steps that `report` and its properties keep alive."""
    report.scenario.renew()
    for prop, verdict in report.verdicts.items():
        prop.scenario.renew()
        verdict.of.scenario.renew()
        for part in PARTS.of(prop.function) or (prop,):
            if part.divergence is not None:
                part.divergence.renew()
        for recovery in recoveries_in(prop):
            recovery.renew()


def has_cached_run(report: Report) -> bool:
    """Return whether the tables of `report` hold a failing run of programs, for its diagram."""
    if not (report.is_simulated and report.has_failure):
        return False
    scenarios = (verdict.of.scenario for verdict in report.verdicts.values() if verdict.broken)
    return any(
        "worlds" in vars(scenario) and scenario.tables.has_programs for scenario in scenarios
    )


class _Collector:
    """Collects the garbage of searches, once it may be worth the time."""

    def __init__(self) -> None:
        # The memory that this process needs without garbage, as far as that is known.
        self._least_mib = used_mib()

    def collect_if_grown(self) -> None:
        # The collector cannot see the references of the native kernel. So a first collection may
        # free only that, and a second one the tables.
        for _ in range(2):
            used = used_mib()
            if used < self._least_mib + _GROWTH_MIB:
                self._least_mib = min(self._least_mib, used)
                return
            release_garbage()
        self._least_mib = used_mib()


# One for the process, because each call of `verify` has a runner of its own.
collect_if_grown = _Collector().collect_if_grown
