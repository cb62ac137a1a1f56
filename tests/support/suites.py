"""Checks a whole suite at a fraction of its cost."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim import Scenario, Verdict, check
from happysim.spec.policy import capabilities
from happysim.suites import Suite
from properties.support.samples import divide_runs


def catches(suite: Suite, likely: str | None) -> bool:
    """Return whether `suite` finds a violation. Its member `likely` is checked first.

    That only saves the searches that precede the member. If it misses, the whole suite is checked.
    """
    return (likely is not None and check(suite[likely]).broken) or check(suite).broken


def check_sample(suite: Suite) -> Verdict:
    """Check every member of `suite`, with a part of the runs and states of each search."""
    return check(divide_runs(suite, 24), max_worlds=2500)


def less_work(scenario: Scenario, divisor: int = 8) -> dict[str, Any]:
    """Return options of `explore` for a part of the work, all of which a pass of programs uses."""
    bounds: Any = scenario.bounds
    if capabilities(bounds.by).is_simulated:
        return {"by": replace(bounds.by, runs=min(16 // divisor or 1, bounds.by.runs))}
    return {"max_worlds": (bounds.max_worlds or 10_000) // divisor}
