"""Searches with fewer faults, in which a bug that needs the others cannot hide another bug."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from happysim.errors import HappysimError
from happysim.search.verdict_run import run_of
from happysim.spec.policy import capabilities
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Broken


def with_fault_limits(
    scenario: Scenario, policy: Any, limits: Mapping[str, int]
) -> tuple[Scenario, Any] | None:
    """Return `scenario` and `policy` with at most `limits` of the faults of these names.

    Return None if that would change neither.
    """
    if capabilities(policy).is_simulated:  # It ignores the budgets.
        fewer = policy.without_faults(limits) if hasattr(policy, "without_faults") else policy
        return None if fewer == policy else (scenario, fewer)
    limited = replace(scenario, fault_limits=tuple(sorted(limits.items())))
    try:
        budgets = limited.tables.declared.faults
    except HappysimError:  # The scenario itself injects such a fault, on the way to its start.
        return None
    return None if budgets == scenario.tables.declared.faults else (limited, policy)


def without_fault_limits(verdict: Broken) -> Broken | None:
    """Return `verdict` as a counterexample of the scenario with all its budgets, if it is one."""
    prop = verdict.of
    if prop.scenario.fault_limits:
        scenario = replace(prop.scenario, fault_limits=())
        verdict = replace(verdict, of=replace(prop, scenario=scenario))
    try:
        run_of(verdict)
    except HappysimError:  # A budget can change the steps, as it does those of a program.
        return None
    # A run with more faults may be shorter.
    return replace(verdict, shortest=False)
