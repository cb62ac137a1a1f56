"""Adds `partial_sends=1` to a scenario, so that a crash may leave a broadcast partial.

The scenario keeps its policy and its bounds, except for fewer runs in the small sample.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import wraps
from typing import Any

from happysim import World
from happysim.spec.scenario import Scenario
from happysim.worlds.tables.renumber import renumber, with_faults
from properties.support.sizes import sized


def with_partial_sends(
    scenario: Callable[..., World], module: str, name: str, runs: int | None = None
) -> Callable[..., World]:
    """Return `scenario` with `partial_sends=1`, so that a crash may cut a broadcast short.

    Saved traces look the result up as `name` in `module`. `runs` is the number of random runs if
    HAPPYSIM_SAMPLES=small.
    """

    @wraps(scenario, assigned=["__doc__"])
    def partial(**arguments: Any) -> World:
        world = scenario(**arguments)
        faults = replace(world.tables.faults, partial_sends=1)
        return renumber(world, with_faults(world.tables, faults), loose=True)

    partial.__module__ = module
    partial.__name__ = partial.__qualname__ = name
    if runs is not None:
        bounds = Scenario(scenario).bounds
        smaller = replace(bounds, by=replace(bounds.by, runs=runs))
        partial.happysim_bounds = sized(smaller, bounds)
    return partial
