"""Observes which steps write, because `updates=` may be missing or incomplete.

A write is no repair: a second `add` of a lost item makes two carts equal, but the user need not add
it. So a state passes only by a run without the steps that may write:

- Every step of a client.
- An action that changes its own replica's value, or that was seen to write (`observed_writers`).
- A timer that was seen to write. If it changes its own value otherwise, it may replay a buffer.
- Without `updates=`, every action, and a timer that does either or that belongs to no replica.

Such a step may also be a repair, so a difference that only it ends is undecided, and not a failure.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from happysim.errors import HappysimError, InternalError, NoClock
from happysim.model.actions import action_name
from happysim.model.timer import name_of
from happysim.spec.continuation_rule import ContinuationRule
from happysim.spec.convergence.prompt_run import GivenUp, PromptRun
from happysim.spec.convergence.replicas import ABSENT, Point, Replicas
from happysim.spec.convergence.updates import StepsWithoutUpdates
from happysim.spec.liveness.continuation import Steps
from happysim.step.local_step import Event
from happysim.step.script_process import ScriptProcess
from happysim.worlds.start import started_world
from happysim.worlds.tables.renumber import with_faults
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The rounds of timers within which a step must have changed a value, to be seen as a write.
_ROUNDS = 4
# The most states after one write from which the other steps are tried, such as a removal.
_STARTS_MAX = 8


class Writer(NamedTuple):
    """A "client", an "action" or a "timer", with the `name` that `updates=` would have for it."""

    kind: str
    name: str


def writer_of(tables: Tables, slot: int, event: Event) -> Writer | None:
    """Return the source of `event` at process `slot`, or None if it is a node's start."""
    if isinstance(tables.processes[slot], ScriptProcess):
        return Writer("client", tables.names[slot])
    if event.kind == "act":
        return Writer("action", action_name(event.what))  # type: ignore[arg-type]
    if event.kind == "fire":
        return Writer("timer", name_of(event.what))  # type: ignore[arg-type]
    return None


def without_writes(replicas: Replicas) -> Replicas:
    """Return `replicas` without the steps that may write. It is the same object if none is left."""
    observed = observed_writers(replicas)
    updates = replicas.updates
    if updates is not None and not updates.leaves_out_steps(replicas.tables):
        timers = {writer.name for writer in observed if writer.kind == "timer"}
        if timers.issubset(updates.names):
            return replicas
    return replicas.with_steps(_StepsWithoutWrites(replicas, observed))


class _StepsWithoutWrites(StepsWithoutUpdates):
    def __init__(self, replicas: Replicas, observed: frozenset[Writer]) -> None:
        steps = replicas.steps
        super().__init__(steps.rule, steps.duty, steps.sources)
        self._replicas = replicas
        self._observed = observed

    def over(self, tables: Tables) -> Steps:
        return _StepsWithoutWrites(self._replicas.over(tables), self._observed)

    def _is_update(self, slot: int, state: int, event: Event) -> bool:
        writer = writer_of(self.tables, slot, event)
        if writer is None:
            return False
        if writer.kind == "client" or super()._is_update(slot, state, event):
            return True
        replicas = self._replicas
        if replicas.updates is None:
            if writer.kind == "action" or replicas.value(slot, state) == ABSENT:
                return True
        elif writer.kind == "timer":
            return writer in self._observed
        return writer in self._observed or _changes_own_value(replicas, slot, state, event)


def _changes_own_value(replicas: Replicas, slot: int, state: int, event: Event) -> bool:
    try:
        outcomes = replicas.steps.outcomes(slot, state, event)
    except NoClock:  # Only a run in virtual time can take it.
        return False
    states = {effect.state for effect, _ in outcomes if effect.raised is None} - {state}
    return any(replicas.value(slot, after) != replicas.value(slot, state) for after in states)


def observed_writers(replicas: Replicas) -> frozenset[Writer]:
    """Return the steps that change a value although the replicas have nothing to repair.

    They are tried in the initial state, and in the agreements after one write. That finds a write
    that only sends a message, or that a timer applies later. The result depends on no search.
    """
    tables = with_faults(replicas.tables, replicas.tables.faults)
    tables.assumption = None
    trials = _Trials(Replicas(ContinuationRule.of(tables), replicas.read, None))
    is_cautious = replicas.updates is None
    with tables.using_up(True), _until_given_up():
        world = started_world(World, tables)
        states = tuple(map(world.state_number, range(len(world.cells))))
        trials.try_all(Point(states, tuple(tables.in_flight(world.cells))))
    return frozenset(trials.writers if is_cautious else trials.writers - trials.may_be_gossip)


class _Change(NamedTuple):
    """A `timer` that has changed a value. If it `only_sends`, a replica's messages did that."""

    timer: Writer
    only_sends: bool


