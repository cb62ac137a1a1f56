"""Policies: which runs of a scenario are looked at, and in which order. A policy is a value.

All have one method, `explore`, whatever layer they belong to. To add one, write its file, export it
from `happysim`, import it in `front/policies.py`, and test it. One that searches worlds lies in
`search/`, one that makes runs in virtual time in `sim/`, one that asks a solver in `smt/`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Protocol, TypeVar

from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario


class Policy(Protocol):
    """The interface of a search strategy, as passed to `by=`.

    A policy with the attribute `judges_runs = False` is not given `monitor` and `eventually`
    properties. The built-in liveness search checks those instead.
    """

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """Check `properties` over `scenario` within `bounds`, and return the report.

        If `progress` is given, call it periodically with an object that has the attributes
        `worlds`, `steps` and `depth`.
        """


_Maker = TypeVar("_Maker", bound=Callable[..., Policy])

# What makes a policy, by name: for whoever lets people choose one, as the command line does.
POLICIES: dict[str, Callable[..., Policy]] = {}


def register_policy(make: _Maker) -> _Maker:
    """Register `make`, a function that returns a `Policy`, so that `--by` accepts its name."""
    POLICIES[make.__name__] = make
    return make
