"""Finds a saved step whose handler now reads the clock more often than the trace recorded.

Each extra read returns the last recorded value, as if no time had passed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from happysim.model.choice import Choice
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import Move
from happysim.worlds.world import World

_EXTRA_READS_MAX = 4


def latest_readings(schedule: Iterable[Choice]) -> Iterator[str]:
    """Yield for each choice the last clock value that was read before it."""
    latest = "0"
    for choice in schedule:
        yield latest
        latest = next(filter(str.isdecimal, reversed(choice.reading.split(", "))), latest)


def find_with_extra_reads(
    world: World, choice: Choice, latest: str
) -> tuple[Choice, int, Move | int] | None:
    """Find an enabled choice that is `choice` with some extra clock reads that return `latest`.

    Returns None if `world` has none.
    """
    for extra in range(_EXTRA_READS_MAX + 1):
        readings = [*filter(None, [choice.reading]), *[latest] * extra]
        if found := find(world, replace(choice, reading=", ".join(readings))):
            return found
    return None
