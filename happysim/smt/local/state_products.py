"""Boxes: Cartesian products of one set of local states per process."""

from __future__ import annotations

from collections.abc import Sequence

Box = tuple[tuple[int, ...], ...]


def with_states(box: Box, slot: int, states: tuple[int, ...]) -> Box:
    """Return `box`, one set of local states per process, with `states` at index `slot`."""
    return (*box[:slot], states, *box[slot + 1 :])


def merge_boxes(boxes: Sequence[Box]) -> list[Box]:
    """Merge `boxes` (products of local state sets) that differ in only one process's set.

    The result covers the same global states.
    """
    kept = list(boxes)
    for slot in range(len(kept[0]) if kept else 0):
        together: dict[Box, set[int]] = {}
        for box in kept:
            together.setdefault(with_states(box, slot, ()), set()).update(box[slot])
        kept = [with_states(rest, slot, tuple(sorted(states))) for rest, states in together.items()]
    return kept
