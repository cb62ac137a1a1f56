"""Re-executes a run so that a debugger sees exactly one call of the user's code for each step."""

from __future__ import annotations

import enum
from contextlib import AbstractContextManager, suppress
from functools import partial
from importlib import import_module
from typing import Any, Protocol, cast

from happysim.content.freeze import Frozen, thaw
from happysim.errors import HappysimError, ProtocolError
from happysim.model.choice import Choice, Kind
from happysim.model.program_node import is_program
from happysim.model.script import LiveScript
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.rejecting_sandbox import RejectingSandbox
from happysim.search.run_checker import checker_of
from happysim.search.schedule import Run
from happysim.spec.property import Property, PropertyError
from happysim.step.local_step import NEW, Event, ScriptState
from happysim.step.process import NodeProcess
from happysim.step.rerun_handler import repeat_guard, repeat_handler
from happysim.step.script_process import ScriptProcess
from happysim.trace.changes import event_in
from happysim.worlds.step_lookup import is_skipped, take_again
from happysim.worlds.world import World

_RUN_CODE = (Kind.DELIVER, Kind.FIRE, Kind.ACT, Kind.START, Kind.RESTART, Kind.INVOKE)
_INSTANCES = "happysim.programs.observing.instances"


class Part(enum.Enum):
    """The kind of user code that is running. `HANDLER` includes client scripts."""

    GUARD = enum.auto()
    HANDLER = enum.auto()
    PROGRAM = enum.auto()
    PROPERTY = enum.auto()


class Observer(Protocol):
    """Receives a notification whenever the user's code runs."""

    def during(self, step: int, part: Part) -> AbstractContextManager[object]:
        """Return a context manager to wrap one call of user code in `step`; 0 is the start."""

    def on_thread(self) -> None:
        """Prepare a thread of a program. Called in that thread before it runs the user's code."""


class Repetition:
    """Re-executes `run` and checks `prop` on it, notifying `observer` of each call of user code.

    The instances in `programs`, which is None if there are none, stay alive until `close`.
    `diverged` is the step at which a program behaved differently, with the reason.
    """

    def __init__(self, run: Run, prop: Property | None, observer: Observer) -> None:
        self.run, self.prop, self.observer = run, prop, observer
        self.programs: Any = None
        if run.world.tables.has_programs:
            self.programs = import_module(_INSTANCES).Instances(observer.on_thread)
        self.diverged: tuple[int, str] | None = None
        self._scripts: dict[str, LiveScript] = {}

    def repeat(self) -> None:
        """Execute all steps of the run, or those up to the first that diverges."""
        worlds, during = self.run.worlds, self.observer.during
        self._start(worlds[0])
        # A liveness property is checked on the cycle as a whole, and not step by step.
        is_checked = self.run.cycle is None
        checker = checker_of(self.prop if is_checked else None)
        with suppress(PropertyError), during(0, Part.PROPERTY):  # The verdict reports the error.
            checker.first(worlds[0])
        for step, choice in enumerate(self.run.schedule, 1):
            if choice.kind in _RUN_CODE:
                self._take(step, choice)
            if self.diverged:
                return
            if step < len(worlds) and not is_skipped(choice, worlds[0]):
                with suppress(PropertyError), during(step, Part.PROPERTY):
                    checker.step(worlds[step - 1], choice, worlds[step])
        if len(worlds) > len(self.run.schedule):
            with suppress(PropertyError), during(len(worlds) - 1, Part.PROPERTY):
                checker.last(worlds[-1])

    def close(self) -> None:
        """Discard the programs and client scripts."""
        if self.programs:
            self.programs.close()
        for live in self._scripts.values():
            RejectingSandbox("").run(live.close)

    def _start(self, world: World) -> None:
        observed = partial(self.observer.during, 0, Part.HANDLER)
        for slot, process in enumerate(world.tables.processes):
            state = _state(world, slot)
            if isinstance(process, ScriptProcess):
                live = self._scripts[process.name] = LiveScript(process.script)
                with observed():
                    process._sandbox.run(live.start)
                for answer in state.answers:  # The scenario has taken steps with `after`.
                    process._sandbox.run(live.answer, thaw(answer))
            elif state.status != NEW and not is_program(process.kind):
                with suppress(ProtocolError):  # It reads a clock, so only `after` can start it.
                    repeat_handler(process, process.initial(), Event("start"), "", observed)

    def _take(self, step: int, choice: Choice) -> None:
        world = self.run.worlds[step - 1]
        tables, has_raised = world.tables, step == len(self.run.worlds)
        slot = tables.slot_of[choice.node]
        process, state = tables.processes[slot], _state(world, slot)
        event = Event(choice.kind.value) if slot in tables.joint else event_in(world, choice)
        try:
            if isinstance(process, ScriptProcess):
                if has_raised or _has_advanced(state, _state(self.run.worlds[step], slot)):
                    for answer in process.answers_in(state, event, choice.choosing):
                        self._answer(step, process, answer)
            elif is_program(process.kind):
                self._resume(step, world, choice)
            else:
                self._call(step, process, state, event, choice)
        except HappysimError as error:
            if not has_raised:
                self.diverged = step, str(error)
        except (exception_or_panic(), SystemExit):
            # A guard or a script has raised, which is how the run ends.
            if not has_raised:
                raise

    def _resume(self, step: int, world: World, choice: Choice) -> None:
        module, caches = import_module(_INSTANCES), cast("Any", world.tables.programs).caches
        try:
            for cache, move in module.moves_in(caches.values(), partial(take_again, world, choice)):
                self.programs.repeat(cache, move, self.observer.during(step, Part.PROGRAM))
        except module.Diverged as error:
            self.diverged = step, str(error)

    def _call(
        self, step: int, process: NodeProcess, state: Any, event: Event, choice: Choice
    ) -> None:
        if choice.kind is Kind.ACT:
            with self.observer.during(step, Part.GUARD):
                repeat_guard(process, state, choice.what)
        observed = partial(self.observer.during, step, Part.HANDLER)
        has_raised = step == len(self.run.worlds)
        repeat_handler(process, state, event, choice.choosing, observed, has_raised)

    def _answer(self, step: int, process: ScriptProcess, answer: Frozen) -> None:
        with self.observer.during(step, Part.HANDLER):
            process._sandbox.run(self._scripts[process.name].answer, thaw(answer))


def _state(world: World, slot: int) -> Any:
    return world.tables.states[slot].values[world.state_number(slot)]


def _has_advanced(before: ScriptState, after: ScriptState) -> bool:
    return len(after.answers) > len(before.answers)
