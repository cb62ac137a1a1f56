"""The rules of a saved run. A file does not state them, so they are inferred here."""

from __future__ import annotations

from happysim.search.property_checker import bound
from happysim.search.schedule import Run
from happysim.spec.constraint import Predicate
from happysim.spec.property import Property
from happysim.spec.run_rules import RunRules, kind_of_given, rules_of_scenario
from happysim.trace.file.format import Trace
from happysim.worlds.world import World


def rules_of(trace: Trace, prop: Property, world: World) -> RunRules:
    """Return the rules of the run of `trace` from `world`, in today's scenario of `prop`."""
    kind = kind_of_given(trace.steps, world, trace.loose)
    return rules_of_scenario(prop.scenario, kind)


def constraint_of(run: Run, prop: Property) -> Predicate | None:
    """Return the constraint of the scenario of `prop`, without `within` if `run` leaves that.

    The check that found the run may have had a wider bound.
    """
    rules = rules_of_scenario(prop.scenario, run.kind)
    if rules.constraint is None:
        return None
    why_outside = bound(rules.constraint)
    if all(why_outside(world) is None for world in run.worlds):
        return rules.constraint
    return rules.assumption
