"""The values of replicas as numbers, and their steps once the updates have stopped."""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable
from copy import copy
from functools import cache, partial
from itertools import combinations
from typing import Any, NamedTuple

from happysim.content.json_form import frozen_form
from happysim.content.uncompared import first_uncompared
from happysim.errors import ScenarioError
from happysim.spec.continuation_rule import ContinuationRule
from happysim.spec.convergence.caches import Copy, agree, compared_parts, has_lost_entries
from happysim.spec.convergence.method_runs import is_wake_event
from happysim.spec.convergence.stopped_updates import StepsWithoutUpdates
from happysim.spec.convergence.updates import IsReplica, Source, Updates
from happysim.spec.liveness.continuation import Outcome
from happysim.step.local_step import UP, Event
from happysim.step.process import NodeProcess
from happysim.worlds.tables.rows import Cell
from happysim.worlds.tables.surcharges import CHECK, SMALL_CALL
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# In place of the local state of a process that takes no part, or of the value of one without any.
ABSENT = -1
# The work of a step whose outcomes are cached; see `search/runs/work.py`.
_STEP_WORK = 3


class AccessorError(ScenarioError):
    """The `value=` of `converges` has raised, as opposed to a handler."""


class Subject(NamedTuple):
    """What is compared: the nodes whose class `is_replica`.

    `read` returns the value of a node and whether that is a cache, or () unless it is a live
    replica.
    """

    read: Callable[[Any], tuple[Any, ...]]
    is_replica: IsReplica


class Point(NamedTuple):
    """The local state of each process, and the messages in flight in their order of arrival.

    The `fault_state` is kept only if there is an assumption, which may read it.
    """

    states: tuple[int, ...]
    flight: tuple[int, ...] = ()
    fault_state: int = 0


class Replicas:
    """The processes of the tables of `rule`, with the values of `subject`, without the `updates`.

    Attributes:
        steps: Their other steps. Use them inside `Tables.using_up(True)`.
        steps_taken: The number of steps that all runs have taken.
        has_written: Whether a timer or an action has changed its own replica's value in some run.
        is_causal: Whether `tables` stand for a causal network, so that no message may overtake.
    """

    def __init__(
        self,
        rule: ContinuationRule,
        subject: Subject,
        updates: Updates | None,
        also_stopped: frozenset[Source] = frozenset(),
    ) -> None:
        self.tables = rule.tables
        self.subject = subject
        self.updates = updates
        self.also_stopped = also_stopped
        stopped = also_stopped
        if updates is not None:
            stopped |= updates.sources(self.tables, subject.is_replica)
        self.steps = StepsWithoutUpdates(rule, subject.is_replica, stopped)
        self.steps_taken = 0
        self.has_written = False
        self.is_causal = False
        self.value = cache(self._value)
        self.status = cache(self._status)
        self._uncompared = cache(self._uncompared_in)
        self._reads = 0
        self._numbers: dict[Hashable, int] = {}
        self._copies: list[Copy] = []

    def over(self, tables: Tables) -> Replicas:
        """Return the same replicas in other `tables`."""
        return Replicas(
            self.steps.rule.over(tables), self.subject, self.updates, self.steps.sources
        )

    def with_steps(self, steps: StepsWithoutUpdates) -> Replicas:
        """Return replicas that take only `steps`. They share the numbers of the values."""
        other = copy(self)
        other.steps = steps
        other.steps_taken = 0
        other._reads = 0
        return other

    @property
    def work(self) -> int:
        """The work of all steps and reads so far, without the surcharges of `tables`."""
        return _STEP_WORK * self.steps_taken + SMALL_CALL * self.steps.calls + CHECK * self._reads

    def events(self, slot: int, state: int) -> Collection[Event]:
        """Return the timers, actions and requests that process `slot` has left in `state`."""
        return () if state == ABSENT else self.steps.events(slot, state)

    def wakes(self, slot: int, state: int) -> list[Event]:
        """Return the `events` by which a handler goes on that was started or woken."""
        if not self.steps.runs.at(slot, state):
            return []
        return list(filter(is_wake_event, self.events(slot, state)))

    def possible_outcomes(self, point: Point, slot: int, cause: int | Event) -> list[Outcome]:
        """Return the outcomes of `cause` at `point` that the assumption allows.

        If `cause` is a message, `point` lacks it.
        """
        outcomes = self.steps.outcomes(slot, point.states[slot], cause)
        if self.steps.rule.assumption is None:
            return outcomes
        # A client that takes no part counts as being in its first state.
        states = [0 if state == ABSENT else state for state in point.states]
        is_possible = partial(self.steps.is_possible, states, slot)
        return [
            (effect, sent)
            for effect, sent in outcomes
            if is_possible(effect, (*point.flight, *sent), point.fault_state)
        ]

    def values(self, states: Iterable[int]) -> tuple[int, ...]:
        """Return the number of the value in each of the local `states`."""
        return tuple([self.value(slot, state) for slot, state in enumerate(states)])

    def value_in(self, world: World, slot: int) -> int:
        """Return the number of the value at `slot` of `world`, which may have other tables."""
        process = world.tables.processes[slot]
        if not isinstance(process, NodeProcess):
            return ABSENT
        self._reads += 1
        try:
            value = self.subject.read(world[process.name])
        except ScenarioError as error:
            raise AccessorError(str(error)) from error.__cause__ or error
        if not value:
            return ABSENT
        number = self._numbers.setdefault(frozen_form(value), len(self._numbers))
        if number == len(self._copies):
            self._copies.append(Copy(*value))
        return number

    def are_equal(self, numbers: Iterable[int]) -> bool:
        """Return whether the values with these `numbers` are equal, but for what caches lack."""
        copies = [self._copies[number] for number in dict.fromkeys(numbers) if number != ABSENT]
        return all(agree(one, other) for one, other in combinations(copies, 2))

    def is_of_cache(self, number: int) -> bool:
        """Return whether the value with this `number` is that of a cache."""
        return number != ABSENT and self._copies[number].is_cache

    def has_lost_entries(self, old: int, new: int) -> bool:
        """Return whether the value with the number `new` is `old` without some or all entries."""
        if ABSENT in (old, new):
            return False
        return has_lost_entries(self._copies[old].value, self._copies[new].value)

    def is_expiry(self, old: int, new: int) -> bool:
        """Return whether a cache whose value goes from `old` to `new` only loses entries."""
        return self.is_of_cache(old) and self.has_lost_entries(old, new)

    def uncompared(self, numbers: Iterable[int]) -> str:
        """Return a part in which the equal values with these `numbers` differ, or "".

        A part that `allows=` accepts does not count.
        """
        distinct = [number for number in dict.fromkeys(numbers) if number != ABSENT]
        parts = (self._uncompared(one, other) for one, other in combinations(distinct, 2))
        return min(filter(None, parts), default="")

    def _uncompared_in(self, one: int, other: int) -> str:
        first, second = compared_parts(self._copies[one], self._copies[other])
        return first_uncompared(first, second, self.tables.allows)

    def world(self, point: Point) -> World:
        """Return `point` as a world without a partition."""
        cells = self.tables.cells_of(point.states, point.flight)
        return World(self.tables, cells, point.fault_state, -1)

    def _value(self, slot: int, state: int) -> int:
        if state == ABSENT:
            return ABSENT
        cell = self.tables.cells[slot].number(Cell(state, ()))
        return self.value_in(World(self.tables, (cell,) * len(self.tables.names), 0, -1), slot)

    def _status(self, slot: int, state: int) -> str:
        return getattr(self.tables.states[slot].values[state], "status", UP)
