"""Rejects the arguments of `explore` with which no search can begin."""

from __future__ import annotations

from collections.abc import Iterable
from decimal import Decimal
from numbers import Real

from happysim.errors import ScenarioError
from happysim.search.strategies.portfolio import Portfolio
from happysim.spec.budget import Budget
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, PropertyError
from happysim.spec.scenario import Bounds


def is_rejected(prop: Property, by: Policy | None) -> bool:
    """Return whether `prop` is a monitor or liveness property that the strategy cannot check.

    The search strategy is `by`, or else the scenario's own.
    """
    if not prop.sort.is_of_runs:
        return False
    can = capabilities(by if by is not None else prop.scenario.bounds.by or Portfolio())
    return not can.judges_runs and can.liveness_search is None


def check_policy(policy: object) -> None:
    """Raise `ScenarioError` unless `policy` is a search strategy."""
    if not callable(getattr(policy, "explore", None)) or isinstance(policy, type):
        raise ScenarioError(
            f"by={policy!r} is not a search strategy such as bfs(); see `happysim check --help`"
        )


def reject_unsupported(properties: Iterable[Property], policy: Policy) -> None:
    """Raise `PropertyError` if the strategy `policy` cannot check one of `properties`."""
    for prop in properties:
        if is_rejected(prop, policy):
            raise PropertyError(
                f"{prop.name} can only be checked in a simulation; {_simulation_advice(prop)}"
            )


def _simulation_advice(prop: Property) -> str:
    if not is_rejected(prop, None):
        return f"use the search strategy of its scenario, {prop.scenario}"
    return (
        "write by=simulated() or by=swarm(seed), or declare it over a separate scenario "
        "with @bounded(by=swarm(seed=1), unknown_passes=True)"
    )


def check_bounds(bounds: Bounds) -> None:
    """Raise `ScenarioError` if one of `bounds` has the wrong type or is out of range."""
    if not isinstance(bounds.budget, Budget | None):
        raise ScenarioError(
            f"budget={bounds.budget!r}: check() and explore() have no default budget; give "
            "seconds= or max_worlds=, or call happysim.testing.verify"
        )
    for name, condition in (("assuming", bounds.assuming), ("within", bounds.within)):
        if condition is not None and not callable(condition):
            raise ScenarioError(
                f"{name}={condition!r}: give a function that takes a world and returns a bool"
            )
    if bounds.samples is not None and (type(bounds.samples) is not int or bounds.samples < 0):
        raise ScenarioError(f"samples={bounds.samples!r}: give a whole number of at least 0")
    for name in ("max_depth", "max_worlds", "seconds", "memory_mib"):
        value = getattr(bounds, name)
        if value is None:
            continue
        if name.startswith("max") and not isinstance(value, int):
            raise ScenarioError(f"{name}={value!r}: give a whole number of at least 1")
        if not isinstance(value, Real | Decimal):
            raise ScenarioError(f"{name}={value!r}: give a number, as in {name}=60")
        if isinstance(value, bool) or not float(value) > 0:
            raise ScenarioError(
                f"{name}={value!r} is not a valid limit; give more than 0, or leave it out"
            )
