"""A guided replay whose timers get random delays, and not the recorded ones."""

from __future__ import annotations

from typing import Any

from happysim.sim.replay.guided import GuidedCluster, GuidedSimulation, GuidedTimers
from happysim.sim.runtime.cluster import Cluster
from happysim.sim.runtime.event_queue import EventQueue
from happysim.sim.runtime.recorder import Recorder
from happysim.sim.runtime.timers import Timers
from happysim.worlds.world import World


class _DrawnTimers(GuidedTimers):
    __slots__ = ()

    def set(self, name: str, low: int, span: int, now: int) -> None:
        Timers.set(self, name, low, span, now)


class _Cluster(GuidedCluster):
    timers_class = _DrawnTimers


class WithDrawnTimers(GuidedSimulation):
    """A replay that follows the recorded run in everything except the delays of timers."""

    def _new_cluster(
        self, world: World, event_queue: EventQueue, seed: int, link: Any, recorder: Recorder | None
    ) -> Cluster:
        return _Cluster(self._guide, world, event_queue, seed, recorder)
