"""A scenario whose programs or adopted objects take finer steps, such as one preemption.

A search tries those after the runs without them; see `search/stages/finer_steps.py`. The steps
of the two searches differ, so a trace says to which it belongs.
"""

from __future__ import annotations

import inspect
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, fields
from functools import cache, cached_property
from typing import Any

from happysim.model.program_form import (
    EVERY_LINE,
    PREEMPTIONS,
    SEARCHED,
    SEVERAL_PREEMPTIONS,
    finer_steps,
)
from happysim.model.program_node import Preemptions, is_program
from happysim.spec.scenario import Scenario
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


@dataclass(frozen=True)
class FinerScenario(Scenario):
    """A scenario with these `options` among `FINER_OPTIONS`."""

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
        if tables.in_form is None or tables.first != world.numbers:
            return super()._in_form(world)
        # The cache of `in_form` may be shared with the search without the finer steps.
        build = inspect.unwrap(tables.in_form)

        @cache
        def in_form(form: str) -> World:
            with finer_steps(self.options):
                made: World = build(form)
            return made

        if not finer_options_in(tables):  # The function has returned a world that it keeps.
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
    """Return the kinds of finer steps that `scenario` has."""
    return scenario.options if isinstance(scenario, FinerScenario) else ()


def finer_options_in(tables: Tables) -> tuple[str, ...]:
    """Return the `finer_options` with which `tables` were built."""
    return next((process.site.finer_options for process in tables.processes), ())


def is_between_lines(scenario: Scenario, world: Any) -> bool:
    """Return whether `scenario` has preempted a thread in `world`, although no user asked for it.

    Such a thread may be halfway through an update under a lock, which no other thread can see.
    The searches of `finer_states.py` show such states anyway.
    """
    options = finer_options(scenario)
    if PREEMPTIONS not in options or EVERY_LINE in options or SEVERAL_PREEMPTIONS in options:
        return False
    return any(node.happysim_is_between_lines() for node in _programs_in(world))


def preemptions_in(world: Any) -> Preemptions:
    """Return the sum of the preemptions that the programs of `world` have got by default."""
    counts = [count for node in _programs_in(world) for count in node.happysim_preemptions()]
    begun = sum(count.begun for count in counts)
    ongoing = sum(count.ongoing for count in counts)
    return Preemptions(begun, ongoing)


def is_between_callbacks(world: Any) -> bool:
    """Return whether an event loop has stopped in `world` only so that properties see it."""
    return any(node.happysim_is_between_callbacks() for node in _programs_in(world))


def _programs_in(world: Any) -> Iterator[Any]:
    names = (name for name, kinds in world.node_classes.items() if any(map(is_program, kinds)))
    return map(world.__getitem__, names)
