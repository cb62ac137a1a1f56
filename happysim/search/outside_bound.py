"""Violations in states that the constraint `within` cuts off.

Such a state is checked, as in TLC, but it is not part of the search. So an engine only notes the
run to it. `stages/beyond_bound.py` replays that run, makes the verdict, and looks further.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

from happysim.model.choice import Choice
from happysim.model.note import Note, info
from happysim.spec.constraint import parts_of
from happysim.spec.property import Property, PropertyError, Sort
from happysim.worlds.world import World

# The reason of a finding in which the property has raised. The bound may be there to prevent that.
PROPERTY_RAISES = "the property raises an exception"


class CutOff(NamedTuple):
    """The `detail` of the note on such a violation. `steps` is None if its run is not known."""

    start: str
    steps: tuple[str, ...] | None


def is_checked(prop: Property) -> bool:
    """Return whether `prop` is also checked on states and steps that just leave `within`."""
    # `recovers` runs a search of its own from each state.
    is_cheap = prop.liveness.can_simulate
    return is_cheap and not prop.must_break and prop.sort not in (Sort.REACHABLE, Sort.QUIESCENT)


def widened_search(
    prop: Property, within: Callable[[World], bool]
) -> tuple[Property, Callable[[World], bool]]:
    """Return an invariant and a wider constraint for finding a violation just outside `within`.

    The constraint also admits the states just outside `within` that violate `prop`, and the
    invariant is false in exactly those. It admits no state that an assumption rules out.
    """
    _, assuming = parts_of(within)

    def is_fine(world: World) -> bool:
        if assuming is not None and not assuming(world):
            return True
        try:
            return within(world) or prop.judge(world) is None
        except PropertyError:
            return True

    def widened(world: World) -> bool:
        return within(world) or not is_fine(world)

    return replace(prop, sort=Sort.ALWAYS, function=is_fine), widened


def violation_note(prop: Property, start: str, schedule: Sequence[Choice] | None) -> Note:
    """Return the note that `prop` is violated outside `within`, by `schedule` from `start`."""
    steps = None if schedule is None else tuple(map(str, schedule))
    text = f"{prop.name} is violated in a state that `within` cuts off"
    return info(text, subject=prop.name, detail=CutOff(start, steps))
