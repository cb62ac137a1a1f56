"""Restricts the faults of a simulation to the kinds that a scenario declares."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import permutations
from math import inf

from happysim.content.prng import Random
from happysim.model.declared import Declared
from happysim.sim.faults import Fault, FaultTarget
from happysim.sim.faults.disk import LoseUnsynced
from happysim.sim.faults.network import Clog, Cut, Degrade, Echo, Partition, Reset
from happysim.sim.faults.node import Crash, Pause
from happysim.sim.nemesis import Randomly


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
    elif isinstance(fault, Reset):
        names = tuple(name for name in faults.droppable if name in (fault.among or (name,)))
        if faults.resets and (names or not faults.droppable):
            yield replace(fault, among=names or fault.among)
    elif isinstance(fault, Echo):
        if declared.duplicates:
            yield fault
    elif not isinstance(fault, LoseUnsynced) or faults.unsynced_loss:
        yield fault


def within_timing(
    plan: Randomly, declared: Declared, names: Sequence[str], until: float, random: Random
) -> Iterator[Randomly]:
    """Yield the `plan` of a usual fault within the timing and the budgets, if they allow it.

    The run has the nodes `names`, and faults for `until` seconds.
    """
    faults, fault, times = declared.faults, plan.fault, inf
    options = [*permitted(fault, declared)]
    if isinstance(fault, Pause):
        options, times = [Pause(each) for each in faults.crashable or ("",)], faults.pauses
        # Overlapping pauses of a node would be one longer pause.
        plan = replace(plan, in_turn=True, lasting_max_ns=declared.pause_max_ns)
    elif isinstance(fault, Crash):
        times = min(faults.crashes, faults.restarts or 0)
    elif isinstance(fault, Reset):
        times = faults.resets
    elif isinstance(fault, Clog | Echo):
        is_bounded = any(declared.latency_ns(*ends)[1] < inf for ends in permutations(names, 2))
        times = 0 if is_bounded else inf
    elif declared.must_arrive or declared.programs:
        # On other networks a cut only loses messages, which needs no budget.
        times = faults.cuts if getattr(fault, "one_way", False) else faults.partitions
    if options and times:
        every = max(plan.every, until / (2 * times))
        yield replace(plan, fault=random.choice(options), every=every, times_max=times)


def split_among(plan: Randomly, names: Sequence[str]) -> Iterator[Randomly]:
    """Yield a plan for each node in `names`. Together they crash as often as `plan` does."""
    assert isinstance(plan.fault, Crash)
    for name in names:
        yield replace(plan, fault=replace(plan.fault, node=name), every=plan.every * len(names))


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
