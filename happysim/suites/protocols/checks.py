"""Turns plain functions and monitor classes into the checks of a case."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.suites.suite import Check


def checks_of(
    decorator: Callable[[Scenario], Callable[[Any], Property]], *bodies: Any, **named: Any
) -> dict[str, Check]:
    """Turn predicates into a `Case`'s checks, by applying a `decorator` such as `always`.

    Each of `bodies` is listed under its own name, and each of `named` under its keyword. An example
    is `checks_of(always, log_matching, safety=_all_of_them)`.
    """

    def check(body: Any) -> Check:
        return lambda scenario: decorator(scenario)(body)

    return {name: check(body) for name, body in ({e.__name__: e for e in bodies} | named).items()}
