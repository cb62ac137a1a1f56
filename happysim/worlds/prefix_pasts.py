"""Computes history variables (`Past`) over the steps that a scenario takes to reach its start."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from happysim.content.freeze import Frozen
from happysim.model.choice import Choice, Kind
from happysim.step.local_step import FAILING, NEW, NodeState
from happysim.worlds.past import Past
from happysim.worlds.schedule_steps import local_event
from happysim.worlds.tables.past_updater import PastUpdater
from happysim.worlds.tables.renumber import renumber, with_pasts
from happysim.worlds.tables.rows import FREE
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

_OF_HANDLERS = (Kind.START, Kind.RESTART, Kind.DELIVER, Kind.FIRE, Kind.ACT)


def renumber_with_prefix(world: World, tables: Tables, loose: bool) -> World:
    """Like `renumber`, but the history variables of `tables` have seen the steps to `world`."""
    if tables.pasts is None or world.tables.pasts is not None:
        return renumber(world, tables, loose)
    with tables.pasts.continuing(_values_before(world, tables.pasts.pasts)):
        return renumber(world, tables, loose)


def _values_before(world: World, pasts: Sequence[Past[Any]]) -> dict[int, tuple[Frozen, ...]]:
    """Return the values of `pasts` by slot, after all that came before the states of `world`."""
    own = world.tables
    updater = PastUpdater(pasts, own.processes, own.states)
    values: dict[int, tuple[Frozen, ...]] = {}
    for before, choice, slot, after in reversed(list(_steps_back(world))):
        state = before._local_state(slot)
        following = after._local_state(slot)
        if not isinstance(state, NodeState) or not isinstance(following, NodeState):
            continue
        state = state._replace(past=values.get(slot, ()))
        is_cut_short = bool(choice.crashing) or following.status == FAILING
        needs_handler = is_cut_short or updater.may_have_brief_states(slot, following)
        # An update may fail on the fields of a node that has not started.
        if state.status != NEW or needs_handler:
            state = updater.started(slot, state, pasts)
            values[slot] = state.past
        if needs_handler and choice.kind in _OF_HANDLERS:
            values[slot] = _values_after(before, choice, slot, state, pasts)
    return values


def _steps_back(world: World) -> Iterator[tuple[World, Choice, int, World]]:
    """Yield the steps of processes that led to `world`, the last one first."""
    while world.came_from is not None:
        before, choice, slot = world.came_from
        if slot >= 0:
            yield before, choice, slot, world
        world = before


def _values_after(
    world: World, choice: Choice, slot: int, state: NodeState, pasts: Sequence[Past[Any]]
) -> tuple[Frozen, ...]:
    """Run the handler of `choice` again from `state`, for what `pasts` see inside it."""
    tables = with_pasts(world.tables, pasts)
    states = tables.states[slot]
    event = local_event(world, choice, slot)
    effects = tables.effects_of(slot, states.number(state), event, choice, FREE)
    effect = next(effect for effect in effects if effect.choice == choice)
    values: tuple[Frozen, ...] = states.values[effect.state].past
    return values
