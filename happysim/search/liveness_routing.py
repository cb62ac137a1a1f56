"""Routes monitors and liveness properties from a strategy's `explore` to the liveness search."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import wraps
from importlib import import_module
from typing import Any, TypeVar, cast

from happysim.spec.policy import capabilities
from happysim.spec.property import Property, PropertyError
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario

_Explore = TypeVar("_Explore", bound=Callable[..., Report])


def routes_liveness(explore: _Explore) -> _Explore:
    """Decorate a strategy's `explore`, so that it passes monitors and liveness to their own search.

    A user's strategy may hand any property to a built-in one, which would otherwise ignore these.
    """

    @wraps(explore)
    def routed(
        self: Any,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        if not any(prop.sort.is_of_runs for prop in properties):
            return explore(self, scenario, properties, bounds, progress)
        if capabilities(self).liveness_search is None:
            raise PropertyError(
                f"{type(self).__name__} has no liveness_search, so it cannot check monitors and "
                "liveness properties; declare one, or check them in its own explore()"
            )

        def search(some: Sequence[Property], given: Bounds) -> Report:
            return cast(Report, given.by.explore(scenario, some, given, progress))

        # Imported late, because that module imports the strategies.
        dispatch = import_module("happysim.search.liveness.dispatch").search_with_liveness
        return cast(Report, dispatch(properties, replace(bounds, by=self), search))

    return cast(_Explore, routed)
