"""Replays handlers that now read the clock more often than the trace recorded.

Each extra read returns the last recorded value, as if no time had passed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from happysim.model.choice import Choice
from happysim.worlds.lookup import find
from happysim.worlds.rows import Move
from happysim.worlds.world import World

# So many looks more are tried for.
_MORE_MAX = 4


def with_more_looks(world: World, schedule: Iterable[str]) -> Iterator[Choice | str]:
    """The choices of a schedule, each with as many readings as its handler takes now."""
    latest = "0"
    for text in schedule:
        choice = Choice.parse(text)
        if choice is None or choice.kind.is_timed:
            yield text
            continue
        found = None
        for more in range(_MORE_MAX + 1):
            shown = [*filter(None, [choice.reading]), *[latest] * more]
            tried = replace(choice, reading=", ".join(shown))
            found = find(world, tried)
            if found is not None:
                choice = tried
                break
        latest = next(filter(str.isdecimal, reversed(choice.reading.split(", "))), latest)
        if found is not None and not (isinstance(found[2], Move) and found[2].raised):
            world = world.take(*found)
        yield choice
