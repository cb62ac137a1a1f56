"""Adds the steps of woken handlers to a schedule that was written without them.

They are tedious to write out.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from happysim.errors import NoClock
from happysim.model.choice import Choice, Kind
from happysim.model.timer import WAKE, named
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import Move

if TYPE_CHECKING:
    from happysim.worlds.world import World

# Handlers may wake each other without end.
_WAKES_MAX = 100


def wakes_before(world: World, text: str) -> list[Choice]:
    """Return the steps of woken handlers after which a step that starts with `text` is enabled.

    The list is empty if it is enabled in `world`, or if they do not help.
    """
    if not world.tables.has_waiting_handlers or _has_step(world, text):
        return []
    taken = []
    for wake, after in _wakes(world):
        taken.append(wake)
        if after is None or _has_step(after, text):
            return taken
    return []


def with_all_wakes(world: World, schedule: Sequence[str]) -> list[str]:
    """Return `schedule` with each handler going on at once, as far as it can be followed.

    A handler whose step comes later in `schedule` waits for that.
    """
    result: list[str] = []
    here: World | None = world
    for at, text in enumerate((*schedule, None)):
        if here is not None:
            for wake, after in _wakes(here, schedule[at:]):
                result.append(str(wake))
                here = after
        if text is not None:
            result.append(text)
            here = None if here is None else _after(here, text)
    return result


def _wakes(world: World, later: Sequence[str] = ()) -> Iterator[tuple[Choice, World | None]]:
    """Yield a run of woken handlers from `world`, with each next state, or None if it raises.

    The steps in `later` are left out.
    """
    for _ in range(_WAKES_MAX):
        wake = _first_wake(world, later)
        if wake is None:
            return
        after = _after(world, wake)
        yield wake, after
        if after is None:
            return
        world = after


def _first_wake(world: World, later: Sequence[str]) -> Choice | None:
    for slot, name in enumerate(world.tables.names):
        state = world.tables.states[slot].values[world.state_number(slot)]
        for timer in named(WAKE, getattr(state, "timers", ())):
            wake = Choice(Kind.FIRE, name, what=str(timer))
            if str(wake) in later:
                continue
            if find(world, wake):  # Otherwise its handler chooses, or reads a clock.
                return wake
    return None


def _after(world: World, choice: Choice | str) -> World | None:
    found = find(world, choice)
    if found is None or (isinstance(found[2], Move) and found[2].raised is not None):
        return None
    return world.take(*found)


def _has_step(world: World, text: str) -> bool:
    if find(world, text):
        return True
    try:
        return any(str(choice).startswith(text) for choice in world.choices())
    except NoClock:
        return False
