"""What a run in time has lost, as choices of a search.

A schedule leaves it out: a message that never arrives is lost without time as well. But a property
of quiescence asks whether anything is left to happen. There such a message is in flight, so each
loss has to be a choice of its own.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from happysim.errors import HandlerRaised, NoClock
from happysim.model.choice import Choice, Kind
from happysim.worlds.lookup import find
from happysim.worlds.tables import Tables
from happysim.worlds.world import World


def losses(world: World, schedule: Iterable[Choice], at: int) -> Iterator[Choice]:
    """What a schedule lacks, of a run that has come to rest at a time: a choice for each loss.

    `world` is the first one.
    """
    for choice in schedule:
        found = None if choice.kind.is_timed else find(world, choice)
        if found is not None:
            try:
                world = world.take(*found)
            except HandlerRaised:
                return
    tables = world.tables
    for slot, name in enumerate(tables.names):
        state, inbox = tables.cells[slot].values[world.cells[slot]]
        for number, copies in tables.network.waiting(inbox):
            if _leads_on(tables, slot, state, number):
                envelope = tables.envelopes.values[number]
                source = tables.names[envelope.source]
                yield from [Choice(Kind.DROP, name, source, envelope.text, at=at)] * copies


def _leads_on(tables: Tables, slot: int, state: int, message: int) -> bool:
    """True where the delivery of a message would be a step."""
    try:
        return tables.receives(slot, state) and bool(tables.delivery_effects(slot, state, message))
    except NoClock:
        return True
