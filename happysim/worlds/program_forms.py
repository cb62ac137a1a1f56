"""Programs are other nodes in time than in a search; and whether one waits in vain."""

from __future__ import annotations

from happysim.errors import ScenarioError
from happysim.model.node import IN_TIME
from happysim.model.raised import Raised
from happysim.worlds.world import World


def in_form(world: World, form: str = IN_TIME) -> World:
    """The same first world with its programs in another form; one without programs as it is.

    Raises `ScenarioError` where programs beside nodes have taken steps.
    """
    tables = world.tables
    if tables.in_form is None:
        return world
    if tables.first == world.numbers:
        made: World = tables.in_form(form)
        made.tables.errors = tables.errors
        return made
    if tables.joint:
        raise ScenarioError(
            "programs beside nodes run in time only from their start; give the simulation "
            "World.of(...) without .after(...)"
        )
    return world


def stuck_in(world: World) -> str | None:
    """What is wrong where a program waits and nothing can happen, not even the end of a fault."""
    nodes = world.own_nodes() if world.tables.has_programs else ()
    wrong: Raised | None = next(filter(None, (each.happysim_stuck() for each in nodes)), None)
    return wrong.reason if wrong is not None and world.is_terminal else None
