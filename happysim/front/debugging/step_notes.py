"""Collects what a replay shows under each step: its output and the watched expressions."""

from __future__ import annotations

import sys
from collections import defaultdict
from collections.abc import Sequence
from contextlib import AbstractContextManager, closing
from dataclasses import dataclass, field
from importlib import import_module
from typing import Any, NamedTuple

from happysim.content.plain_text import plain
from happysim.front.debugging.output_tap import OutputTap
from happysim.model.program_step import Written
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.rejecting_sandbox import without_randomness
from happysim.search.schedule import Run
from happysim.spec.property import Property
from happysim.worlds.world import World

_CRASHED = "the handler ran to its end here, but its effects after the crash are discarded"


class Watched(NamedTuple):
    """An expression in one state: the `repr` of its `value`, or the `error` that it raised."""

    expression: str
    value: str | None
    error: str | None

    def __str__(self) -> str:
        outcome = f"= {self.value}" if self.error is None else f"raised {self.error}"
        return f"{self.expression} {outcome}"


@dataclass
class StepNotes:
    """The output and the watched values of a run, by step number; 0 is the initial state."""

    output: dict[int, list[Written]] = field(default_factory=dict)
    watched: dict[int, list[Watched]] = field(default_factory=dict)

    def lines(self) -> dict[int, list[str]]:
        """Return the lines to print under each step."""
        found: dict[int, list[str]] = defaultdict(list)
        for step, written in self.output.items():
            found[step] += [plain(f"{each.stream}: {each.text}") for each in written]
        for step, values in self.watched.items():
            found[step] += [line for each in values for line in plain(f"watch: {each}").split("\n")]
        return {step: [line.expandtabs() for line in found[step]] for step in sorted(found)}

    def fields(self) -> dict[str, Any]:
        """Return the output and the watched values as lists of records for `--json`."""
        return {
            name: [{"step": step, **each._asdict()} for step in sorted(by) for each in by[step]]
            for name, by in (("output", self.output), ("watches", self.watched))
        }


@dataclass
class _Recorder:
    tap: OutputTap
    stops: bool

    def during(self, step: int, part: object) -> AbstractContextManager[None]:
        return self.tap.recording(step, self.stops)

    def on_thread(self) -> None:
        """Do nothing, because the output of all threads is intercepted already."""


def notes_on(
    run: Run, prop: Property, tap: OutputTap, watches: Sequence[str] = (), stops: bool = True
) -> StepNotes:
    """Return the output of each step of `run`, and the values of the expressions `watches`.

    The run is repeated if it produced output while `tap` was active. Breakpoints in the user's code
    are skipped unless `stops`. Raises `DebuggerQuit`.
    """
    notes = StepNotes()
    if tap.was_used:
        notes.output = _output(run, prop, tap, stops)
    for step, world in enumerate(run.worlds if watches else ()):
        notes.watched[step] = [_watched(each, world, prop) for each in watches]
    return notes


def output_of_adopted(run: Run) -> dict[int, list[str]]:
    """Return the lines that the steps of `run` print and log, if its nodes have adopted objects.

    A run with programs or external nodes is not repeated for that.
    """
    kinds = [kind for each in run.worlds[0].node_classes.values() for kind in each]
    is_costly = run.world.tables.has_programs or any(kind.happysim_external for kind in kinds)
    if is_costly or not any(kind.happysim_adopts for kind in kinds):
        return {}
    with OutputTap() as tap:
        output = _output(run, None, tap, stops=False)
    return StepNotes(output).lines() if tap.was_used else {}


def _output(
    run: Run, prop: Property | None, tap: OutputTap, stops: bool
) -> dict[int, list[Written]]:
    module = import_module("happysim.front.debugging.repetition")  # asyncio is slow to load.
    with closing(module.Repetition(run, prop, _Recorder(tap, stops))) as repetition:
        repetition.repeat()
    output = tap.take()
    for step, choice in enumerate(run.schedule, 1):
        if choice.crashing and step in output:
            output[step].append(Written("note", _CRASHED))
    if repetition.diverged:
        step, why = repetition.diverged
        text = f"later output is missing, because repeating this step diverged: {why}"
        output.setdefault(step, []).append(Written("note", text))
    return output


def _watched(expression: str, world: World, prop: Property) -> Watched:
    names: dict[str, Any] = {}
    for module in (prop.scenario.function.__module__, prop.module):
        names |= getattr(sys.modules.get(module), "__dict__", {})
    try:
        names |= {each.name: each for each in world.nodes()} | {"world": world}
        return Watched(
            expression, without_randomness(lambda: repr(eval(expression, names)))(), None
        )
    except (exception_or_panic(), SystemExit) as error:
        return Watched(expression, None, f"{type(error).__name__}: {error}")
