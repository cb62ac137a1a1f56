"""Programs in a world: converts them between search and simulation, and finds their deadlocks."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from happysim.errors import NotReproduced, ScenarioError
from happysim.model.choice import OF_HANDLERS, Choice
from happysim.model.node import TIMED
from happysim.model.program_node import ProgramNode
from happysim.worlds.lookup import find, find_uncached, run_again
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


def deadlock_in(world: World) -> str | None:
    """Describe the deadlock if a program is blocked and no step, restart or heal is enabled."""
    nodes = world.own_nodes() if world.tables.has_programs else ()
    found = (each.happysim_deadlock() for each in nodes if isinstance(each, ProgramNode))
    wrong = next(filter(None, found), None)
    return wrong.reason if wrong is not None and world.is_terminal else None


def confirm(
    world: World,
    schedule: Iterable[Choice],
    before_replay: Callable[[World, World], None] | None = None,
) -> None:
    """Repeat `schedule` on new instances of the programs and external nodes, without caches.

    `before_replay` is called first, with the states around the last step.
    Raises `WrongMerge` or `DeterminismError` if they behave differently.
    """
    schedule = tuple(schedule)
    if world.tables.externals:
        _confirm_externals(world, schedule)
    if world.tables.programs is None:
        return
    before = world
    with world.tables.using_up(True), world.tables.programs.confirming():
        for choice in (each for each in schedule if not each.kind.is_timed):
            found = find_uncached(world, choice)
            if found is None:
                raise NotReproduced.of("its property")
            if getattr(found[2], "raised", None) is None:
                before, world = world, world.take(*found)
        if before_replay is not None:
            before_replay(before, world)


def _confirm_externals(world: World, schedule: Iterable[Choice]) -> None:
    controls = world.tables.externals
    exchanges: dict[int, list[object]] = {slot: [] for slot in controls}
    with world.tables.using_up(True):
        for wanted in (each for each in schedule if not each.kind.is_timed):
            found = find(world, wanted)
            if found is None:
                raise NotReproduced.of("its property")
            choice, slot, move = found
            if slot in controls and choice.kind in OF_HANDLERS:
                with controls[slot].recording() as recorded:
                    run_again(world, slot, choice)
                exchanges[slot] += recorded.get(choice.choosing, ())
            if getattr(move, "raised", None) is None:
                world = world.take(*found)
    for slot, control in controls.items():
        control.confirm(exchanges[slot])
