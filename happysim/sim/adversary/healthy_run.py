"""A run of programs without faults, which shows their time scales and when their cluster is up.

The scales are the programs' sleeps and timeouts, and their silence before the first message.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from contextlib import suppress
from functools import partial
from typing import Any

from happysim.errors import HandlerRaised
from happysim.model.note import LATE_POLLS
from happysim.sandbox.intercept import patched
from happysim.sim.error_counterexample import noted_errors
from happysim.sim.loss_recording import LossRecordingSimulation
from happysim.sim.runtime.client import LiveClient
from happysim.sim.runtime.event_queue import NS, ns_of
from happysim.sim.single_run import start_of
from happysim.spec.run_log import current_log
from happysim.spec.scenario import Scenario
from happysim.spec.suite import STARTUP, Startup, may_oversleep
from happysim.worlds.world import World

# The steps after which a run ends, or stops waiting for its cluster.
STEPS_MAX = 10_000
# The steps of a probe without a `Startup`, and those after which its start is over.
PROBE_STEPS, _START_STEPS = 300, 60
_SCALE_MIN, SCALE_MAX = 1_000_000, 2**50  # a millisecond and 13 days, in nanoseconds
# In timeouts: how long a cluster may take to come up, and how long it is then watched.
_START_MAX, _WATCHED = 70, 2
# Given the number of a client's earlier calls, returns the time of its next one.
Pace = Callable[[int], int]


class PacedRun(LossRecordingSimulation):
    """A simulation whose clients call at the times that `pace` gives, unless that is None."""

    def __init__(self, pace: Pace | None, world: Any, **rest: Any) -> None:
        self._pace = pace
        super().__init__(world, **rest)

    def _new_cluster(self, *arguments: Any) -> Any:
        cluster = super()._new_cluster(*arguments)
        for each in cluster.processes.values():
            if isinstance(each, LiveClient):
                each.time_of_call = self._pace
        return cluster


def time_of_call(timeout: int, made: int) -> int:
    """Pace the clients of a healthy run. They slow down, so that they outlast a long start."""
    time = 0
    for _ in range(made):
        time += max(timeout, time) // 4
    return time


def healthy_run(world: World, startup: Startup | None) -> PacedRun:
    """Return a new run of `world` for a `Probe`."""
    return PacedRun(partial(time_of_call, ns_of(startup.timeout)) if startup else None, world)


def has_overslept(run: PacedRun) -> bool:
    """Return whether a poll in `run` was longer than its program had asked for."""
    programs = run.initial_world.tables.programs
    return programs is not None and any(
        note.detail == LATE_POLLS for note in programs.approximations()
    )


@patched()
def probe_of(scenario: Scenario) -> Probe:
    """Return the measurements of `scenario`: those of its suite if they fit, or else its own."""
    startup = STARTUP.of(scenario.function)
    if startup and startup.shared_probe:
        shared: Probe = startup.shared_probe(may_oversleep(scenario))
        return shared
    probes: dict[Hashable, Probe] = current_log().probes
    key = id(scenario.function), repr(scenario.arguments)
    if key not in probes:
        probes[key] = Probe(healthy_run(start_of(scenario, 0)[1], startup), startup)
    return probes[key]


class Probe:
    """The measurements of a `healthy_run`, which it advances. All times are in nanoseconds.

    Attributes:
        has_clients: Whether the run has clients.
        has_overslept: Whether a poll was longer than its program had asked for.
        timeout: That of the `Startup`, or 0 without one.
        poll: Likewise its `poll_seconds`.
        started: When the start was over. With a `Startup`, that is when the cluster was up, and 0
            if it never was.
        start_steps: The steps until the cluster was up, or 0.
        end: When the run was stopped, or its programs ended.
        rate: The steps per nanosecond, or 0 if the programs ended.
        scales: The time scales, in rising order.
    """

    @patched()
    def __init__(self, run: PacedRun, startup: Startup | None) -> None:
        self.timeout = ns_of(startup.timeout) if startup else 0
        self.poll = ns_of(startup.poll_seconds) if startup else 0
        self.started = self.start_steps = self._silence = 0
        self._delays = {self.timeout}
        self.has_clients = any(isinstance(e, LiveClient) for e in run.cluster.processes.values())
        with suppress(HandlerRaised, *noted_errors(run)):  # A real run will report it.
            if startup:
                self._await_cluster(run, startup)
            else:
                while run.handled < PROBE_STEPS and self._step(run, SCALE_MAX):
                    self.started = run.now if run.handled <= _START_STEPS else self.started
        self.end = run.now
        self.has_overslept = has_overslept(run)
        goes_on = startup is not None or run.handled >= PROBE_STEPS
        self.rate = run.handled / (1 + run.now) if goes_on else 0.0
        found = [e for e in sorted({self._silence, *self._delays}) if _SCALE_MIN <= e <= SCALE_MAX]
        self.scales = [*{(ns * ns).bit_length(): ns for ns in found}.values()] or [NS // 10]

    def _await_cluster(self, run: PacedRun, startup: Startup) -> None:
        while not startup.is_up(run.world):
            if run.handled >= STEPS_MAX or not self._step(run, _START_MAX * self.timeout):
                return
        self.started, self.start_steps = run.now, run.handled
        if self.started > self.timeout:
            self._delays.add(self.started)
        end = self.started + _WATCHED * self.timeout
        while run.handled < max(PROBE_STEPS, self.start_steps + _START_STEPS):
            if not self._step(run, end):
                run.run((end - run.now) / NS)
                break

    def _step(self, run: PacedRun, limit: int) -> bool:
        """Take the next step and note its scales. Return False if there is none up to `limit`."""
        if (run.event_queue.next_at or 0) > limit or not run.step():
            return False
        if not self._silence and any(run.routes()):
            self._silence = run.now
        for live in run.nodes:
            of_program = getattr(live.node, "happysim_delays", None)
            self._delays.update(of_program() if of_program else [live.host.longest_delay])
        return True
