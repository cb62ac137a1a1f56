"""Shorthands for stating that a property catches a buggy variant."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import wraps
from typing import Any

from happysim import Property, Scenario, World, bounded, must_break


def breaks(prop: Property, **variant: Any) -> Property:
    """Return `prop` marked as expected to fail, with the arguments `variant` for its scenario.

    Those arguments usually select a buggy class, as in `kind=ForgetsItsVote`.
    """
    return must_break(prop.over(prop.scenario, **variant))


def until_caught(scenario: Callable[..., World]) -> Callable[..., World]:
    """Return the simulated `scenario` with many more runs, for its buggy variants.

    The sample of a correct protocol is small, and catches a rare bug only with some seeds. More
    runs cost a buggy variant nothing, because the first violation ends them. The result keeps the
    name of `scenario`, which saved traces use.
    """

    @bounded(by=replace(Scenario(scenario).bounds.by, runs=500, workers=1))
    @wraps(scenario)
    def longer(**arguments: Any) -> World:
        return scenario(**arguments)

    return longer
