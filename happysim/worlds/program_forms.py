"""Programs in a world: converts them between search and simulation, and finds their deadlocks."""

from __future__ import annotations

from happysim.errors import ScenarioError
from happysim.model.program_form import ENDLESS, ONE_NODE, TIMED
from happysim.model.program_node import ProgramNode
from happysim.worlds.world import World


def in_form(world: World, form: str = TIMED) -> World:
    """Return the initial state `world` with its programs set up for `form`: search or simulation.

    A world without programs is returned unchanged.

    Raises `ScenarioError` if `world` mixes programs with nodes and is not an initial state.
    """
    tables = world.tables
    if tables.in_form is None:
        return world
    if tables.first == world.numbers:
        made: World = tables.in_form(form)
        made.tables.errors = tables.errors
        if made.tables.programs is not None:
            made.tables.programs.keep_apart(tables.kept_apart)
        return made
    if tables.joint:
        raise ScenarioError(
            "a world with both programs and nodes can only be simulated from its initial state; "
            "give the simulation World.of(...) without .after(...)"
        )
    return world


def with_endless_daemons(world: World, form: str) -> World | None:
    """Return the initial state `world` with daemons that go on after the other programs' end.

    Return None if it has no such daemons, or if they are not searched in the given `form`.
    """
    tables = world.tables
    is_searched = not form or (form == ONE_NODE and not tables.joint)
    has_daemons = tables.programs is not None and tables.programs.stops_daemons
    if not (is_searched and has_daemons and tables.first == world.numbers):
        return None
    made = in_form(world, ENDLESS)
    made.tables.in_form = tables.in_form
    return made


def deadlock_in(world: World) -> str | None:
    """Describe the deadlock if a program is blocked and no step, restart or heal is enabled.

    Returns None if there is no deadlock.
    """
    nodes = world.own_nodes() if world.tables.has_programs else ()
    found = (each.happysim_deadlock() for each in nodes if isinstance(each, ProgramNode))
    wrong = next(filter(None, found), None)
    return wrong.reason if wrong is not None and world.is_terminal else None
