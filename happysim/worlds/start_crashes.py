"""The further initial states in which nodes have crashed inside their first `on_start`.

`World.of` runs each first `on_start` to its end, so no step of a search can crash inside one. In
these states the crashes are paid for, and the other nodes have started. On ordered links a crash
loses the messages to its node, so each of their senders may have started before it or after it.

A second search also adds the states in which one start has had other draws; see `varied_draws.py`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import chain, islice
from math import ceil

from happysim.model.choice import Choice
from happysim.model.note import sampled, unexplored
from happysim.model.start_names import start_name
from happysim.step.local_step import NEW
from happysim.worlds.start import unstarted_world
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import Move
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
        if world.numbers != tables.first:
            continue
        worlds.update(_with_other_draws(str(name), world))
        if not tables.faults.start_crashes:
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
            for steps, started in found[:STARTS_MAX]:
                happened = tuple(step for step in steps if step.crashing)
                tables.start_crashes[started.cells, started.ledger] = happened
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
    """Yield each distinct initial state with some of `crashes`, and the steps up to the last."""
    queue: deque[tuple[tuple[Choice, ...], World]] = deque([((), first)])
    seen = {first.numbers}
    yielded = set()
    while queue:
        steps, world = queue.popleft()
        for choice, after in _next_steps(world, crashes):
            if after.numbers in seen:
                continue
            seen.add(after.numbers)
            queue.append(((*steps, choice), after))
            if choice.crashing and (started := _started(after)).numbers not in yielded:
                yielded.add(started.numbers)
                yield (*steps, choice), started


def _next_steps(world: World, crashes: list[Choice]) -> Iterator[tuple[Choice, World]]:
    """Yield the possible `crashes` of `world`, then the starts whose messages those could lose."""
    tables = world.tables
    if not world.faults_left["crashes"]:
        return
    may_crash = set()
    for choice, slot, move in filter(None, (find(world, crash) for crash in crashes)):
        may_crash.add(slot)
        yield choice, world.take(choice, slot, move)
    if tables.network.kind != "ordered":
        return
    for slot, start in tables.early_starts.items():
        found = find(world, start) if _is_new(world, slot) else None
        if found is None:
            continue
        _, _, move = found
        if isinstance(move, Move) and any(target in may_crash for target, _ in move.sends):
            yield start, world.take(start, slot, move)


def _with_other_draws(name: str, world: World) -> Iterator[tuple[str, World]]:
    """Yield, by name, each state like the initial `world` after one of its `other_starts`."""
    tables = world.tables
    for start in chain(*tables.other_starts.values()):
        unstarted = unstarted_world(type(world), tables)
        if found := find(unstarted, start):
            started = _started(unstarted.take(*found))
            tables.start_crashes[started.cells, started.ledger] = ()
            yield start_name(name, [start]), started


def _is_new(world: World, slot: int) -> bool:
    return getattr(world._local_state(slot), "status", "") == NEW


def _started(world: World) -> World:
    """Return `world` after the early starts of the nodes that have not crashed."""
    for slot, start in world.tables.early_starts.items():
        if _is_new(world, slot) and (found := find(world, start)):
            world = world.take(*found)
    return world
