"""The further initial states in which nodes have crashed inside their first `on_start`.

`World.of` runs each first `on_start` to its end, so no step of a search can crash inside one. In
these states the crashes come first and are paid for, and then the other nodes have started.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import islice
from math import ceil

from happysim.model.choice import Choice
from happysim.model.note import sampled, unexplored
from happysim.model.start_names import start_name
from happysim.step.local_step import NEW
from happysim.worlds.start import unstarted_world
from happysim.worlds.step_lookup import find
from happysim.worlds.world import World

# The most such states for one of a scenario's own. Their number is exponential in the crashes.
STARTS_MAX = 256
# At most one random run in this many begins in such a state. It has used up a crash before
# anything has happened, and most bugs need that crash later.
_CRASHED_EVERY = 8
_WITHOUT = "write Faults(start_crashes=False) to leave them out"
_TOO_MANY = sampled(
    f"nodes can crash inside their first on_start in more than {STARTS_MAX} ways, and only some "
    f"were tried; for a proof, allow fewer crashes, or {_WITHOUT}"
)
_BESIDE_PROGRAMS = unexplored(
    f"crashes inside the first on_start of a node are not explored beside programs; {_WITHOUT}"
)


def with_crashed_starts(given: Mapping[str, World]) -> tuple[dict[str, World], str]:
    """Return the initial states `given`, then the further ones, and why some are missing, or "".

    A state that a scenario has reached by steps of its own gets none, because it chose that run.
    """
    worlds = dict(given)
    gap = ""
    for name, world in given.items():
        tables = world.tables
        if world.numbers != tables.first or not tables.faults.start_crashes:
            continue
        crashes = [
            replace(start, crashing=text)
            for slot, start in tables.early_starts.items()
            for text in tables.crash_points_of_start(slot)
        ]
        if crashes and tables.has_programs:
            gap = _BESIDE_PROGRAMS
        elif crashes:
            found = list(
                islice(_crashed(unstarted_world(type(world), tables), crashes), STARTS_MAX + 1)
            )
            if len(found) > STARTS_MAX:
                gap = _TOO_MANY
            for steps, crashed in found[:STARTS_MAX]:
                started = _started(crashed)
                tables.start_crashes[started.cells, started.ledger] = steps
                worlds[start_name(str(name), steps)] = started
    return worlds, gap


def weighted_starts(starts: Iterable[World]) -> list[int]:
    """Return the indexes of the initial states `starts`, from which a random run draws uniformly.

    Those that the scenario gave are repeated, so that the crashed ones get a small share of runs.
    """
    is_crashed = [(each.cells, each.ledger) in each.tables.start_crashes for each in starts]
    given = [index for index, each in enumerate(is_crashed) if not each]
    crashed = [index for index, each in enumerate(is_crashed) if each]
    if not (given and crashed):
        return given or crashed
    return given * ceil((_CRASHED_EVERY - 1) * len(crashed) / len(given)) + crashed


def _crashed(first: World, crashes: list[Choice]) -> Iterator[tuple[tuple[Choice, ...], World]]:
    """Yield each distinct state after some of `crashes`, with those, the fewest first."""
    queue: deque[tuple[tuple[Choice, ...], World]] = deque([((), first)])
    seen = {first.numbers}
    while queue:
        steps, world = queue.popleft()
        if not world.faults_left["crashes"]:
            continue
        for found in filter(None, (find(world, crash) for crash in crashes)):
            after = world.take(*found)
            if after.numbers not in seen:
                seen.add(after.numbers)
                queue.append(((*steps, found[0]), after))
                yield queue[-1]


def _started(world: World) -> World:
    """Return `world` after the early starts of the nodes that have not crashed."""
    for slot, start in world.tables.early_starts.items():
        is_new = getattr(world._local_state(slot), "status", "") == NEW
        if is_new and (found := find(world, start)):
            world = world.take(*found)
    return world
