"""`ProgramRun`: the base of the styles of adversarial run for a cluster of programs.

A style decides when each message arrives, and may decide when clients call. The run is a
`Simulation`, so it is validated, shrunk and replayed as a swarm's is.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, NamedTuple

from happysim.content.random_streams import floats
from happysim.sim.adversary.adversary import duration_near, one_of
from happysim.sim.faults import Fault
from happysim.sim.runtime.client import LiveClient
from happysim.sim.runtime.route import Route
from happysim.sim.simulation import LossRecordingSimulation

# The trouble lasts for at most this many steps after all programs but daemons have ended. The
# daemons then go on without faults.
_DAEMON_STEPS = 128


class Period(NamedTuple):
    """The part of a run that has trouble: from `begin` to `end` nanoseconds, or `steps_max` steps.

    The programs may have ended after `busy` nanoseconds. If there are `bursts`, each client spreads
    so many over the period, each of `calls` calls in a row. A healthy cluster is up at `started`.
    """

    begin: int
    end: int
    busy: int
    steps_max: int
    calls: int = 0
    bursts: int = 0
    started: int = 0


class _Route(Route):
    """A route whose delays, losses and duplicates its `run` decides."""

    run: ProgramRun

    def _choose_path(self) -> None:
        self._is_plain, self.fast_path = False, None

    def _send_slow_path(self, message: Any, operation: Any, now: int) -> None:
        if self.link is None or self.cuts:
            super()._send_slow_path(message, operation, now)
            return
        least, most = self.link.latency.min_ns, self.link.latency.max_ns
        delays = self.run.delays_of(self, message, least) if now < self.run.faults_until else None
        if delays == []:
            self._lose_randomly(message, operation)
        for number, each in enumerate([self._delay()] if delays is None else delays):
            if number:
                self._copied(message, operation)
            self._depart(message, operation, now + min(max(each, least), most))


class ProgramRun(LossRecordingSimulation):
    """A run within the world's timing and fault budgets, with trouble during `period`.

    `scales` are the programs' durations, up to the run's unit. If it `is_lossy`, datagrams are lost
    without a budget, so it shows neither a deadlock nor a missed goal.

    A style defines `draw_style` and `delays_of`, and may override `time_of_call`.
    """

    def __init__(
        self, scales: Sequence[int], period: Period, is_lossy: bool, world: Any, **rest: Any
    ) -> None:
        self._draw = draw = floats(rest["seed"], "adversary")
        self._pick: Callable[[Sequence[Any]], Any] = partial(one_of, draw=draw)
        self._duration = partial(duration_near, scales, draw)
        self._least, self._unit, self._is_lossy = scales[0], scales[-1], is_lossy
        self._period, self.faults_until = period, period.end
        self._declared, self.seed = world.tables.declared, rest["seed"]
        # The faults that never end, because the budget for their repair is used up.
        self._permanent, self._awaited = list[Fault](), list[Any]()
        self._daemon_steps = 0
        self.draw_style(world)
        # The part of the time between two bursts by which clients may be apart.
        self._spread = self._pick((0, 0.1, 1)) if period.bursts else 0
        super().__init__(world, **rest)
        # Clients that are scripts may need a daemon at any time.
        programs: list[Any] = [self.processes[name] for name in self._declared.programs]
        awaited = [each for each in programs if not each.kind.happysim_is_daemon]
        may_end = awaited != programs and len(self.nodes) == len(self.processes)
        self._awaited = awaited if may_end else []
        if is_lossy:  # A message that is late for ever keeps the run from being quiescent.
            self.event_queue.at(2**62, lambda *_: None)

    def draw_style(self, world: Any) -> None:
        """Draw the parameters of this run of `world`, before it starts."""
        raise NotImplementedError

    def delays_of(self, route: Route, message: Any, least: int) -> list[int]:
        """Return the latency of each copy of `message`, which needs `least`. It may have none."""
        raise NotImplementedError

    def time_of_call(self, client: str, made: int) -> int:
        """Return when `client`, which has `made` so many calls, makes its next one."""
        period = self._period
        burst, place = divmod(made, period.calls)
        if place:
            return 0
        between = (period.end - period.begin) // period.bursts
        return period.begin + int(between * (burst + self._spread * self._draw()))

    def _new_cluster(self, *arguments: Any) -> Any:
        cluster: Any = super()._new_cluster(*arguments)
        cluster.route_class = type("Route", (_Route,), {"run": self})
        for each in cluster.processes.values():
            if isinstance(each, LiveClient) and self._period.bursts:
                each.time_of_call = partial(self.time_of_call, each.name)
        return cluster

    def _step(self, *step: Any) -> None:
        super()._step(*step)
        if self._awaited and all(each.node.is_done for each in self._awaited):
            self._daemon_steps += 1
        is_over = self._daemon_steps > _DAEMON_STEPS
        if self.now < self.faults_until and (is_over or self.handled >= self._period.steps_max):
            self.faults_until, self.event_queue.stopped = self.now, True

    def run_with_faults(self, seconds: float) -> None:
        """Attack, and then end each fault that the budgets let end."""
        while self.broken is None and self.now < self.faults_until:  # A style may extend it.
            self._run_to(self.faults_until)
        if self.broken is None:
            self.use_declared_links()
            self.nemesis.end_where(lambda fault: all(fault is not e for e in self._permanent))
