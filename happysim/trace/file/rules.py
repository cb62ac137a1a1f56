"""The rules of a saved run. A file does not state them, so they are inferred here."""

from __future__ import annotations

from dataclasses import replace

from happysim.model.client_role import Role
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


def with_old_wakes(prop: Property, world: World) -> Property | None:
    """Return `prop` with a handler going on in the step that wakes it, if any in `world` waits."""
    if not world.tables.has_waiting_handlers:
        return None
    return replace(prop, scenario=replace(prop.scenario, has_old_wakes=True), case_of=prop)


def with_old_steps(prop: Property, world: World) -> Property | None:
    """Return `prop` with `Scenario.has_old_steps`, if that may change a step of `world`."""
    tables = world.tables
    may_pause = tables.has_waiting_handlers and tables.clients.named(Role.RECORDING)
    kinds = (version.kind for node in tables.nodes for version in node.versions)
    if not (may_pause or any(kind.happysim_adopts for kind in kinds)):
        return None
    return replace(prop, scenario=replace(prop.scenario, has_old_steps=True), case_of=prop)


def constraint_of(run: Run, prop: Property) -> Predicate | None:
    """Return the constraint of the scenario of `prop`, without `within` if `run` leaves that.

    The check that found the run may have had a wider bound.
    """
    rules = rules_of_scenario(prop.scenario, run.kind)
    return rules.assumption if leaves_bound(run, prop) else rules.constraint


def leaves_bound(run: Run, prop: Property) -> bool:
    """Return whether some state of `run` is outside the constraint of the scenario of `prop`."""
    constraint = rules_of_scenario(prop.scenario, run.kind).constraint
    if constraint is None:
        return False
    why_outside = bound(constraint)
    return any(why_outside(world) is not None for world in run.worlds)
