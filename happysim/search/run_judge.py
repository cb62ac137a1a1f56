"""Judges of one property along one run: of its worlds, its steps, its end, or all of it in turn."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from happysim.content.names import Name
from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import FreezeError
from happysim.model.choice import Choice, Kind
from happysim.spec.property import Property, PropertyError, Sort, noted
from happysim.spec.refinement import initial_violation, refinements_in
from happysim.worlds.history import Call, History
from happysim.worlds.program_forms import stuck_in
from happysim.worlds.view_class import ComparedByState
from happysim.worlds.world import World

# A copy of what a monitor remembers takes as long as a few choices.
KEPT_EVERY = 16
_IMMUTABLE = (Name, Call, History, World, ComparedByState)


def snapshot_of(monitor: Any) -> Snapshot:
    """Return the state of `monitor`, to compare and to copy. May raise `FreezeError`."""
    snapshot = Snapshot.of(monitor, is_own=True, leaves=_IMMUTABLE)
    if snapshot.uncopied:
        name = type(monitor).__name__
        raise FreezeError(f"{name} holds a {snapshot.uncopied}, which cannot be copied")
    return snapshot


def moves_a_process(choice: Choice) -> bool:
    """False for what befalls the network alone, of which a monitor does not hear."""
    return bool(choice.node) and choice.kind not in (Kind.DROP, Kind.DUPLICATE)


class RunJudge:
    """Judges one property along one run; this one judges nothing."""

    def first(self, world: World) -> str | None:
        return None

    def step(self, before: World, choice: Choice, after: World) -> str | None:
        return self.first(after)

    def last(self, world: World) -> str | None:
        return None


@dataclass
class _WorldJudge(RunJudge):
    prop: Property

    def first(self, world: World) -> str | None:
        if self.prop.sort is Sort.QUIESCENT and not self.prop.applies_to(world):
            return None
        return self.prop.judge(world)


@dataclass
class _StepJudge(RunJudge):
    prop: Property

    @cached_property
    def _starts(self) -> set[str]:
        return {*map(str, self.prop.scenario.worlds.values())}

    def first(self, world: World) -> str | None:
        # Shrinking and the search near a trace also begin in the middle of a run.
        if not any(refinements_in(self.prop)) or str(world) not in self._starts:
            return None
        try:
            return initial_violation(self.prop, world)
        except PropertyError as error:
            return noted(error, world)

    def step(self, before: World, choice: Choice, after: World) -> str | None:
        return self.prop.judge(before, after)


@dataclass
class _LastJudge(RunJudge):
    """Demands of a run what must have become true by its end."""

    prop: Property

    def last(self, world: World) -> str | None:
        return self.prop.judge(world)


class _StuckJudge(RunJudge):
    def last(self, world: World) -> str | None:
        return stuck_in(world)


class _MonitorJudge(RunJudge):
    def __init__(self, prop: Property) -> None:
        self.prop, self.watch = prop, prop.function()

    def first(self, world: World) -> str | None:
        said = (self._ask(world, name) for name in world.tables.names)
        return next((wrong for wrong in said if wrong is not None), None)

    def step(self, before: World, choice: Choice, after: World) -> str | None:
        return self._ask(after, choice.node) if moves_a_process(choice) else None

    def _ask(self, world: World, name: str) -> str | None:
        try:
            return self.prop.ask(self.watch, world, name)
        except PropertyError as error:
            return noted(error, world)


class ResumableMonitor(RunJudge):
    """A monitor along a run, of which copies are kept: by the number of choices it has seen.

    It may begin with such a copy, which stays as it is.
    """

    def __init__(self, prop: Property, seen: int = 0, watch: Snapshot | None = None) -> None:
        self.judge = _MonitorJudge(prop)
        self.kept: dict[int, Snapshot] = {}
        self.seen = seen
        if watch is not None:
            self.judge.watch = watch.copy()

    def first(self, world: World) -> str | None:
        return None if self.seen else self.judge.first(world)

    def step(self, before: World, choice: Choice, after: World) -> str | None:
        self.seen += 1
        said = self.judge.step(before, choice, after)
        if self.seen % KEPT_EVERY == 0:
            with suppress(FreezeError):
                self.kept[self.seen] = snapshot_of(self.judge.watch)
        return said


def judge_of(prop: Property | None) -> RunJudge:
    """Who judges a property along one run; without a property, nobody has anything to say."""
    if prop is None:
        return RunJudge()
    if prop.sort is Sort.NO_RAISE:
        return _StuckJudge()
    if prop.sort is Sort.MONITOR:
        return _MonitorJudge(prop)
    if prop.sort is Sort.STEP_ALWAYS:
        return _StepJudge(prop)
    return _LastJudge(prop) if prop.sort is Sort.EVENTUALLY else _WorldJudge(prop)
