"""Checkers of one property along one run: on its states, its steps or its end, or by a monitor."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property

from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import FreezeError
from happysim.model.choice import Choice, Kind
from happysim.search.half_made_updates import is_half_made, may_see_half_made_updates
from happysim.spec.judging.errors import collect_or_raise
from happysim.spec.judging.monitor_snapshot import snapshot_of
from happysim.spec.judging.quiescence import livelock_in
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.refinement import initial_violation, refinements_in
from happysim.worlds.program_forms import deadlock_in
from happysim.worlds.world import World

# Steps between snapshots of a monitor. A snapshot takes as long as a few steps.
KEPT_EVERY = 16


def moves_a_process(choice: Choice) -> bool:
    """Return whether monitors see `choice`. They do not see faults of the network alone."""
    return bool(choice.node) and choice.kind not in (Kind.DROP, Kind.DUPLICATE, Kind.RESET)


class RunChecker:
    """Checks one property along one run. This base class accepts every run."""

    def first(self, world: World) -> str | None:
        return None

    def step(self, before: World, choice: Choice, after: World) -> str | None:
        return self.first(after)

    def last(self, world: World) -> str | None:
        return None


@dataclass
class _StateChecker(RunChecker):
    prop: Property

    def first(self, world: World) -> str | None:
        if self.prop.sort is Sort.QUIESCENT and not self.prop.applies_to(world):
            return None
        return self.prop.judge(world)

    def last(self, world: World) -> str | None:
        # Only the last state is continued, because that is slow, and a deadlock may follow.
        return None if self.prop.scenario.loose else livelock_in(self.prop, world)


class _PreemptedChecker(_StateChecker):
    """Checks an invariant also while threads are preempted, but not in a half-made update."""

    def step(self, before: World, choice: Choice, after: World) -> str | None:
        wrong = self.first(after)
        return None if wrong is None or is_half_made(self.prop, before, after) else wrong


@dataclass
class _StepChecker(RunChecker):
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
            return collect_or_raise(error, world)

    def step(self, before: World, choice: Choice, after: World) -> str | None:
        return self.prop.judge(before, after)


@dataclass
class _FinalStateChecker(RunChecker):
    """Checks a property only in the last state of a run."""

    prop: Property

    def last(self, world: World) -> str | None:
        return self.prop.judge(world)


class _DeadlockChecker(RunChecker):
    def last(self, world: World) -> str | None:
        return deadlock_in(world)


class _MonitorChecker(RunChecker):
    def __init__(self, prop: Property) -> None:
        self.prop, self.monitor = prop, prop.function()

    def first(self, world: World) -> str | None:
        messages = (self._ask(world, name) for name in world.tables.names)
        return next((wrong for wrong in messages if wrong is not None), None)

    def step(self, before: World, choice: Choice, after: World) -> str | None:
        return self._ask(after, choice.node) if moves_a_process(choice) else None

    def _ask(self, world: World, name: str) -> str | None:
        try:
            return self.prop.ask(self.monitor, world, name)
        except PropertyError as error:
            return collect_or_raise(error, world)


class ResumableMonitor(RunChecker):
    """Runs a monitor along a run, and saves `snapshots` of it, keyed by the number of steps seen.

    To resume after `seen` steps, pass the `snapshot` from there. It is not modified.
    """

    def __init__(self, prop: Property, seen: int = 0, snapshot: Snapshot | None = None) -> None:
        self.checker = _MonitorChecker(prop)
        self.snapshots: dict[int, Snapshot] = {}
        self.seen = seen
        if snapshot is not None:
            self.checker.monitor = snapshot.copy()

    def first(self, world: World) -> str | None:
        return None if self.seen else self.checker.first(world)

    def step(self, before: World, choice: Choice, after: World) -> str | None:
        self.seen += 1
        message = self.checker.step(before, choice, after)
        if self.seen % KEPT_EVERY == 0:
            with suppress(FreezeError):
                self.snapshots[self.seen] = snapshot_of(self.checker.monitor)
        return message


def checker_of(prop: Property | None) -> RunChecker:
    """Return the checker of `prop` along one run. Without a property, it accepts every run."""
    if prop is None:
        return RunChecker()
    if prop.sort is Sort.NO_RAISE:
        return _DeadlockChecker()
    if prop.sort is Sort.MONITOR:
        return _MonitorChecker(prop)
    if prop.sort is Sort.STEP_ALWAYS:
        return _StepChecker(prop)
    if may_see_half_made_updates(prop):
        return _PreemptedChecker(prop)
    return _FinalStateChecker(prop) if prop.sort is Sort.EVENTUALLY else _StateChecker(prop)
