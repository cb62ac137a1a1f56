"""Finds the nodes that run programs, and adapts a scenario to traces of earlier releases."""

from __future__ import annotations

import re
from dataclasses import replace

from happysim.model.node import ONE_NODE
from happysim.model.program_node import is_searched_program
from happysim.spec.property import Property
from happysim.step.process import NodeProcess
from happysim.trace.file.format import Trace
from happysim.worlds.world import World

_OF_ONE_NODE = re.compile(r"fire (\S+) next( choosing .*)?")


def programs_of(world: World) -> frozenset[str]:
    """Return the names of the nodes that run a program, whose events appear as timer firings."""
    nodes = [each for each in world.tables.processes if isinstance(each, NodeProcess)]
    return frozenset(each.name for each in nodes if is_searched_program(each.kind))


def as_saved(prop: Property, trace: Trace) -> Property:
    """Return `prop` with all its programs run by one node, if the steps of `trace` expect that.

    Earlier versions also used that form in simulations, and in worlds with ordinary nodes.
    """
    steps = filter(None, (_OF_ONE_NODE.fullmatch(each.choice) for each in trace.steps))
    is_timed = any("next 'it begins'" in each.choice for each in trace.steps)
    if not is_timed and any(trace.loose or each[1] == "programs" for each in steps):
        return replace(prop, scenario=replace(prop.scenario, form=ONE_NODE), case_of=prop)
    return prop
