"""Liveness of Paxos: a value is chosen if one proposer is undisturbed, but a duel can livelock.

See Lamport, *Paxos made simple*, 2001, section 2.4. Rounds are not bounded here.
"""

from __future__ import annotations

from happysim import World, bounded, by_rank, eventually, must_break, patient
from happysim.protocols.paxos import Accepted, Promise, Rejected
from properties.paxos.safety import cluster
from properties.support.sizes import slow


def rivals(size: int = 3) -> World:
    return cluster(size, proposals=("x", "y"))


# The constraint keeps the search small. A cycle within it is still a cycle of the full system.
@bounded(within=lambda world: world["n3"].accepted is None and len(world.in_flight) <= 4)
def rivals_with_few_messages() -> World:
    return rivals()


@eventually(rivals, fair=patient("retry"))
def a_value_is_chosen(world: World) -> bool | str:
    return any(node.chosen is not None for node in world.nodes()) or "no value is chosen"


# Each proposer waits for all responses to its own attempt, but not for its rival's attempt.
two_of_two_duel = must_break(
    eventually(
        rivals,
        size=2,
        fair=patient("retry", awaits=[Promise, Accepted, Rejected]),
        view=by_rank("round", "round_seen"),
    )(a_value_is_chosen.function)
)
two_of_three_duel = slow(must_break(two_of_two_duel.over(rivals_with_few_messages)))
