"""The property that the history of a scenario's clients is linearizable."""

from __future__ import annotations

from typing import Any

from happysim.content.wrong_calls import explained
from happysim.spec.linearizability import Outcome, linearize
from happysim.spec.linearizability.commands import as_commands
from happysim.spec.linearizability.frontier import Frontiers
from happysim.spec.linearizability.timeouts import Deadlines
from happysim.spec.objects import SequentialObject, StateMachine, as_object
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import ScenarioLike, scenario_of
from happysim.worlds.world import World


@explained
def linearizable(
    scenario: ScenarioLike,
    object: SequentialObject | StateMachine,
    name: str = "",
    *,
    late_effects: bool = True,
    **arguments: Any,
) -> Property:
    """Return the property that the clients' history is linearizable in every state.

    Each completed operation must appear to take effect atomically between its call and its response
    (Herlihy and Wing 1990). An open operation may take effect at any later time, or never.

    Args:
        scenario: The scenario, as for `always`.
        object: The sequential specification, such as `Register()`. Any state machine with `initial`
            and `apply` works.
        name: The name of the property.
        late_effects: If False, a call that timed out takes effect before its client's next call, or
            never.
        arguments: Keyword arguments for the scenario.
    """
    kind = type(object).__name__
    object = as_object(object)
    frontiers = Frontiers(object)

    def fits(world: World) -> bool | str:
        history = world.history
        try:
            if (late_effects or not Deadlines(history)) and frontiers.fit(history):
                return True
        except Exception:
            # `linearize` unwraps requests, and takes the model's exceptions as rejections.
            if as_commands(history.events, object) is None:
                raise
        found = linearize(history, object, late_effects=late_effects)
        if found.outcome is Outcome.LINEARIZABLE:
            return True
        return str(found.explanation)

    fits.__name__ = name or f"linearizable_{kind}"
    fits.__doc__ = f"Every history is linearizable with respect to {kind}."
    fits.__module__ = getattr(scenario, "__module__", "")
    return Property(Sort.LINEARIZABLE, scenario_of(scenario, arguments), fits)
