"""Strict replay of a timed trace: each choice happens in a simulation at its recorded time."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from happysim.errors import ScheduleError
from happysim.model.choice import Choice
from happysim.model.timer import is_wake
from happysim.sim.given_times import Seconds
from happysim.sim.scripted import replay_in_time
from happysim.sim.simulation import Simulation
from happysim.spec.property import Property, Sort
from happysim.trace.file.format import Step, Trace, TraceError
from happysim.trace.file.resolve import resolve, start_of, with_saved_draws
from happysim.trace.file.rules import with_old_wakes


@dataclass(frozen=True)
class StrictReplay:
    """The result of a strict replay: the simulation, up to the violation if there is one."""

    trace: Trace
    prop: Property
    run: Simulation

    @property
    def broken(self) -> bool:
        """True if the property is violated, or if a `reachable` one is reached."""
        if self.prop.sort is Sort.REACHABLE:
            return self.prop in self.run.reached
        return self.run.broken is not None

    @property
    def reason(self) -> str:
        """The property's failure message, or "" if it is not violated."""
        return "" if self.run.broken is None else self.run.broken[1]


def replay_trace(
    trace: Trace,
    root: Path,
    *,
    timers: Mapping[str, tuple[Seconds, Seconds | None]] | None = None,
) -> StrictReplay:
    """Replay the choices of a timed `trace` at their recorded times, in a simulation.

    `timers` overrides the range of seconds of each named timer. An `eventually` property is checked
    at the end. A trace lacks the deliveries that change nothing, so no timer counts as overdue.
    Raises `TraceError` as `resolve` does, if the trace has no times, and if a choice cannot happen
    at its time.
    """
    schedule = tuple(_choice(trace, step) for step in trace.steps)
    prop = with_saved_draws(resolve(trace, root), trace)
    older = with_old_wakes(prop, start_of(trace, prop))
    names_a_wake = any(is_wake(choice.what) for choice in schedule)
    replay = partial(_replayed, trace, schedule, timers)
    if older is None or names_a_wake:
        return replay(prop)
    with suppress(TraceError):  # It may be of a release whose steps had the woken handlers.
        if (strict := replay(prop)).broken:
            return strict
    return replay(older)


def _replayed(
    trace: Trace,
    schedule: tuple[Choice, ...],
    timers: Mapping[str, tuple[Seconds, Seconds | None]] | None,
    prop: Property,
) -> StrictReplay:
    world = start_of(trace, prop)
    try:
        run = replay_in_time(world, schedule, prop, timers=timers, complete=False)
    except ScheduleError as error:
        raise TraceError(f"{trace.source}: {error}") from error
    return StrictReplay(trace, prop, run)


def _choice(trace: Trace, step: Step) -> Choice:
    where = f"{trace.source}, line {step.line}"
    if step.at is None:
        raise TraceError(
            f"{where}: `{step.choice}` has no time, and so cannot be replayed in time; "
            "`happysim realise` finds times for an untimed trace"
        )
    choice = Choice.parse(step.choice, step.at)
    if choice is None:
        raise TraceError(f"{where}: `{step.choice}` is no choice")
    return choice
