"""Steps that are several only because a second search varies the large draws of adopted objects.

A scenario is written for the first search, in which each of them is one step. So while it builds
its initial state, such a step takes the middle values. Likewise it takes the usual time, if the
search varies the clocks of connected objects.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from happysim.content.describe import describe
from happysim.model.adoption.adopted_outside import NAMED_DRAWS
from happysim.model.adoption.connected_times import OTHER_TIMES, USUAL_TIMES
from happysim.model.choice import Choice
from happysim.model.program_form import DRAWS, TIMES
from happysim.worlds.tables.tables import Tables

# How a choice shows the values of a varied draw.
_VALUES = frozenset(map(describe, (*NAMED_DRAWS, *USUAL_TIMES, *OTHER_TIMES)))
_OTHER_TIMES = frozenset(map(describe, OTHER_TIMES))
_BETWEEN = ", "


def varies_draws(tables: Tables) -> bool:
    """Return whether the scenario of a second search is building its initial state in `tables`."""
    options = tables.processes[0].site.finer_options
    return (DRAWS in options or TIMES in options) and not tables.in_use


def without_draws(choice: Choice) -> Choice:
    """Return `choice` as the first search has it."""
    picks = [pick for pick in choice.choosing.split(_BETWEEN) if pick not in _VALUES]
    return replace(choice, choosing=_BETWEEN.join(picks))


def middle_of(choices: Sequence[Choice]) -> Choice | None:
    """Return the middle one of `choices`, or None unless they differ only in varied draws."""
    if len(set(map(without_draws, choices))) != 1:
        return None
    usual = [step for step in choices if _OTHER_TIMES.isdisjoint(step.choosing.split(_BETWEEN))]
    return usual[len(usual) // 2] if usual else None
