"""Worlds in which a run has ended because its daemons only repeat their states."""

from __future__ import annotations

from collections.abc import Iterator

from happysim.model.program_node import ProgramNode, RunPhase, is_searched_program
from happysim.worlds.tables.rows import Cell
from happysim.worlds.world import World


def ends_by_repeating(world: object) -> bool:
    """Return whether a searched run has ended in `world` because its daemons repeat states."""
    return isinstance(world, World) and world.happysim_phase() is RunPhase.REPEATED


def ends_at_horizon(world: object) -> bool:
    """Return whether the horizon of its daemons has cut a searched run in `world`."""
    return isinstance(world, World) and world.happysim_phase() is RunPhase.CUT


def cycle_of(world: World) -> Iterator[World]:
    """Yield each state that the daemons repeat, if that has ended the run in `world`."""
    tables = world.tables
    fields_by_slot = {}
    for slot, kind in enumerate(tables.fixed_kinds):
        if is_searched_program(kind) and isinstance(node := world[tables.names[slot]], ProgramNode):
            fields_by_slot[slot] = node.happysim_cycle()
    for fields_of_programs in zip(*fields_by_slot.values(), strict=True):
        cells = list(world.cells)
        for slot, fields in zip(fields_by_slot, fields_of_programs, strict=True):
            cell = tables.cells[slot].values[cells[slot]]
            local = tables.states[slot].values[cell.state]._replace(fields=fields)
            state = tables.states[slot].number(local)
            cells[slot] = tables.cells[slot].number(Cell(state, cell.inbox))
        yield World(tables, tuple(cells), world.ledger, world.history_number)
