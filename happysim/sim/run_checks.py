"""Evaluates the properties of a simulation as it runs, and says what has ended it.

Three things end a run early, each by stopping the event queue:

- A step violates a property. Each process calls `_after_step`, which asks the `StepChecker`.
  A fault step that no process takes, such as a cut, calls `_after_fault`.
- Time alone violates a property that reads `world.now`. The queue calls `_after_wait` for that.
- A handler raises. Its process keeps the exception in `raised`, and stops the queue itself.

Before the user's call returns, `_update_broken` puts that cause into `broken`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from happysim.model.choice import Kind
from happysim.model.program_node import ProgramNode
from happysim.model.raised import Raised
from happysim.model.script import Operation
from happysim.sim.controls import Controls
from happysim.sim.nemesis import Nemesis
from happysim.sim.runtime.cluster import Cluster
from happysim.sim.runtime.event_queue import seconds_text
from happysim.sim.runtime.node import LiveNode
from happysim.sim.runtime.recorder import Recorder
from happysim.sim.runtime.world import LiveWorld
from happysim.sim.step_checker import StepChecker
from happysim.spec.convergence.answers import Answers
from happysim.spec.evidence import RunObserver
from happysim.spec.property import Property, Sort
from happysim.worlds.world import World


class RunChecks(Controls):
    """The base class of `Simulation`. Until `_begin_checks`, only its recorder sees the steps."""

    nemesis: Nemesis

    def __init__(
        self,
        world: World,
        cluster: Cluster,
        recorder: Recorder | None,
        properties: Sequence[Property],
    ) -> None:
        super().__init__(world, cluster, recorder)
        cluster.keeps_lingering = bool(properties) and not world.tables.has_programs
        self.world = LiveWorld(self.cluster)
        self.broken: tuple[Property, str] | None = None
        # The properties that report a deadlock and an exception, if they are to be checked.
        self._deadlock = next((prop for prop in properties if prop.is_of_deadlock), None)
        self._no_raise = next((prop for prop in properties if prop.sort is Sort.NO_RAISE), None)
        self._checker: StepChecker | None = None
        self._nemesis_watches = False
        # For the engine: it is shown each step, if there are properties.
        self.observer: RunObserver | None = None
        self._install_step_callback()

    def _begin_checks(self, properties: Sequence[Property]) -> None:
        """Check the current state, and let the checker and the nemesis see each further step."""
        self._nemesis_watches = self.nemesis.watches_steps
        if properties:
            # It gives `on_wait` to the event queue as soon as some property reads the time.
            self._checker = StepChecker(
                self.cluster, self.world, properties, on_wait=self._after_wait
            )
            self.after_fault = self._after_fault
        self._install_step_callback()
        if self._checker is not None:
            self._checker.check_initial()
        self._update_broken()

    def _answers_on_convergence(self) -> Answers | None:
        """Return how many states had each answer for `converges`, if any was checked."""
        return self._checker.answers if self._checker and self._checker.answers else None

    def _install_step_callback(self) -> None:
        """Let the processes call `_after_step`, unless nobody watches: the run is faster then."""
        wanted = self._checker is not None or self.recorder is not None or self._nemesis_watches
        for live in self.processes.values():
            live.observe = self._after_step if wanted else None

    def _after_step(
        self, kind: Kind, process: Any, source: str, what: Any, operation: Operation | None
    ) -> None:
        """Report the step that the live node or client `process` has just taken.

        `what` is its message, timer or action. A message has a `source`, and may belong to a
        client's `operation`. A step that has raised leads to no state, so it is only recorded.
        """
        if self.observer is not None and process.raised is None:
            self.observer.step(self.world)
        if self.recorder is not None:
            self.recorder.step(kind, process, source, what, operation)
        if self._checker is not None and process.raised is None:
            self._checker.after(kind, process)
            if self._checker.violation is not None:
                self.event_queue.stopped = True
        # Some faults wait until their node takes a step.
        is_watched = self._nemesis_watches and isinstance(process, LiveNode)
        if is_watched and not (kind.is_fault or process.crashing):
            self.nemesis.after_step(process.name)

    def _after_fault(self) -> None:
        """Check the properties that read the network or the time, after a fault step."""
        checker = self._checker
        if checker is None:  # A validation has seen the violation, and takes the remaining steps.
            return
        has_raised = any(live.raised for live in self.processes.values())
        if checker.violation is None and not has_raised:
            checker.after_fault()
            if checker.violation is not None:
                self._update_broken()

    def _after_wait(self) -> None:
        """Check the properties that read the time, which has passed without a step."""
        if self._checker is not None:
            self._checker.after_wait()
            if self._checker.violation is not None:
                self.note(Kind.WAIT, "")  # Waiting is the last step of the counterexample.
                self.event_queue.stopped = True

    def _update_broken(self) -> None:
        """Record the violation or exception that stopped the run, if any."""
        if self._checker is not None and self._checker.violation is not None:
            self.broken = self._checker.violation
        for live in self.processes.values():
            if live.raised is not None and self.broken is None:
                self.broken = self._property_violated_by(live.raised), live.raised.reason
        self.event_queue.stopped = self.broken is not None

    def _property_violated_by(self, raised: Raised) -> Property:
        """Return the property that reports `raised`. Raise `HandlerRaised` if there is none."""
        if raised.is_deadlock and self._deadlock is not None:
            return self._deadlock
        if self._no_raise is None:
            raise raised.error(f"at {seconds_text(self.now)} s: {raised}")
        return self._no_raise

    def _check_end(self) -> None:
        """Look for a deadlock of programs, and evaluate the properties of a whole run."""
        has_programs = self.initial_world.tables.has_programs
        if has_programs and self.broken is None and self.cluster.is_terminal:
            # Nothing can happen any more, so a program that still waits fails as if it had raised.
            for live in self.nodes:
                node = live.node
                live.raised = node.happysim_deadlock() if isinstance(node, ProgramNode) else None
            self._update_broken()
        if self._checker is not None and self.broken is None:
            self._after_wait()
            self._checker.check_final()
            self._update_broken()
