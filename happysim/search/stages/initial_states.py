"""Checks the initial states against the properties, before any strategy looks at their steps."""

from __future__ import annotations

from collections.abc import Sequence

from happysim.errors import ScenarioError
from happysim.model.node import Node
from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.property_marks import CHECK_ARGUMENTS, PARTS
from happysim.spec.refinement import initial_violation, refinements_in
from happysim.spec.run_rules import RunKind
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Broken, Verdict


def _check_arguments(scenario: Scenario, properties: Sequence[Property], bounds: Bounds) -> None:
    if bounds.by is not None and capabilities(bounds.by).has_schedule:
        return  # A saved run replays whatever the arguments are.
    for prop in properties:
        for part in PARTS.of(prop.function) or (prop,):
            check = CHECK_ARGUMENTS.of(part.function)
            if check is not None:
                check(part, _node_classes(scenario))


def _node_classes(scenario: Scenario) -> list[type[Node]]:
    try:
        scenario.check_arguments()
    except ScenarioError:
        return []  # Each run draws its arguments, or the search reports the error.
    start = next(iter(scenario.worlds.values()))
    return list(dict.fromkeys(kind for kinds in start.node_classes.values() for kind in kinds))


def initial_violations(
    scenario: Scenario, properties: Sequence[Property], bounds: Bounds
) -> dict[Property, Verdict]:
    """Return the verdicts on the refinements in `properties` that an initial state violates.

    Raises `ScenarioError` if the arguments of a standard invariant do not fit `scenario`.
    """
    _check_arguments(scenario, properties, bounds)
    broken: dict[Property, Verdict] = {}
    for prop in properties:
        refinements = [*refinements_in(prop)]
        for each in refinements:
            each.renew()
        if not refinements:
            continue
        for start, world in scenario.worlds.items():
            is_inside = bounds.within is None or bounds.within(world)
            if is_inside and (reason := initial_violation(prop, world)) is not None:
                is_timed = world.tables.declared.timing is not None
                broken[prop] = Broken(
                    prop,
                    reason=reason,
                    schedule=(),
                    start=start,
                    shortest=True,
                    minimal=True,
                    within=bounds.within,
                    run_kind=RunKind.TIMED if is_timed else RunKind.UNTIMED,
                )
                break
    return broken
