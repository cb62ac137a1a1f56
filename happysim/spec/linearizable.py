"""The property that the history of a scenario's clients is linearizable."""

from __future__ import annotations

from typing import Any

from happysim.spec.linearizability import Outcome, linearize
from happysim.spec.linearizability.frontier import Frontiers
from happysim.spec.linearizability.timeouts import LastMoments
from happysim.spec.objects import SequentialObject, as_object
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import ScenarioLike, scenario_of
from happysim.worlds.world import World


def linearizable(
    scenario: ScenarioLike,
    object: SequentialObject,
    name: str = "",
    *,
    late_effects: bool = True,
    **arguments: Any,
) -> Property:
    """The history of the scenario's clients is linearizable with respect to a sequential object.

    `answers_are_atomic = linearizable(two_clients, Register())`. Herlihy and Wing 1990: each
    completed operation takes effect at one moment between its call and its answer; an open one
    takes effect at some later moment, or never. Without `late_effects`, one that its client gave up
    does so before the next call of that client, or never.
    """
    kind = type(object).__name__
    object = as_object(object)
    frontiers = Frontiers(object)

    def fits(world: World) -> bool | str:
        history = world.history
        if (late_effects or not LastMoments(history)) and frontiers.fit(history):
            return True
        found = linearize(history, object, late_effects=late_effects)
        if found.outcome is Outcome.LINEARIZABLE:
            return True
        return str(found.explanation)

    fits.__name__ = name or f"linearizable_{kind}"
    fits.__doc__ = f"Every history fits a sequential {kind}."
    fits.__module__ = getattr(scenario, "__module__", "")
    return Property(Sort.LINEARIZABLE, scenario_of(scenario, arguments), fits)
