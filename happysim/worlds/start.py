"""Start-up: builds a scenario's initial world, in which its nodes have run `on_start`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache
from typing import TYPE_CHECKING

from happysim.errors import NoClock
from happysim.model.choice import Choice, Kind
from happysim.model.timing import Timing
from happysim.sandbox.intercept import Sandbox, here
from happysim.step.local_step import NEW, NodeState
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import Cell, Move
from happysim.worlds.tables.tables import Tables
from happysim.worlds.varied_draws import middle_of, varies_draws

if TYPE_CHECKING:
    from happysim.worlds.world import World


def initial_world(
    world_class: type[World], make_tables: Callable[..., Tables], timing: Timing | None
) -> World:
    """Return the initial state of the scenario whose tables `make_tables` builds."""
    tables = make_tables(timing=timing)
    if tables.has_programs and not tables.declared.programs:
        # A simulation needs the same programs in another form; see `program_forms.py`.
        tables.in_form = cache(lambda form: started_world(world_class, make_tables(form)))
    with (here.sandbox or Sandbox()).starting_nodes(tables):
        return started_world(world_class, tables)


def started_world(world_class: type[World], tables: Tables) -> World:
    """Return the initial state of the scenario that has these `tables`."""
    world = _started(unstarted_world(world_class, tables))
    tables.first = world.numbers
    if tables.symmetry is not None:
        tables.symmetry.check_first(world.numbers)
    return world


def unstarted_world(world_class: type[World], tables: Tables) -> World:
    """Return the state of `tables` in which no node has run `on_start` yet."""
    cells = []
    for slot, process in enumerate(tables.processes):
        initial = process.initial()
        if tables.pasts is not None:
            initial = tables.pasts.started(slot, initial)
        state = tables.states[slot].number(initial)
        cells.append(tables.cells[slot].number(Cell(state, ())))
    return world_class(tables, tuple(cells))


def _started(world: World) -> World:
    """Run every deterministic `on_start` in `world`, and leave the others as choices.

    An `on_start` is also left if it reads a clock whose first reading is not known, or if
    `partial_sends` is set and the node can crash inside it.
    """
    tables = world.tables
    for slot in range(len(world.cells)):
        state = world._local_state(slot)
        if not isinstance(state, NodeState) or state.status != NEW:
            continue
        try:
            starts, faults = tables.moves(slot, world.cells[slot])
        except NoClock:
            world = _started_at_zero(world, slot)
            continue
        may_crash = tables.faults.partial_sends and any(move.choice.crashing for move in faults)
        if len(starts) > 1 and varies_draws(tables) and not may_crash:
            world = _started_with_middle_draws(world, slot, starts)
        if len(starts) != 1:
            continue
        if may_crash:
            tables.has_deferred_start = True
        else:
            tables.note_early_start(slot, starts[0].choice)
            world = world.take(starts[0].choice, slot, starts[0])
    return world


def _started_with_middle_draws(world: World, slot: int, starts: Sequence[Move]) -> World:
    """Run the `on_start` with the outcomes `starts`, if the first search has only one."""
    choices = [start.choice for start in starts]
    middle = middle_of(choices)
    if middle is None or any(start.raised for start in starts):
        return world
    world.tables.other_starts[slot] = choices[0], choices[-1]
    world.tables.note_early_start(slot, middle)
    return world.take(middle, slot, starts[choices.index(middle)])


def _started_at_zero(world: World, slot: int) -> World:
    """Run an `on_start` that reads its clock, if the timing lets every clock start at 0."""
    timing = world.tables.declared.timing
    if timing is None or {*timing.offsets} != {0} or world.tables.faults.partial_sends:
        return world
    found = find(world, Choice(Kind.START, world.tables.names[slot], reading="0"))
    if found is None:
        return world
    choice, _, move = found
    if isinstance(move, Move) and move.raised:
        return world
    world.tables.note_early_start(slot, choice)
    return world.take(choice, slot, move)


def record_if_setting_up(before: World, after: World, choice: Choice, slot: int) -> None:
    """Record the step from `before` to `after`, if the scenario's function may be taking it.

    The scenario may then start from `after`, and a timed run needs the steps that led there.
    """
    tables = before.tables
    if after != before and _is_being_built(tables):
        tables.came_from.setdefault(after.numbers, (before, after, choice, slot))


def _is_being_built(tables: Tables) -> bool:
    """Return whether the scenario's function may still be taking steps towards its start."""
    # `Scenario` sets `initial_delays` as soon as that function has returned.
    return all(process.site.initial_delays is None for process in tables.processes)
