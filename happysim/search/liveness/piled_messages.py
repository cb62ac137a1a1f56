"""Cycle detection in spite of *piles*: copies of messages to a crashed or partitioned node.

A process that keeps retrying to such a node never returns to the same state, because the pile
grows. But the size of a pile matters only to a fault, a restart or a heal. So other steps that lead
back to the same state, apart from its piles, can repeat forever.
"""

from __future__ import annotations

from collections.abc import Hashable

from happysim.step.local_step import DOWN
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


def can_pile_up(tables: Tables) -> bool:
    """Return whether the faults of `tables` let undeliverable copies of a message accumulate."""
    faults = tables.faults
    is_cut = faults.crashes or faults.fills or faults.blocks_links
    return bool(is_cut) and tables.network.kind != "duplicating"


def key_without_piles(world: World) -> Hashable:
    """Return a key for `world` that ignores how many copies of an undeliverable message it has."""
    tables, cells = world.tables, []
    for slot, cell in enumerate(world.cells):
        state, inbox = tables.cells[slot].values[cell]
        is_down = getattr(tables.states[slot].values[state], "status", None) == DOWN
        arriving, piled = [], dict[int, None]()
        for number, copies in tables.network.waiting(inbox):
            source = tables.envelopes.values[number].source
            if is_down or tables.blocked(world.ledger, source, slot):
                piled[number] = None
            else:
                arriving.append((number, copies))
        cells.append((state, tuple(arriving), tuple(piled)))
    return *cells, world.ledger, world.history_number
