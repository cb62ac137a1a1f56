"""Asks the search for dead states whether replicas agree, if the closure cannot say."""

from __future__ import annotations

from collections.abc import Hashable
from functools import partial

from happysim.model.choice import Choice
from happysim.spec.convergence.answers import Answer
from happysim.spec.convergence.replicas import Point, Replicas
from happysim.spec.liveness.continuation import Ending, Start
from happysim.spec.liveness.dead_states import RUNS, DeadStates, Trial
from happysim.spec.liveness.timed_continuation import timed_start
from happysim.step.local_step import FAILING
from happysim.worlds.world import World


def timed_answer(replicas: Replicas, point: Point, is_exhausted: bool) -> Answer:
    """Return `HELD` if a run in virtual time from `point` agrees, `FAILS` if it is dead.

    If a search of the prompt runs `is_exhausted` without an agreement, no long run is needed.
    """
    if _has_failing_node(replicas, point):
        return Answer.UNCLEAR
    dead = _dead_states(replicas)
    world = replicas.world(point)
    start = Start(world, partial(_Difference, replicas, world))
    try:
        if _recovers(dead, start):
            return Answer.HELD
        if is_exhausted or dead.stall(start, Trial()) is not None:
            return Answer.FAILS
        return Answer.UNCLEAR
    finally:
        replicas.steps_taken += dead.steps_taken


def agrees_in_virtual_time(replicas: Replicas, point: Point) -> bool:
    """Return whether a run from `point` whose timers keep their delays is seen to agree."""
    if _has_failing_node(replicas, point):
        return False
    dead = _dead_states(replicas)
    world = replicas.world(point)
    try:
        return _recovers(dead, Start(world, partial(_Difference, replicas, world)))
    finally:
        replicas.steps_taken += dead.steps_taken


def agrees_under_timing(replicas: Replicas, point: Point) -> bool:
    """Return whether some run from `point` that obeys the `Timing` is seen to agree."""
    dead = _dead_states(replicas)
    world = replicas.world(point)
    try:
        return dead.can_recover(timed_start(world, partial(_Difference, replicas, world)))
    finally:
        replicas.steps_taken += dead.steps_taken


def _has_failing_node(replicas: Replicas, point: Point) -> bool:
    return any(replicas.status(slot, state) == FAILING for slot, state in enumerate(point.states))


def _recovers(dead: DeadStates, start: Start) -> bool:
    runs = (dead.run(start, Trial(is_strict=True), seed) for seed in range(RUNS))
    return any(run.ending is Ending.RECOVERED for run in runs)


def _dead_states(replicas: Replicas) -> DeadStates:
    dead = DeadStates(replicas.steps.rule, "lasting", replicas.steps.duty)
    dead.steps = replicas.steps
    return dead


class _Difference:
    """Waits along a run from `world` while the replicas differ; see `Observer`."""

    memory: Hashable = None
    unmet = ""

    def __init__(self, replicas: Replicas, world: World) -> None:
        self._replicas = replicas
        self._values = [self._value(world, slot) for slot in range(len(world.cells))]
        self.wait: Hashable = None if replicas.are_equal(self._values) else True

    def see(self, world: World, choice: Choice) -> Ending | None:
        slot = world.tables.slot_of[choice.node]
        value = self._value(world, slot)
        if value != self._values[slot]:
            self._values[slot] = value
            self.wait = None if self._replicas.are_equal(self._values) else True
        return None

    def moved_to(self, world: World) -> _Difference:
        return _Difference(self._replicas, world)

    def _value(self, world: World, slot: int) -> int:
        if world.tables is self._replicas.tables:
            return self._replicas.value(slot, world.state_number(slot))
        return self._replicas.value_in(world, slot)
