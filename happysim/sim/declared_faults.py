"""Restricts the faults of a simulation to the kinds that a scenario declares."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from happysim.content.prng import Random
from happysim.model.declared import Declared
from happysim.sim.faults import Fault, FaultTarget
from happysim.sim.faults.disk import LoseUnsynced
from happysim.sim.faults.network import Cut, Degrade, Echo, Partition
from happysim.sim.faults.node import Crash


def permitted(fault: Fault, declared: Declared) -> Iterator[Fault]:
    """Yield `fault` restricted to what is `declared`, or nothing if that forbids it.

    A crash may become several, one for each node that can crash. Delays, pauses and clock faults
    need no declaration.
    """
    faults = declared.faults
    if isinstance(fault, Crash):
        # Every simulated crash is followed by a restart.
        names = (faults.crashable or (fault.node,)) if faults.crashes and faults.restarts else ()
        down_max = min(fault.down_max, faults.down_max)
        yield from (Crash(name, down_max) for name in names if fault.node in ("", name))
    elif isinstance(fault, Cut):
        yield from _cuts(fault, declared)
    elif isinstance(fault, Degrade):
        yield replace(fault, link=declared.restricted(fault.link))
    elif isinstance(fault, Echo):
        yield from [fault] * declared.duplicates
    elif not isinstance(fault, LoseUnsynced) or faults.unsynced_loss:
        yield fault


def _cuts(fault: Fault, declared: Declared) -> Iterator[Fault]:
    faults = declared.faults
    if declared.cuts_one_way:
        yield fault
    elif faults.partitions and isinstance(fault, Partition) and not fault.one_way:
        if not faults.splits:
            yield fault
        elif not fault.sides:
            yield OneOfSplits(tuple(map(tuple, faults.splits)))


@dataclass(frozen=True)
class OneOfSplits(Cut):
    """A partition that cuts one of `sides` off from the other nodes."""

    sides: tuple[tuple[str, ...], ...]

    def check(self, simulation: FaultTarget) -> None:
        simulation.check_names([name for side in self.sides for name in side], "Faults(splits=...)")

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        side = random.choice(self.sides)
        return Partition(side, [each.name for each in simulation.nodes if each.name not in side])
