"""Multi-leader replication, proved from the initial state by `state_sets()`.

Anti-entropy runs without limit. docs/verification.md has the sizes.
"""

from __future__ import annotations

from happysim import World, bounded
from happysim.proofs import state_sets
from happysim.protocols.multi_leader import MultiLeaderNode, Put
from properties.multi_leader import safety as multi_leader
from properties.multi_leader.safety import leaders_and_clients, losing
from properties.support.sizes import slow

LEADERS = ("a", "b", "c")


@slow
@bounded(by=state_sets())
def concurrent_writes(kind: type[MultiLeaderNode] = MultiLeaderNode) -> World:
    """Two of three leaders get a write to the same key, and a message may be lost."""
    requests = {"a": (Put("k", "x"),), "b": (Put("k", "y"),)}
    faults = losing(1, *LEADERS)
    return leaders_and_clients(
        requests, leaders=LEADERS, kind=kind, network="unordered", faults=faults
    )


converges = multi_leader.converges.over(concurrent_writes)
monotonic = multi_leader.monotonic.over(concurrent_writes)
unique_dots = multi_leader.unique_dots.over(concurrent_writes)

concurrent_writes_are_siblings = multi_leader.concurrent_writes_are_siblings.over(concurrent_writes)
