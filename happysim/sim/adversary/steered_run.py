"""`SteeredRun`: a simulation whose faults and calls wait for conditions, as in a scripted test."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from happysim.model.draws import PACE, Draw, Pace
from happysim.model.script import Choose
from happysim.sim.loss_recording import LossRecordingSimulation
from happysim.sim.runtime.client import LiveClient
from happysim.sim.runtime.cluster import Cluster
from happysim.sim.runtime.event_queue import ns_of
from happysim.sim.runtime.host import LiveHost
from happysim.worlds.world import World

# A time that no run reaches, in nanoseconds.
_NEVER = 2**62


class OutOfSteps(Exception):
    """A `SteeredRun` has had its steps. The function that steers it must end its faults."""


class _Violated(Exception):
    """The run has violated a property."""


class _SteeredClient(LiveClient):
    """A client whose sleeps last as long as they may, and whose choices give the `option`."""

    option = 0

    def start(self) -> None:
        self.time_of_call = lambda calls: _NEVER
        super().start()

    def _pick(self, request: Choose) -> int:
        return self.option


class _SteeredCluster(Cluster):
    client_class = _SteeredClient


class SteeredRun(LossRecordingSimulation):
    """A run whose period of faults is the call `steer(run)`, for up to `steps_max` steps.

    That function advances the run with `wait`, and injects faults through `nemesis`. The run
    records them as any other does, so it is validated, shrunk and replayed without the function.
    """

    _cluster_class = _SteeredCluster
    has_planned_ends = False

    def __init__(
        self, steer: Callable[[SteeredRun], None], steps_max: int, world: World, **options: Any
    ) -> None:
        self._steer = steer
        self._steps_max = steps_max
        self._awaited: Callable[[], object] | None = None
        super().__init__(world, **options)

    def run_with_faults(self, seconds: float) -> None:
        """Steer the run. After a violation, its replays get `seconds` more to reach that."""
        try:
            self._steer(self)
        except _Violated:
            self.faults_until = self.now + ns_of(seconds)
        else:
            self.faults_until = self.now

    def wait(self, seconds: float, until: Callable[[], object] = bool) -> bool:
        """Run for `seconds`, or to the first step after which `until()` is true. Return if it is.

        It does not return after a violation, and raises `OutOfSteps` after the last step.
        """
        self._update_broken()
        if self.broken is None and not until():
            self._awaited = until
            self.run(seconds)
            self._awaited = None
        if self.broken is not None:
            raise _Violated
        if self.handled >= self._steps_max:
            raise OutOfSteps
        return bool(until())

    def wake(self, client: str, option: int) -> None:
        """End the sleep of `client`, which then chooses the option with the index `option`."""
        live = self.processes[client]
        assert isinstance(live, _SteeredClient)
        live.option = option
        self.event_queue.at(self.now, live.wake_for_call, live.script.number)

    def _after_step(self, kind: Any, process: Any, *rest: Any) -> None:
        super()._after_step(kind, process, *rest)
        if self._awaited is None or self.event_queue.stopped or process.raised is not None:
            return
        if self.handled >= self._steps_max or self._awaited():
            self.event_queue.stopped = True


class _PromptHost(LiveHost):
    __slots__ = ()

    def _given_value(self, wanted: Draw) -> int | None:
        if wanted.site == PACE.site:
            return self._note_draw(wanted, int(Pace.MERGED))
        return super()._given_value(wanted)


class _PromptCluster(_SteeredCluster):
    host_class = _PromptHost


class PromptRun(SteeredRun):
    """A steered run in which no thread of a program is delayed or preempted; see `Pace.MERGED`.

    It takes fewer steps, and goes as planned more often. But no crash loses a program's writes.
    """

    _cluster_class = _PromptCluster
