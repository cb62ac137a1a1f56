"""Finds the nodes that run programs, and adapts a scenario to traces of earlier releases."""

from __future__ import annotations

import re
from dataclasses import replace

from happysim.model.program_form import BY_HASH, ONE_NODE
from happysim.model.program_node import is_searched_program
from happysim.spec.property import Property
from happysim.spec.suite import is_of_suite
from happysim.trace.file.format import Trace
from happysim.trace.file.resolve import with_saved_draws
from happysim.worlds.world import World

_OF_ONE_NODE = re.compile(r"fire (\S+) next( choosing .*)?")
# An object's clock, or a time soon after its start in 2024, in any decimal unit.
_DATE = re.compile(r"\(clock\)|\b1\.?70[45]\d{4}")
_COMPREHENSION = re.compile(r"<(list|set|dict)comp>")


def programs_of(world: World) -> frozenset[str]:
    """Return the names of the nodes that run a program, whose events appear as timer firings."""
    return frozenset(each.name for each in world.tables.nodes if is_searched_program(each.kind))


def as_saved(prop: Property, trace: Trace) -> Property:
    """Return `prop` with its programs set up as the release that saved `trace` did.

    Earlier ones ran all programs by one node also in simulations, and beside ordinary nodes. Later,
    a simulated program's draws came from a single stream.
    """
    if trace.has_draws or trace.has_old_draws:
        return with_saved_draws(prop, trace)
    steps = filter(None, (_OF_ONE_NODE.fullmatch(each.choice) for each in trace.steps))
    is_of_one = any(trace.loose or each[1] == "programs" for each in steps)
    if is_of_one:
        return replace(prop, scenario=replace(prop.scenario, form=ONE_NODE), case_of=prop)
    return prop


def by_hash(prop: Property, trace: Trace) -> Property | None:
    """Return `prop` in the form `BY_HASH`, or None if `trace` cannot have been recorded in it."""
    older = replace(
        prop, scenario=replace(prop.scenario, form=BY_HASH, has_old_pace=True), case_of=prop
    )
    return older if trace.has_old_draws and not prop.scenario.form else None


def with_old_clocks(prop: Property, trace: Trace) -> Property | None:
    """Return `prop` with `Scenario.has_old_clocks`, or None if no object in `trace` has a time."""
    older = replace(prop.scenario, has_old_clocks=True)
    has_date = _DATE.search(repr((trace.first, trace.steps)))
    return replace(prop, scenario=older, case_of=prop) if has_date else None


def with_old_names(prop: Property, trace: Trace) -> Property | None:
    """Return `prop` with `Scenario.has_old_names`, or None if `trace` names no comprehension."""
    if not _COMPREHENSION.search(repr(trace.steps)):
        return None
    return replace(prop, scenario=replace(prop.scenario, has_old_names=True), case_of=prop)


def with_old_pace(prop: Property, trace: Trace) -> Property | None:
    """Return `prop` with `Scenario.has_old_pace`, or None if that cannot affect `trace`."""
    older = replace(prop, scenario=replace(prop.scenario, has_old_pace=True), case_of=prop)
    has_threads = any(" goes on" in each.choice for each in trace.steps)
    is_affected = has_threads or is_of_suite(prop.scenario)
    return older if trace.has_old_draws and is_affected else None
