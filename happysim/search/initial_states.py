"""Checks the initial states of refinements, before any strategy looks at their steps."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from happysim.spec.property import Property
from happysim.spec.refinement import initial_violation, refinements_in
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Broken, Verdict


def with_initial_states(
    scenario: Scenario,
    properties: Sequence[Property],
    bounds: Bounds,
    search: Callable[[Sequence[Property]], Report],
) -> Report:
    """Check the initial states of refinements, then call `search` with the other `properties`.

    Return one report on all of them.
    """
    broken: dict[Property, Verdict] = {}
    for prop in properties:
        refinements = [*refinements_in(prop)]
        for each in refinements:
            each.renew()
        for start, world in scenario.worlds.items() if refinements else ():
            is_inside = bounds.within is None or bounds.within(world)
            if is_inside and (reason := initial_violation(prop, world)) is not None:
                broken[prop] = Broken(
                    prop, reason=reason, schedule=(), start=start, shortest=True, minimal=True
                )
                break
    if not broken:
        return search(properties)
    if others := [prop for prop in properties if prop not in broken]:
        report = search(others)
        return replace(report, verdicts={**broken, **report.verdicts})
    return Report(scenario, broken, len(scenario.worlds), 0, 1, 0.0, False, stopped="done")
