"""What the engines ask of a property, to decide where and how it is checked."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, cast

from happysim.model.raised import Raised
from happysim.spec.judging.errors import PropertyError
from happysim.spec.judging.judged import Judged
from happysim.spec.judging.quiescence import (
    DIVERGENCE,
    FINDS_DEADLOCKS,
    has_wait_cycle_for,
    is_final_for,
    seeks_cycles,
)
from happysim.spec.judging.sort import Sort
from happysim.spec.liveness.fairness import Liveness
from happysim.spec.scenario import Scenario
from happysim.worlds.past import pasts_of


class Traits:
    """The base class of `Property`, whose fields these are."""

    sort: Sort
    function: Callable[..., Any]
    name: str
    liveness: Liveness

    def _scenario_with_needs(self, scenario: Scenario) -> Scenario:
        """Return the variant of `scenario` whose states have all that this property needs."""
        # They must hold the history variables ("pasts") that the function reads.
        scenario = scenario.keeping(pasts_of(self.function))
        # This sort is checked along with any other property, so it takes the scenario as it is.
        if self.sort is Sort.NO_RAISE:
            return scenario
        # Liveness needs daemons that run forever. For safety they end once they are idle.
        return scenario.with_endless_daemons(self.is_of_liveness)

    @property
    def is_of_liveness(self) -> bool:
        """True if this is a liveness property, which includes a monitor with `is_hot`."""
        if self.sort is Sort.MONITOR:
            return callable(getattr(self.function, "is_hot", None))
        return self.sort is Sort.EVENTUALLY

    @property
    def is_of_deadlock(self) -> bool:
        """For the engine: True for `no_deadlock`."""
        return FINDS_DEADLOCKS.of(self.function)

    @property
    def divergence(self) -> Any:
        """For the engine: the `Divergence` of `converges`, which compares replicas; else None."""
        return DIVERGENCE.of(self.function)

    def has_diverged(self, world: Any) -> bool:
        """For the engine: return whether the replicas of `converges` differ for good in `world`."""
        if self.divergence is None or self.divergence.continuations(world) is None:
            return False
        return cast("Judged", self).judge(world) is not None

    def seeks_cycles(self, tables: Any) -> bool:
        """For the engine: return whether `judge_cycles` must check each state of `tables`."""
        return seeks_cycles(cast("Judged", self), tables)

    def judge_cycles(self, world: Any) -> str | None:
        """For the engine: return the message of `no_deadlock` if handlers wait in a cycle."""
        prop = cast("Judged", self)
        return prop.judge(world) if has_wait_cycle_for(prop, world) else None

    def applies_to(self, world: Any) -> bool:
        """For the engine: return whether a `quiescent` property is checked in `world`."""
        return is_final_for(cast("Judged", self), world)

    def is_broken_by(self, raised: Raised) -> bool:
        """For the engine: return whether the exception of a handler or a program violates it."""
        return self.sort is Sort.NO_RAISE or (raised.is_deadlock and self.is_of_deadlock)

    def check_in_time(self) -> None:
        """For the engine: raise `PropertyError` if a single simulated run cannot check it."""
        if not self.liveness.can_simulate:
            raise PropertyError(
                f"{self.name} needs a search, such as by=bfs() or by=uniform(); in a simulation, "
                "use @eventually"
            )
