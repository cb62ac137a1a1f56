"""Finds the failed tasks that a daemon holds unread, in the states of one random run."""

from __future__ import annotations

from collections.abc import Sequence

from happysim.model.note import Note
from happysim.model.program_node import ProgramNode, RunPhase
from happysim.worlds.world import World

# A run that is cut after fewer steps does not show that a program keeps a failed task for good.
LONG_RUN = 100


def doubts_on_held_tasks(worlds: Sequence[World]) -> list[Note]:
    """Return a doubt for each task that is held throughout the second half of the run `worlds`.

    If other programs end before the daemons, only the states after that count. A run that ends by
    repeating its states is left to the graph of the search.
    """
    programs = worlds[0].tables.programs if worlds else None
    if programs is None:
        return []
    doubts = _neglected_in(worlds[-1])
    if not doubts:
        return []
    if programs.stops_daemons:
        if worlds[-1].happysim_phase() is not RunPhase.CUT:
            return []
        worlds = [world for world in worlds if world.happysim_phase() is not RunPhase.AWAITING]
    elif len(worlds) <= LONG_RUN:
        return []
    for world in worlds[len(worlds) // 2 :]:
        doubts &= _neglected_in(world)
    return sorted(doubts)


def _neglected_in(world: World) -> set[Note]:
    nodes = (node for node in world.own_nodes() if isinstance(node, ProgramNode))
    return {note for node in nodes for note in node.happysim_neglected()}
