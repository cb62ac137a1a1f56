"""The price of a handler call, from the size of a state; see `work.py`."""

from __future__ import annotations

from happysim.worlds.world import World

# The work of a handler call, for each unit of `call_cost`.
CALL = 8
# A new handler call, in cached steps that a shrinker replays.
_REPLAYED_CALL = 8
# It costs one more for this many values in the node's state, which is thawed and frozen again.
_VALUES_PER_STEP = 8
# The factor on the average call of a world with a traitor, whose initial state does not yet show
# its other states.
_WITH_TRAITOR = 2
# An ordinary simulated step takes as long as the snapshot of an adopted object of this size.
_ADOPTED_VALUES_PER_STEP = 128


def call_cost(world: World) -> int:
    """Return the cost of calling a handler of the largest process of `world`, in replayed steps."""
    tables = world.tables
    slots = range(len(world.cells))
    sizes = (tables.surcharges.state_size(slot, world.state_number(slot)) for slot in slots)
    cost = _REPLAYED_CALL + max(sizes, default=0) // _VALUES_PER_STEP
    if any(node.kind.happysim_is_traitor for node in tables.nodes):
        return _WITH_TRAITOR * cost
    return cost


def simulated_step_cost(world: World) -> int:
    """Return the cost of a step in a simulation from `world`, in ordinary simulated steps.

    A simulation keeps its nodes alive, so only an adopted or connected object makes steps slow.
    """
    tables = world.tables
    slots = (tables.slot_of[node.name] for node in tables.nodes if node.kind.happysim_adopts)
    sizes = (tables.surcharges.state_size(slot, world.state_number(slot)) for slot in slots)
    return max(1, max(sizes, default=0) // _ADOPTED_VALUES_PER_STEP)
