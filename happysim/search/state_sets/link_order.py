"""Fits a run of the weaker network (`weaker_network.py`) to the order of the real links.

Each process keeps the order of its steps. A message that the run has left out is taken from the
head of its link when it blocks another. The result is only a guess, which must be replayed.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from happysim.model.choice import OF_MESSAGES, Choice, Kind
from happysim.model.fault_steps import Reset
from happysim.search.state_sets.weaker_network import steps_of
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import Move
from happysim.worlds.world import World


def in_link_order(start: World, schedule: Sequence[Choice]) -> list[Choice]:
    """Return a run from `start` that has as many steps of `schedule` as it can take."""
    world = start
    left = list(schedule)
    run: list[Choice] = []
    while way := next(_ways_on(world, left), None):
        done, (choice, slot, move) = way
        run.append(choice)
        if isinstance(move, Move) and move.raised is not None:
            break
        world = world.take(choice, slot, move)
        if done is not None:
            left.remove(done)
    return run


def _ways_on(
    world: World, left: Sequence[Choice]
) -> Iterator[tuple[Choice | None, tuple[Choice, int, Move | int]]]:
    """Yield enabled steps, the best first, each after the one of `left` that it takes, if any."""
    next_steps: dict[str, Choice] = {}
    for wanted in left:
        next_steps.setdefault(wanted.node, wanted)
    # A crash or a reset loses the messages in flight, so it waits until those have arrived.
    for wanted in sorted(next_steps.values(), key=_breaks_links):
        for done, choice in _choices_towards(world, wanted):
            is_crash = choice.is_crash and world.tables.spares_links
            sparing = is_crash and find(world, choice.sparing(_awaiting(world, choice.node, left)))
            if found := sparing or find(world, choice):
                yield done, found


def _awaiting(world: World, sender: str, left: Sequence[Choice]) -> list[str]:
    """Return the processes to which a step of `left` delivers what `sender` has in flight."""
    wanted = {(step.node, step.what) for step in left if step.source == sender}
    return [
        name
        for name in world.tables.names
        if name != sender
        and any(
            source == sender and (name, text) in wanted for source, text in world.arriving(name)
        )
    ]


def _breaks_links(choice: Choice) -> bool:
    return choice.is_crash or choice.kind is Kind.RESET


def _choices_towards(world: World, wanted: Choice) -> Iterator[tuple[Choice | None, Choice]]:
    """Yield `wanted` with each form that it may have, or None with a step that clears its way."""
    tables = world.tables
    slot = tables.slot_of[wanted.node]
    if wanted.kind in OF_MESSAGES:
        yield from _choices_towards_message(world, slot, wanted)
    elif isinstance(wanted.fault, Reset):
        state = tables.states[slot].values[world.state_number(slot)]
        for _, choice, _ in tables.resets(slot, state):
            if isinstance(choice.fault, Reset) and choice.fault.peer == wanted.fault.peer:
                yield wanted, choice
    else:
        yield wanted, wanted


def _choices_towards_message(
    world: World, slot: int, wanted: Choice
) -> Iterator[tuple[Choice | None, Choice]]:
    tables = world.tables
    network = steps_of(tables)
    message = tables.envelopes.with_text(tables.slot_of[wanted.source], slot, wanted.what)
    state, inbox = tables.cells[slot].values[world.cells[slot]]
    if not tables.receives(slot, state):
        return
    for _, (head, *rest) in inbox:
        text = tables.envelopes.values[head].text
        if message in network.messages([head]):
            yield wanted, replace(wanted, what=text)
        elif message in network.messages(rest):
            delivery = tables.delivery_effects(slot, state, head)[0]
            if delivery.raised or tables.has_changed(slot, state, delivery.state):
                yield None, Choice(Kind.DROP, wanted.node, wanted.source, text)
            yield None, delivery.choice
