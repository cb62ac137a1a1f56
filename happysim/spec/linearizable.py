"""The property that the history of a scenario's clients is linearizable."""

from __future__ import annotations

from typing import Any

from happysim.content.wrong_calls import explained
from happysim.spec.linearizability import Outcome, linearize
from happysim.spec.linearizability.commands import as_commands
from happysim.spec.linearizability.frontier import Frontiers
from happysim.spec.linearizability.timeouts import Deadlines
from happysim.spec.objects import SequentialObject, StateMachine, as_object, kind_of
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.property_marks import READS_CALLS, ReadsCalls
from happysim.spec.remote_operations import operations_of
from happysim.spec.scenario import ScenarioLike, scenario_of
from happysim.worlds.clients import client_of_lane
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
            and `apply` works. A built-in one also takes remote methods that are named for its
            operations, such as `read()` and `write(value)`.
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
        if not late_effects:
            _reject_overlaps(world)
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
    READS_CALLS.put(fits, ReadsCalls(operations_of(object), kind_of(object), object))
    return Property(Sort.LINEARIZABLE, scenario_of(scenario, arguments), fits)


def _reject_overlaps(world: World) -> None:
    for lane, _ in world.history.lanes:
        client = client_of_lane(lane, world)
        if client != lane.partition("~")[0]:
            raise PropertyError(
                f"linearizable(late_effects=False): the calls of {client} overlap, so a call has "
                "no next one; leave that argument out, or make one call at a time"
            )