class _Trials:
    """Short runs of `replicas` that collect their `writers`.

    Attributes:
        may_be_gossip: The timers among them that only send, while the replicas differ in other
            fields. Two counters that have each counted once are equal, but gossip changes both.
    """

    def __init__(self, replicas: Replicas) -> None:
        self._replicas = replicas
        self.writers: set[Writer] = set()
        self.may_be_gossip: set[Writer] = set()

    def try_all(self, first: Point) -> None:
        run = _drained(self._replicas, first)
        if not self._replicas.are_equal(run.values):
            return
        are_alike = _have_equal_fields(self._replicas, run.point)
        while change := self._first_changing_timer(_drained(self._replicas, first)):
            self.writers.add(change.timer)
            if change.only_sends and not are_alike:
                self.may_be_gossip.add(change.timer)
        for agreed in self._try_writes(run.point)[:_STARTS_MAX]:
            self._try_writes(agreed)

    def _try_writes(self, start: Point) -> list[Point]:
        """Try each step at `start` that may write. Return the agreements that follow the writes."""
        replicas = self._replicas
        if self._first_changing_timer(_drained(replicas, start)):
            return []
        agreed = []
        for slot, event, writer in _turns(replicas, start):
            if writer.kind == "timer" and writer not in self.writers:
                continue
            with _until_given_up():
                run = _drained(replicas, start)
                run.take_turn(slot, event)
                self._spread(run)
                if run.changes:
                    self.writers.add(writer)
                if run.changes and replicas.are_equal(run.values):
                    agreed.append(run.point)
        return agreed

    def _spread(self, run: PromptRun) -> None:
        """Fire timers until the write of `run` has spread, and note those that write after that."""
        replicas = self._replicas
        for number in range(2 * _ROUNDS):
            for slot, event, timer in self._other_timers(run):
                if run.changes and _changes_own_value(replicas, slot, run.states[slot], event):
                    if replicas.are_equal(run.values):
                        self.writers.add(timer)
                        continue
                    if number < _ROUNDS:  # It may undo the write, so gossip goes first.
                        continue
                run.take_turn(slot, event)

    def _first_changing_timer(self, run: PromptRun) -> _Change | None:
        replicas = self._replicas
        with _until_given_up():
            for _ in range(_ROUNDS):
                for slot, event, timer in self._other_timers(run):
                    is_own = _changes_own_value(replicas, slot, run.states[slot], event)
                    run.take_turn(slot, event)
                    if run.changes:
                        return _Change(timer, only_sends=run.values[slot] != ABSENT and not is_own)
        return None

    def _other_timers(self, run: PromptRun) -> Iterator[tuple[int, Event, Writer]]:
        """Yield one round of the timers of `run` that are not known to write."""
        for slot, event, writer in _turns(self._replicas, run.point):
            is_pending = event in self._replicas.events(slot, run.states[slot])
            if is_pending and writer.kind == "timer" and writer not in self.writers:
                yield slot, event, writer


def _have_equal_fields(replicas: Replicas, point: Point) -> bool:
    """Return whether the replicas at `point` differ only in their names."""
    fields = set()
    for slot, state in enumerate(point.states):
        if replicas.value(slot, state) != ABSENT:
            fields.add(replicas.tables.states[slot].values[state].fields)
    return len(fields) <= 1


def _turns(replicas: Replicas, point: Point) -> Iterator[tuple[int, Event, Writer]]:
    for slot, state in enumerate(point.states):
        for event in replicas.events(slot, state):
            if writer := writer_of(replicas.tables, slot, event):
                yield slot, event, writer


def _drained(replicas: Replicas, point: Point) -> PromptRun:
    """Return a run from `point` whose messages have arrived, and whose nodes have started."""
    run = PromptRun(replicas, point)
    run.drain()
    run.watch_values()
    for slot, event in run.next_round():
        if event is not None and event.kind == "start":
            run.take_turn(slot, event)
    run.changes = 0
    return run


@contextmanager
def _until_given_up() -> Iterator[None]:
    """End a trial at an error of the user's code. A search reports that, if it gets there."""
    try:
        yield
    except InternalError:
        raise
    except (GivenUp, HappysimError):
        return


def omitted_writers(replicas: Replicas, without: Replicas, point: Point) -> list[Writer]:
    """Return the steps that `replicas` have at `point`, and those `without` writes lack.

    If some of them change a value at once, return only those.
    """
    omitted = []
    changing = []
    for slot, event, writer in _turns(replicas, point):
        if event in without.events(slot, point.states[slot]):
            continue
        omitted.append(writer)
        with _until_given_up():
            run = _drained(replicas, point)
            run.take_turn(slot, event)
            if run.changes:
                changing.append(writer)
    return list(dict.fromkeys(changing or omitted))
