"""Violations in states that the constraint `within` cuts off.

TLC checks such a state, and only does not expand it. Here it is not part of the search, so a
violation there is a warning: the bound may be what hides the bug. `beyond_bound.py` looks further.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from happysim.model.choice import Choice
from happysim.model.note import Note, NoteKind
from happysim.spec.constraint import parts_of
from happysim.spec.property import Property, PropertyError, Sort
from happysim.worlds.world import World

# The `brief` of the warning, which also identifies it.
_BRIEF = "violated outside the bound"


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
            return False

    def widened(world: World) -> bool:
        return within(world) or not is_fine(world)

    return replace(prop, sort=Sort.ALWAYS, function=is_fine), widened


def warning(prop: Property, reason: str, start: str, schedule: Sequence[Choice] | None) -> Note:
    """Return the warning that `prop` is violated outside `within`, by `schedule` from `start`.

    Its `detail` has the text of each step, if the steps are known.
    """
    text = f"{prop.name} is violated in a state that `within` cuts off"
    steps = None if schedule is None else tuple(map(str, schedule))
    if steps is not None:
        if start:
            text += f", from {start!r}"
        text += f", after: {'; '.join(steps)}" if steps else ": an initial state"
    if reason:
        text += f" ({reason})"
    return Note(NoteKind.WARNING, text, _BRIEF, prop.name, steps)


def is_warning(note: Note) -> bool:
    """Return whether `note` is a result of `warning`."""
    return note.brief == _BRIEF
