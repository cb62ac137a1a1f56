"""CRDTs of ordinary size, and variants with a bug that needs more than three updates.

`CORRECT` and `BUGGY` have their suites, with the default bounds.
"""

from __future__ import annotations

from benchmarks.bugs.crdt_models import sequences, sets
from happysim import suites


def _state(kind, updates, **arguments):
    return suites.state_crdt(kind, updates=updates, **arguments)


def _operations(kind, updates):
    return suites.op_crdt(kind, updates=updates)


CORRECT = {
    "or_set": _state(sets.DotSet, sets.DotSet.edit),
    "or_map": _state(sets.CounterMap, sets.CounterMap.edit),
    "lww_map": _state(sets.LwwMap, sets.LwwMap.edit),
    "tombstone_set": _state(sets.TombstoneSet, sets.TombstoneSet.edit),
    "text": _state(sequences.TreeText, sequences.TreeText.edit),
    "rga": _operations(sequences.Rga, sequences.Rga.edit),
    "fractional": _operations(sequences.FractionalList, sequences.FractionalList.edit),
}
BUGGY = {
    "clock_as_text": _state(sets.ClockAsText, sets.LwwMap.edit),
    "newest_tombstones": _state(sets.KeepsNewestTombstones, sets.TombstoneSet.edit),
    "small_clock": _state(sets.PrunesItsClock, sets.DotSet.edit),
    "reset_on_removal": _state(sets.CountsFromZeroAgain, sets.CounterMap.edit),
    "third_sibling": _state(sequences.ComparesTwoSiblings, sequences.TreeText.edit),
    "stops_at_tombstone": _operations(sequences.StopsAtTombstone, sequences.Rga.edit),
    "rounded_positions": _operations(sequences.RoundsPositions, sequences.FractionalList.edit),
}
