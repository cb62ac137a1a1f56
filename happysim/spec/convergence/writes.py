"""Observes which sources write, because `updates=` may be missing or incomplete.

Replicas that agree have nothing to repair. So whatever changes a value then is a write, even if it
only sends a message. Short trials look for that in the initial state, and after one write or one
action. They depend on no search, and can only take steps off the list in `repairs.py`.

`tests/spec/convergence/test_writes.py` has the smallest design that needs each rule.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from happysim.errors import HappysimError, InternalError
from happysim.spec.continuation_rule import ContinuationRule
from happysim.spec.convergence.prompt_run import GivenUp, PromptRun
from happysim.spec.convergence.replicas import Point, Replicas
from happysim.spec.convergence.updates import Source, classes_at
from happysim.step.local_step import Event
from happysim.worlds.start import started_world
from happysim.worlds.tables.renumber import with_faults
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The rounds of timers within which a step must have changed a value, to be seen as a write.
_ROUNDS = 8
# The same for a timer while no write is under way, which may count ticks before it writes.
_ROUNDS_AT_REST = 32
# The most states after one write from which the other steps are tried, such as a removal.
_STARTS_MAX = 8
# The most local states through which the handlers that one step has woken are followed.
_WOKEN_STATES_MAX = 100


class Writers(NamedTuple):
    """The `sources` that began a write, and the `requests` by which replicas have carried one."""

    sources: frozenset[Source]
    requests: frozenset[Source]

    @property
    def all(self) -> frozenset[Source]:
        """Both of them."""
        return self.sources | self.requests


def observed_writers(replicas: Replicas) -> Writers:
    """Return what is seen to write. With `updates=`, that omits what may also be gossip."""
    tables = with_faults(replicas.tables, replicas.tables.faults)
    tables.assumption = None
    unstopped = Replicas(ContinuationRule.of(tables), replicas.subject, None)
    trials = _Trials(unstopped, None if replicas.updates is None else replicas.steps.sources)
    with tables.using_up(True), until_given_up():
        trials.try_all(first_point(tables))
    if replicas.updates is None:
        return Writers(frozenset(trials.writers), frozenset(trials.requests))
    return Writers(frozenset(trials.writers - trials.may_be_gossip), frozenset())


def first_point(tables: Tables) -> Point:
    """Return the initial state of `tables`."""
    world = started_world(World, tables)
    states = tuple(map(world.state_number, range(len(world.cells))))
    return Point(states, tuple(tables.in_flight(world.cells)))


def changes_own_value(
    replicas: Replicas, slot: int, state: int, event: Event, counts_locks: bool = False
) -> bool:
    """Return whether `event`, or a handler that it starts or wakes, changes the value at `slot`.

    A handler that waits for a lock belongs to the step that has queued it, and not to the one that
    frees the lock. If it `counts_locks`, the former is taken to change the value.
    """
    steps = replicas.steps
    queued = steps.runs.queued(slot, state)
    seen = {state}
    pending = [(state, event)]
    for before, cause in pending:
        for effect, _ in steps.outcomes(slot, before, cause):
            after = effect.state
            if effect.raised is not None or after in seen:
                continue
            seen.add(after)
            old = replicas.value(slot, state)
            new = replicas.value(slot, after)
            if new != old and not replicas.is_expiry(old, new):
                return True
            if counts_locks and len(steps.runs.queued(slot, after)) > len(queued):
                return True
            for wake in replicas.wakes(slot, after):
                runs = steps.runs.continued_by(slot, after, wake)
                if not any(run.is_queued and run.name in queued for run in runs):
                    pending.append((after, wake))
        if len(seen) > _WOKEN_STATES_MAX:
            return True
    return False


class _Trial(PromptRun):
    """A run whose turns do not include the handlers that were started or queued before them.

    Attributes:
        first_change: The cause of the first step that has changed a value.
    """

    def __init__(self, replicas: Replicas, point: Point) -> None:
        super().__init__(replicas, point)
        self.watch_values()
        self.first_change: int | Event | None = None
        self._earlier = self._earlier_methods()

    def take_turn(self, slot: int, event: Event | None) -> None:
        self._earlier = self._earlier_methods()
        super().take_turn(slot, event)

    def start_nodes(self) -> None:
        """Start the nodes whose start makes a choice. Their messages stay in flight."""
        for slot, event in self.next_round():
            if event is not None and event.kind == "start":
                self._take(slot, event)

    def _earlier_methods(self) -> set[tuple[int, str]]:
        runs = self._replicas.steps.runs
        return {
            (slot, run.name)
            for slot, state in enumerate(self.states)
            for run in runs.at(slot, state)
            if run.is_queued or not run.waiter.has_begun
        }

    def _wakes(self, slot: int) -> Iterator[Event]:
        for wake in super()._wakes(slot):
            runs = self._replicas.steps.runs.continued_by(slot, self.states[slot], wake)
            if not any((slot, run.name) in self._earlier for run in runs):
                yield wake

    def _take(self, slot: int, cause: int | Event, waiting: tuple[int, ...] = ()) -> None:
        super()._take(slot, cause, waiting)
        if self.changes and self.first_change is None:
            self.first_change = cause


class _Trials:
    """Short runs of `replicas` that collect the `writers` and the `requests` of `Writers`.

    `named` are the sources of `updates=`, if that is given.

    Attributes:
        may_be_gossip: The writers that only send, at a time when the replicas may differ in other
            fields. Two counters that have each counted once are equal, but gossip changes both.
    """

    def __init__(self, replicas: Replicas, named: frozenset[Source] | None) -> None:
        self._replicas = replicas
        self._steps = replicas.steps
        self._named = named
        # The states after one action that has changed no value, but may have enabled a write.
        self._prepared: list[Point] = []
        self.writers: set[Source] = set()
        self.requests: set[Source] = set()
        self.may_be_gossip: set[Source] = set()

    def try_all(self, first: Point) -> None:
        run = _Trial(self._replicas, first)
        run.start_nodes()
        agreements = []
        if self._replicas.are_equal(run.values):
            are_alike = self._have_equal_fields(run.point)
            agreements += self._try_steps(self._try_messages(run.point, are_alike), are_alike)
        agreements += self._try(run.point, None)  # The nodes may have written as they started.
        for agreed in agreements[:_STARTS_MAX]:
            self._try_steps(agreed, are_alike=False)
            self._try_other_nodes(run.point, agreed)
        for prepared in self._prepared[:_STARTS_MAX]:
            self._try_steps(prepared, are_alike=False)

    def _try_other_nodes(self, first: Point, agreed: Point) -> None:
        """Let each node that is not a replica start at `agreed`, as it does at `first`."""
        for message in first.flight:
            slot = self._replicas.tables.envelopes.values[message].source
            if slot in self._steps.replicas:
                continue
            states = list(agreed.states)
            states[slot] = first.states[slot]
            with until_given_up():
                run = _Trial(self._replicas, Point(tuple(states), (message,)))
                run.drain()
                if run.changes:
                    self._note(self._steps.client_at(slot), run, may_be_gossip=False)

    def _try_messages(self, first: Point, are_alike: bool) -> Point:
        """Try each message of `first` alone. Return the state after those that do not write."""
        start = Point(first.states)
        for message in first.flight:
            alone = Point(start.states, (message,))
            run = _Trial(self._replicas, alone)
            run.drain()
            if not run.changes:
                start = Point(run.point.states)
                continue
            slot = self._replicas.tables.envelopes.values[message].source
            if slot not in self._steps.replicas:
                source = self._steps.client_at(slot)
            elif caller := self._steps.runs.caller_of(message, first.states[slot]):
                source = self._steps.source_of_run(slot, caller)
            else:
                source = Source(slot, "request", self._steps.runs.class_of(message))
            self._note(source, run, may_be_gossip=slot in self._steps.replicas and not are_alike)
        return start

    def _try_steps(self, start: Point, are_alike: bool) -> list[Point]:
        """Try the timers at `start`, then each other step. Return the agreements after writes."""
        while self._finds_writing_timer(_Trial(self._replicas, start), True, are_alike):
            pass
        agreements = []
        for slot, event, source in self._turns(start):
            # The other timers have just changed nothing, so they would only cost work.
            if source in self.writers or event.kind != "fire":
                with until_given_up():
                    agreements += self._try(start, (slot, event, source))
        return agreements

    def _try(self, start: Point, turn: tuple[int, Event, Source] | None) -> list[Point]:
        """Take the `turn`, if any, and let its write spread. Return the agreement after that."""
        while True:
            run = _Trial(self._replicas, start)
            run.drain()
            if turn is not None:
                run.take_turn(*turn[:2])
                self._finish_write(run, turn[2])
            if not self._finds_writing_timer(run, is_at_rest=False, are_alike=False):
                break
        end = Point(run.point.states)
        if not run.changes:
            if turn is not None and self._may_prepare(turn[2]) and end != start:
                self._prepared.append(end)
            return []
        if turn is not None:
            self._note(turn[2], run, may_be_gossip=False)
        return [end] if self._replicas.are_equal(run.values) else []

    def _finish_write(self, run: _Trial, source: Source) -> None:
        """Fire the timers of `source` until a value has changed, if it is known to write."""
        for _ in range(_ROUNDS if source in self.writers else 0):
            for slot, event, owner in list(self._turns(run.point)):
                if owner == source and event.kind == "fire" and not run.changes:
                    run.take_turn(slot, event)

    def _may_prepare(self, source: Source) -> bool:
        """Return whether `source` is an action that may count as a repair.

        A named one may only buffer its write, and the step that applies that is not a writer.
        """
        is_unnamed = self._named is not None and source not in self._named
        return is_unnamed and source.kind == "action" and source.slot in self._steps.replicas

    def _finds_writing_timer(self, run: _Trial, is_at_rest: bool, are_alike: bool) -> bool:
        """Fire the timers of `run` until one changes equal values, and note that one as a writer.

        Unless the run `is_at_rest`, its first change is that of a write which a timer applies.
        """
        replicas = self._replicas
        earlier: set[Point] = set()
        with until_given_up():
            for number in range(_ROUNDS_AT_REST if is_at_rest else _ROUNDS):
                if number >= _ROUNDS and run.point in earlier:
                    break
                earlier.add(run.point)
                for slot, event, source in self._other_timers(run):
                    changes = run.changes
                    are_equal = replicas.are_equal(run.values)
                    is_own = changes_own_value(replicas, slot, run.states[slot], event)
                    is_outside = slot not in self._steps.replicas
                    if (is_own or is_outside) and not are_equal and number < _ROUNDS // 2:
                        continue  # It may undo the write, so gossip goes first.
                    run.take_turn(slot, event)
                    if run.changes > changes and are_equal and (is_at_rest or changes):
                        self._note(source, run, not (is_own or are_alike or is_outside))
                        return True
        return False

    def _note(self, source: Source, run: _Trial, may_be_gossip: bool) -> None:
        """Note that `source` has written in `run`."""
        alike = self._alike(source)
        if may_be_gossip:
            self.may_be_gossip |= alike
        self.writers |= alike
        message = run.first_change
        if isinstance(message, int):
            envelope = self._replicas.tables.envelopes.values[message]
            request = self._steps.runs.class_of(message)
            is_pulled = self._steps.runs.is_answer(message)
            if envelope.source in self._steps.replicas and not is_pulled:
                self.requests.add(Source(envelope.source, "request", request))

    def _alike(self, source: Source) -> set[Source]:
        """Return `source` at each process where it is the same code."""
        tables = self._replicas.tables
        if source.kind == "client":
            return {source}
        slots: list[int] = list(range(len(tables.names)))
        if source.kind == "method":
            code = getattr(classes_at(tables, source.slot)[0], source.what, None)
            slots = [
                slot
                for slot in slots
                if any(getattr(it, source.what, None) is code for it in classes_at(tables, slot))
            ]
        return {source._replace(slot=slot) for slot in slots}

    def _other_timers(self, run: PromptRun) -> Iterator[tuple[int, Event, Source]]:
        """Yield one round of the timers of `run` that are not known to write."""
        for slot, event, _ in list(self._turns(run.point)):
            state = run.states[slot]
            if event.kind == "fire" and event in self._replicas.events(slot, state):
                source = self._steps.source_of(slot, state, event)
                if source is not None and source not in self.writers:
                    yield slot, event, source

    def _turns(self, point: Point) -> Iterator[tuple[int, Event, Source]]:
        for slot, state in enumerate(point.states):
            for event in self._replicas.events(slot, state):
                if source := self._steps.source_of(slot, state, event):
                    yield slot, event, source

    def _have_equal_fields(self, point: Point) -> bool:
        """Return whether the replicas at `point` differ only in their names and their waits."""
        tables = self._replicas.tables
        contents = set()
        for slot in self._steps.replicas:
            kind = classes_at(tables, slot)[0]
            values = tables.states[slot].values[point.states[slot]].fields
            fields = zip(kind.happysim_fields, values, strict=True)
            contents.add(tuple(value for name, value in fields if name not in kind.happysim_hidden))
        return len(contents) <= 1


@contextmanager
def until_given_up() -> Iterator[None]:
    """End a trial at an error of the user's code. A search reports that, if it gets there."""
    try:
        yield
    except InternalError:
        raise
    except (GivenUp, HappysimError):
        return
