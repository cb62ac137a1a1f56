"""A scenario whose programs take finer steps: with one preemption, one partial read, or both.

A search tries those after the runs without them; see `search/stages/finer_steps.py`. The steps
of the two searches differ, so a trace says to which it belongs.
"""

from __future__ import annotations

import inspect
from collections.abc import Iterable
from dataclasses import dataclass, field, fields
from functools import cache, cached_property
from typing import Any

from happysim.model.program_form import PREEMPTIONS, SEARCHED, finer_steps
from happysim.model.program_node import is_program
from happysim.spec.scenario import Scenario
from happysim.worlds.world import World


@dataclass(frozen=True)
class FinerScenario(Scenario):
    """A scenario in which each program that leaves out one of `options` gets 1 for it."""

    options: tuple[str, ...] = field(default=(), kw_only=True)

    @cached_property
    def worlds(self) -> dict[str, World]:
        """See `Scenario.worlds`."""
        with finer_steps(self.options):
            return super().worlds

    def share_steps(self, other: Scenario) -> None:
        """See `Scenario.share_steps`."""
        if isinstance(other, FinerScenario):
            super().share_steps(other)

    def _in_form(self, world: World) -> World:
        tables = world.tables
        if tables.in_form is None or tables.programs is None or tables.first != world.numbers:
            return super()._in_form(world)
        # The cache of `in_form` may be shared with the search without the finer steps.
        build = inspect.unwrap(tables.in_form)

        @cache
        def in_form(form: str) -> World:
            with finer_steps(self.options):
                made: World = build(form)
            return made

        if not tables.programs.finer_options:  # The function has returned a world that it keeps.
            world = in_form(SEARCHED)
        world.tables.in_form = in_form
        return super()._in_form(world)


def with_finer_steps(scenario: Scenario, options: Iterable[str]) -> Scenario:
    """Return `scenario` with the finer steps of `options`, or itself if there are none."""
    chosen = tuple(sorted(options))
    if not chosen or chosen == finer_options(scenario):
        return scenario
    parts = {part.name: getattr(scenario, part.name) for part in fields(Scenario)}
    return FinerScenario(**parts, options=chosen)


def finer_options(scenario: Scenario) -> tuple[str, ...]:
    """Return the options of `program` that `scenario` sets to 1 if they are left out."""
    return scenario.options if isinstance(scenario, FinerScenario) else ()


def is_between_lines(scenario: Scenario, world: Any) -> bool:
    """Return whether `scenario` has preempted a thread in `world`, although no user asked for it.

    Such a thread may be halfway through an update under a lock, which no other thread can see.
    """
    if PREEMPTIONS not in finer_options(scenario):
        return False
    names = (name for name, kinds in world.node_classes.items() if any(map(is_program, kinds)))
    return any(world[name].happysim_is_between_lines() for name in names)
