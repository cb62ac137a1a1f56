"""Checks the initial states of refinements, before any strategy looks at their steps."""

from __future__ import annotations

from collections.abc import Sequence

from happysim.spec.property import Property
from happysim.spec.refinement import initial_violation, refinements_in
from happysim.spec.run_rules import RunKind
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Broken, Verdict


def initial_violations(
    scenario: Scenario, properties: Sequence[Property], bounds: Bounds
) -> dict[Property, Verdict]:
    """Return the verdicts on the refinements in `properties` that an initial state violates."""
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
