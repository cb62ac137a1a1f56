"""A node that records its clock at each tick, for tests of clocks and of slow nodes."""

from __future__ import annotations

from happysim.model.choice import Kind
from happysim.model.host import Host
from happysim.model.node import Node, on
from happysim.sim.runtime.event_queue import NS
from happysim.sim.simulation import Simulation
from happysim.worlds.world import World


class Watch(Node):
    """Records its clock each time that a one-second timer fires."""

    seen: list[int] = []

    def on_start(self, host: Host) -> None:
        host.set_timer("beat", seconds=1)

    @on.timer("beat")
    def beat(self, host: Host) -> None:
        self.seen.append(host.now)
        host.set_timer("beat", seconds=1)


def beats(*faults: object, seconds: float = 6) -> tuple[list[float], list[float]]:
    """Return the node's clock readings and the true times of its ticks, in seconds."""
    simulation = Simulation(World.of(Watch("n1")), faults=faults, trace=True)  # type: ignore[arg-type]
    simulation.run(seconds)
    times = [(each.at or 0) / NS for each in simulation.schedule if each.kind is Kind.FIRE]
    return [shown / NS for shown in simulation.world["n1"].seen], times
