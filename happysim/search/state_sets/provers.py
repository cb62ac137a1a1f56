"""Chooses the class of the search over sets of local states."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from happysim.search.state_sets.endless_growth import RunGrowth
from happysim.search.state_sets.prover import Prover
from happysim.search.vacuity.reached import Reached
from happysim.spec.property import Property
from happysim.spec.scenario import Bounds, Scenario


def prover_for(
    scenario: Scenario,
    properties: Sequence[Property],
    bounds: Bounds,
    no_raise: Property | None = None,
    reached: Reached | None = None,
    growth: Callable[[], RunGrowth] | None = None,
) -> Prover:
    """Return a `Prover` with these arguments, or a `RetryingProver` if a handler waits."""
    if not scenario.tables.has_waiting_handlers:
        return Prover(scenario, properties, bounds, no_raise, reached)
    # Only a model with handlers that wait may import their scheduler.
    from happysim.search.state_sets.retries.retrying_prover import RetryingProver  # noqa: PLC0415

    return RetryingProver(scenario, properties, bounds, no_raise, reached, growth)
