"""Runs that follow given steps loosely: each takes the most similar enabled step, or none."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import replace
from math import inf

from happysim.model.choice import OF_HANDLERS, REPAIRS, Choice, Kind
from happysim.search.runs.work import call_cost
from happysim.search.schedule import similar_choice
from happysim.search.timing.plans import Follower, Manner, Step
from happysim.trace.needs import Schedule
from happysim.worlds.step_lookup import find, is_skipped, moves_wanted
from happysim.worlds.tables.rows import Move, is_ignored
from happysim.worlds.world import World

_PATIENT = Manner(is_patient=True)
# A message that takes at most this many short gaps more than it must is quick, as in shrinking.
_QUICK_GAPS = 8


class UntimedRun:
    """A run from `world` without times. If it `has_failed`, a handler has raised."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.schedule: Schedule = ()
        self.has_failed = False
        self._call_cost = call_cost(world)
        # The distinct local steps. All copies share them, as they share the cache of steps.
        self._calls: set[Hashable] = set()

    @property
    def work(self) -> int:
        """The work of the handlers of this run and of all its copies."""
        return self._call_cost * len(self._calls)

    def deliveries(self) -> list[Choice]:
        """Return the delivery of each message in flight."""
        return [
            Choice(Kind.DELIVER, name, source, text)
            for name in self.world.tables.names
            for source, text in self.world.arriving(name)
        ]

    def deliver(self, delivery: Choice) -> bool:
        """Deliver the very message of `delivery` if that is possible, and return whether it is."""
        return self._take(self._with_any_picks(delivery))

    def follow(self, choice: Choice) -> bool:
        """Take `choice` or a similar step, and return whether there was one."""
        if is_skipped(choice, self.world):
            self.schedule += (choice,)
            return True
        return self._take(self._with_any_picks(choice) or similar_choice(self.world, choice))

    def take_any(self) -> bool:
        """Take a step that is not a new fault, and return whether there was one."""
        choices = (choice for choice in self.world.choices() if not choice.crashing)
        return any(self.follow(c) for c in choices if c.kind in REPAIRS or not c.is_fault)

    def _with_any_picks(self, choice: Choice) -> tuple[Choice, int, Move | int] | None:
        world = self.world
        found = find(world, choice)
        if found is not None or choice.kind not in OF_HANDLERS:
            return found
        slot = world.tables.slot_of[choice.node]
        for move in moves_wanted(world.tables, slot, world.cells[slot], choice):
            if move.choice.crashing == choice.crashing:
                return find(world, move.choice)
        return None

    def _take(self, found: tuple[Choice, int, Move | int] | None) -> bool:
        if found is None or self.has_failed:
            return False
        choice, slot, move = found
        self.schedule += (choice,)
        if isinstance(move, Move):
            self._calls.add((self.world.state_number(slot), str(choice)))
            self.has_failed = move.raised is not None
        stays = is_ignored(move) and self.world.tables.network.kind == "duplicating"
        if not (stays or self.has_failed):
            self.world = self.world.take(*found)
        return True


class TimedRun:
    """A run of `follower` under a `Timing`, with the clocks that `schedule` starts."""

    def __init__(self, follower: Follower, schedule: Sequence[Choice]) -> None:
        self._follower = follower
        self._steps = follower.steps
        self._call_cost = call_cost(follower.steps.world)
        clocks, _ = follower.plan_for(schedule)
        self.point = follower.first(clocks)

    @property
    def work(self) -> int:
        """The work of all runs of its follower."""
        return self._steps.taken + self._call_cost * self._steps.calls

    @property
    def has_failed(self) -> bool:
        """True if a handler has raised, or if the property is violated."""
        return self.point.wrong is not None or self.point.moment.raised is not None

    @property
    def world(self) -> World:
        """The last state."""
        return self._steps.world_of(self.point.moment)

    @property
    def schedule(self) -> Schedule:
        """The steps so far."""
        return self._steps.schedule_of(self.point.moment)

    def deliveries(self) -> list[Choice]:
        """Return the delivery of each message that can still arrive."""
        tables = self._steps.tables
        flights = self.point.moment.flights
        sent = (tables.envelopes.values[flight.number] for flight in flights if not flight.has_come)
        names = tables.names
        return [Choice(Kind.DELIVER, names[e.target], names[e.source], e.text) for e in sent]

    def deliver(self, delivery: Choice) -> bool:
        """Deliver the message of `delivery` as soon as possible, and return whether it has come."""
        return self.follow(replace(delivery, at=None))

    def follow(self, choice: Choice, age: int | None = None) -> bool:
        """Take `choice` near its time, after the steps that are due. Return whether it was taken.

        Another message of its class will do for a delivery, if it is `age` nanoseconds old.
        """
        if choice.kind is Kind.CLOCK:
            return True
        start = self.point
        gap = max(0, (choice.at or 0) - start.moment.now)
        step = Step(replace(choice, at=None, reading=""), gap, age)
        for point in self._follower.follow(start, [step], _PATIENT):
            self.point = point
        last = self.point.moment.path
        if self.point is start or last is None:
            return False
        return (last.choice.kind, last.choice.node) == (choice.kind, choice.node)

    def take_any(self) -> bool:
        """Take the next step that is due, and return whether there was one."""
        limit, _, _ = self._steps.deadline(self.point.moment)
        start = self.point
        if limit < inf:
            self.follow(Choice(Kind.WAIT, at=int(limit)))
        return self.point is not start

    def is_postponed(self, choice: Choice) -> bool:
        """Return whether `choice` fires a timer that cannot fire yet at its time."""
        if choice.kind is not Kind.FIRE:
            return False
        timers = self.point.moment.timers[self._steps.tables.slot_of[choice.node]]
        first, _ = timers.get(choice.what, (0, 0))
        return first > max(choice.at or 0, self.point.moment.now)

    def is_well_before(self, choice: Choice) -> bool:
        """Return whether the time of `choice` is more than a moment away."""
        return self.point.moment.now + _QUICK_GAPS * self._follower.short_gap < (choice.at or 0)


ChangedRun = UntimedRun | TimedRun
