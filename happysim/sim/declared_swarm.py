"""Swarm testing for the portfolio, restricted to the faults that the scenario declares.

Pauses are always allowed, because a search treats them as delays. So is loss on an unordered
network. Crashes, resets and duplicates are only injected if declared. Runs are limited by
events instead of seconds, so a run ends even if its time does not advance.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from happysim.content.prng import Random
from happysim.model.choice import Choice
from happysim.model.link import Link
from happysim.sim.faults.network import Clog, Partition, Reset
from happysim.sim.faults.node import Crash, Pause
from happysim.sim.nemesis import At, Randomly
from happysim.sim.runtime.event_queue import NS
from happysim.sim.runtime.run_surcharge import RunSurcharge
from happysim.sim.simulation import Simulation
from happysim.sim.swarm import Menu, Swarm
from happysim.spec.property import Property, Sort
from happysim.worlds.world import World

_WARM_UP_EVENTS = 100
_CRASHES_MAX = 4


class _SearchSimulation(Simulation):
    """A simulation whose runs are all runs of the untimed search."""

    _drives_object_clocks = False


class DeclaredSwarm:
    """Simulates `world` under random configurations of the faults that it declares.

    Raises `ScenarioError` if the world cannot be simulated. `surcharge` is that of all runs.
    """

    def __init__(self, world: World, no_raise: Property, seed: int) -> None:
        self.world, self.no_raise = world, no_raise
        calm = _SearchSimulation(world, properties=[no_raise])
        self.surcharge = 0
        self._advance(calm, _WARM_UP_EVENTS)
        self.names = [live.name for live in calm.nodes]
        self.pace = max((live.host.longest_delay for live in calm.nodes), default=0) / NS or 1.0
        menu: Menu = (("pauses", Pause()), ("clogs", Clog()))
        if world.tables.network.kind == "ordered":
            self.swarm = Swarm(seed, menu=menu, loss_max=0.0)
        else:
            self.swarm = Swarm(seed, menu=(*menu, ("partitions", Partition())))

    def run(
        self, number: int, events: int, properties: Sequence[Property]
    ) -> tuple[list[Property], list[Choice]]:
        """Simulate run `number` for a budget of `events` events.

        Return the properties that it violates or reaches, and its schedule without times. Both are
        empty if there is no such property.
        """
        made = self._simulated(number, events, properties, trace=False)
        found = [each for each in properties if each in made.reached]
        if made.broken is not None:
            found.append(made.broken[0])
        if not found:
            return [], []
        schedule = self._simulated(number, events, properties, trace=True).schedule
        return found, [replace(each, at=None) for each in schedule if not each.kind.is_timed]

    def _simulated(
        self, number: int, events: int, properties: Sequence[Property], trace: bool
    ) -> Simulation:
        tables = self.world.tables
        knobs = self.swarm.drawn(number, self.pace, tables.topology.is_default, forgets=False)

        def link(given: Link) -> Link:
            drawn = given if knobs.link is None else knobs.link(given)
            return drawn if tables.network.kind == "duplicating" else drawn.with_(duplicate=0.0)

        # In the untimed replay a lost message is still in flight, so the state is not quiescent.
        checked = [each for each in properties if each.sort is not Sort.QUIESCENT]
        simulation = _SearchSimulation(
            self.world,
            seed=knobs.seed,
            properties=[*checked, self.no_raise],
            faults=[
                *knobs.faults,
                *self._crashes(Random(knobs.seed, "crashes")),
                *self._resets(knobs.seed),
            ],
            link=link,
            trace=trace,
        )
        self._advance(simulation, events)
        return simulation.finish()

    def _resets(self, seed: int) -> Iterator[Randomly]:
        """Yield a plan for resets right after steps, if the scenario has a budget for them."""
        faults = self.world.tables.faults
        if faults.resets:
            every = self.pace * (1 << Random(seed, "resets").below(8)) / 8
            reset = Reset(among=tuple(faults.droppable))
            yield Randomly(reset, every, at_work=True, times_max=faults.resets)

    def _crashes(self, random: Random) -> Iterator[At]:
        """Yield crashes that do not overlap, within the scenario's fault budgets."""
        faults, now = self.world.tables.faults, 0.0
        for before in range(random.below(int(min(faults.crashes, _CRASHES_MAX)) + 1)):
            now += self.pace * (1 + random.below(16 << random.below(8))) / 8
            lasting = self.pace * (1 + random.below(16)) / 8
            crash = Crash(random.choice(faults.crashable or self.names), faults.down_max)
            yield At(now, crash, lasting if before < (faults.restarts or 0) else None)
            now += lasting

    def _advance(self, simulation: Simulation, events: int) -> None:
        surcharge = RunSurcharge(self.world.tables, simulation.nodes)
        for event in range(events):
            if surcharge.is_too_high or not simulation.step():
                break
            if surcharge.is_due(event):
                surcharge.measure(event, simulation.judged)
        self.surcharge += surcharge.total
