"""Under a `Timing`, clients of the lock server may trust their clocks. Zones prove that.

A client believes in its lock for 9 s from its request, and the lease lasts 10 s from the grant. So
the lock is exclusive at any latency if 9 (1 + drift) < 10 (1 - drift), which is drift < 1/19.
"""

from __future__ import annotations

from happysim import Faults, LockServer, Timing, World, always, bfs, bounded, reachable
from properties.lock.bugs.leases import TrustingClient
from properties.support.sizes import slow


@slow
@bounded(by=bfs())
def trusting_clients(
    kind: type[TrustingClient] = TrustingClient,
    drift: float = 0.052,
    latency: float | None = None,
    crashes: int = 0,
    pause: float | None = None,
) -> World:
    """Two clients that ask once. The server may crash, or else a client may pause that long."""
    faults = Faults(crashes=crashes, crashable=("lock",))
    if pause is not None:
        faults = Faults(pauses=1, pause_max=pause, crashable=("c1", "c2"))
    nodes = LockServer("lock", lease_seconds=5.0), kind("c1"), kind("c2")
    return World.of(*nodes, faults=faults, timing=Timing(latency=(0, latency), drift=drift))


@always(trusting_clients)
def mutual_exclusion(world: World) -> bool:
    """At most one client believes that it holds the lock."""
    return not all(client.believes for client in world.nodes(TrustingClient))


@reachable(trusting_clients)
def the_second_holder_believes(world: World) -> bool:
    return world["lock"].token == 2 and world["c1"].is_late and world["c2"].believes


mutual_exclusion_despite_a_short_pause = mutual_exclusion.over(trusting_clients, drift=0, pause=0.9)
