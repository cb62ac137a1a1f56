"""A fault that crashes all nodes at once, to test that state survives on disk alone."""

from __future__ import annotations

from collections.abc import Container
from dataclasses import dataclass

from happysim.content.prng import Random
from happysim.sim.faults import End, Fault, FaultTarget


@dataclass(frozen=True)
class Blackout:
    """Crashes all live nodes at once. When it ends, those that are still down restart."""

    def check(self, simulation: FaultTarget) -> None:
        """Do nothing, because this fault names no node that could be missing."""

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        return self if any(each.is_up for each in simulation.nodes) else None

    def begin(self, simulation: FaultTarget) -> End:
        names = [each.name for each in simulation.nodes if each.is_up]
        for name in names:
            simulation.crash(name)

        def restart() -> None:
            for name in names:
                if not simulation.node(name, str(self)).is_up:
                    simulation.restart(name)

        return restart

    def spares(self, simulation: FaultTarget, names: Container[str]) -> bool:
        return not any(each.name in names for each in simulation.nodes)
