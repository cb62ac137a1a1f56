"""Checks a run with times against the rules of its world's `Timing` (`model/timing.py`).

It shares no logic with a search or a shrinker. The plain world checks each step, and the handler is
run again to learn what it sends and which timers it sets.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from math import inf

from happysim.errors import HappysimError
from happysim.model.choice import Choice, Kind
from happysim.model.clock import Clock, clock_of
from happysim.model.latency import NS_PER_S
from happysim.model.reread import Reread
from happysim.model.timing import Timing, seconds_text
from happysim.spec.verdict import ForbiddenStep
from happysim.step.local_step import DOWN, FAILING, NEW, UP
from happysim.worlds.schedule_steps import (
    MessageContent,
    ScheduleStep,
    schedule_start,
    schedule_step,
)
from happysim.worlds.step_lookup import find, readings_of, why_not
from happysim.worlds.tables.rows import is_ignored
from happysim.worlds.world import World


class ForbiddenError(HappysimError):
    """A step breaks a rule. The message says which."""


@dataclass(eq=False)
class Trip:
    """A message that was `sent`, and may arrive from `first` to `last`. `is_due`: it has to.

    `step` is the number of the step that sent it, or 0.
    """

    content: MessageContent
    sent: int
    first: int
    last: float
    is_due: bool
    step: int = 0


# The most guesses of which copies of a message were dropped or duplicated.
_WAYS_MAX = 16


def forbidden_by_timing(
    world: World,
    schedule: Sequence[Choice],
    is_of_liveness: bool = False,
    timing: Timing | None = None,
) -> ForbiddenStep | None:
    """Return the first step of the timed `schedule` that the initial `world` forbids, or None.

    `timing` replaces that of the world.
    """
    ways, errors = [frozenset[int]()], list[ForbiddenStep]()
    while ways and len(errors) < _WAYS_MAX:
        run = CheckedRun(world, schedule, is_of_liveness, timing)
        run.other_copies = ways.pop(0)
        try:
            for choice in schedule:
                number = run.steps + 1
                run.take(choice)
        except ForbiddenError as error:
            errors.append(ForbiddenStep(number, choice, str(error)))
            last = max(run.other_copies, default=0)
            ways += [run.other_copies | {each} for each in run.ambiguous if each > last]
        else:
            return None
    return max(errors, key=lambda each: each.number)


class CheckedRun:
    """Takes steps from `world`, with the clocks that `schedule` starts, and checks each.

    `sent` has every message. By a step's number, `taken` has the message that it delivers, drops or
    duplicates, and `delays` the timers that it sets, each with its range of nanoseconds.

    A step does not say which of several equal messages it drops or duplicates. `ambiguous` has the
    numbers of such steps. They drop the oldest and duplicate the newest, unless in `other_copies`.
    """

    def __init__(
        self,
        world: World,
        schedule: Sequence[Choice],
        is_of_liveness: bool,
        timing: Timing | None = None,
    ) -> None:
        self.timing = timing or world.tables.declared.timing or Timing()
        self.declared = Reread.of(world.tables.declared, self.timing)
        self.world, self.now = world, 0
        self.must_arrive = is_of_liveness or self.declared.must_arrive
        self.sent: list[Trip] = []
        self.taken: dict[int, Trip] = {}
        self.delays: dict[int, dict[str, tuple[int, float]]] = {}
        self.clocks = dict.fromkeys(world.tables.names, Clock())
        for choice in schedule:
            if clock := clock_of(choice):
                self.clocks[choice.node] = Clock(clock.ahead * NS_PER_S, clock.drift)
        # By node and timer: the first and the last time at which it fires.
        self.timers: dict[tuple[str, str], tuple[float, float]] = {}
        # By node: when its pause began.
        self.paused: dict[str, int] = {}
        self.pauses = self.steps = 0
        self.ambiguous, self.other_copies = list[int](), frozenset[int]()
        start = schedule_start(world)
        self.trips = [*map(self._trip, start.in_flight)]
        for name, timers in start.timers.items():
            for timer, seconds in timers.items():
                self._set(name, timer, seconds or (1, 1))

    def take(self, choice: Choice) -> None:
        """Take the step `choice` at its time. Raises `ForbiddenError` if a rule forbids that."""
        if choice.at is None or choice.at < self.now:
            raise ForbiddenError(f"the time is already {_seconds(self.now)} s")
        self.steps += 1
        if self.steps == 1:
            self._check_clocks()
        self._wait_until(choice.at)
        if choice.kind in (Kind.PAUSE, Kind.RESUME):
            self._pause_or_resume(choice)
        elif choice.kind is Kind.CLOCK:
            clock = clock_of(choice)
            if clock is None or not clock.starts or clock.stopped or choice.at:
                raise ForbiddenError("a clock keeps the offset and the rate that it starts with")
        elif choice.kind is not Kind.WAIT:
            self._take_in_world(choice)

    # -- time ------------------------------------------------------------------------------------

    def _check_clocks(self) -> None:
        least, most = self.timing.offsets
        for name, clock in self.clocks.items():
            if name not in self.world.node_classes:
                if clock.drift or clock.read(0):
                    raise ForbiddenError(f"{name} is not a node, so its clock is exact")
                continue
            if abs(1 / (1 + clock.drift) - 1) > self.timing.drift_of(name):
                raise ForbiddenError(f"the clock of {name} drifts more than {self.timing} allows")
            low, high = least * NS_PER_S - 1, inf if most is None else most * NS_PER_S + 1
            if not low < clock.read(0) < high:
                raise ForbiddenError(f"the offset of {name}'s clock is outside {self.timing}")

    def _wait_until(self, at: int) -> None:
        if at > self.now:
            for overdue in self._overdue(at):
                raise ForbiddenError(overdue)
        if not self.declared.is_ordered:
            self.trips = [each for each in self.trips if each.last >= at or self._is_held(each)]
        self.now = at

    def _overdue(self, at: int) -> Iterator[str]:
        for name in self.world.node_classes:
            if self._status(name) in (NEW, FAILING):
                yield f"{name} {'starts' if self._status(name) == NEW else 'crashes'} at once"
        for (name, timer), (_, last) in self.timers.items():
            if last < at and name not in self.paused:
                yield f"timer {timer} of {name} must fire by {_seconds(last)} s"
        for name, since in self.paused.items():
            if (last := since + self.declared.pause_max_ns) < at:
                yield f"the pause of {name} must end by {_seconds(last)} s"
        for each in self.trips:
            if each.is_due and each.last < at and self._is_open(each) and not self._is_held(each):
                ends = f"{each.content.source} -> {each.content.target}"
                yield f"a message on the link {ends} must arrive by {_seconds(each.last)} s"

    def _status(self, name: str) -> str:
        tables = self.world.tables
        slot = tables.slot_of[name]
        return getattr(tables.states[slot].values[self.world.state_number(slot)], "status", UP)

    def _is_open(self, trip: Trip) -> bool:
        tables, (source, target, *_) = self.world.tables, trip.content
        is_cut = tables.blocked(self.world.ledger, tables.slot_of[source], tables.slot_of[target])
        return not is_cut and self._status(target) != DOWN

    def _is_held(self, trip: Trip) -> bool:
        return trip.content.target in self.paused and self._is_open(trip)

    def _trip(self, content: MessageContent) -> Trip:
        low, high = self.declared.latency_ns(content.source, content.target)
        now = self.now
        self.sent.append(Trip(content, now, now + low, now + high, self.must_arrive, self.steps))
        return self.sent[-1]

    def _set(self, name: str, timer: str, seconds: tuple[float, float]) -> None:
        low, high = self.declared.delay_ns(timer, *seconds)
        self.delays.setdefault(self.steps, {})[timer] = low, high
        clock = self.clocks[name]
        # One more nanosecond is allowed, because readings are rounded down.
        first, last = (
            inf if each == inf else clock.when(clock.read(self.now) + int(each), self.now)
            for each in (low, high + 1)
        )
        self.timers[name, timer] = first or 0, last or 0

    def _pause_or_resume(self, choice: Choice) -> None:
        name = choice.node
        if choice.kind is Kind.PAUSE:
            self.pauses += 1
            if self.pauses > self.declared.faults.pauses or not self.declared.may_pause(name):
                raise ForbiddenError(f"Faults(pauses=...) allows no further pause of {name}")
            if (
                name in self.paused
                or name not in self.world.node_classes
                or self._status(name) != UP
            ):
                raise ForbiddenError(f"{name} is not a running node")
            self.paused[name] = self.now
            return
        if self.paused.pop(name, None) is None:
            raise ForbiddenError(f"{name} is not paused")
        for key, (first, last) in self.timers.items():
            self.timers[key] = first, max(last, self.now if key[0] == name else 0)
        for each in self.trips:
            each.last = max(each.last, self.now if each.content.target == name else 0)

    # -- steps -----------------------------------------------------------------------------------

    def _take_in_world(self, choice: Choice) -> None:
        before, name = self.world, choice.node
        with before.tables.using_up(True):
            found = find(before, choice)
        if found is None:
            raise ForbiddenError(why_not(before, choice))
        if name in self.paused and choice.kind not in (Kind.CRASH, Kind.DROP, Kind.DUPLICATE):
            raise ForbiddenError(f"{name} is paused")
        for shown in readings_of(choice):
            if isinstance(shown, int) and shown != (true := self.clocks[name].read(self.now)):
                raise ForbiddenError(f"the clock of {name} shows {_seconds(true)} s")
        if (
            choice.kind is Kind.FIRE
            and (first := self.timers.pop((name, choice.what))[0]) > self.now
        ):
            raise ForbiddenError(f"it does not fire before {_seconds(first)} s")
        if choice.source:
            self._take_message(choice)
        if getattr(found[2], "raised", None) is not None:
            return
        after, closed = before.take(*found), [e for e in self.trips if not self._is_open(e)]
        step = schedule_step(before, after, found[0], found[1])
        if not (is_ignored(found[2]) and self.declared.network.kind == "duplicating"):
            self.world = after
        if step.node:
            self._apply(step)
        if self.declared.is_ordered:
            self._extend_reopened(closed)

    def _extend_reopened(self, closed: list[Trip]) -> None:
        """Allow a whole latency for each of the trips that were `closed`, if it is open now."""
        for each in closed:
            if self._is_open(each):
                high = self.declared.latency_ns(*each.content[:2])[1]
                each.last = max(each.last, self.now + high)

    def _take_message(self, choice: Choice) -> None:
        kind = self.declared.network.kind
        link = [each for each in self.trips if each.content[:2] == (choice.source, choice.node)]
        like = [each for each in link if each.content.text == choice.what]
        if kind == "ordered":  # The world has checked that it is first in its queue.
            del like[1:]
        is_unclear = choice.kind is not Kind.DELIVER and kind != "duplicating"
        if is_unclear and len({each.first for each in like}) > 1:
            self.ambiguous.append(self.steps)
            like = like[:: -1 if self.steps in self.other_copies else 1]
        if choice.kind is Kind.DUPLICATE:
            for each in like[-1:]:
                self.trips.insert(self.trips.index(each), replace(each))
                self.taken[self.steps] = each
            return
        if choice.kind is Kind.DROP:
            gone = like if kind == "duplicating" else like[:1]
            self.trips = [each for each in self.trips if each not in gone]
            for each in gone[-1:]:
                self.taken[self.steps] = each
            return
        ready = [each for each in like if each.first <= self.now <= each.last]
        if not ready:
            raise ForbiddenError("no such message can arrive now, given the latency of its link")
        trip = min(ready, key=lambda each: (not each.is_due, each.last, -each.step))
        self.taken[self.steps] = trip
        if kind == "duplicating":
            for each in ready:
                each.is_due = False
        else:
            self.trips.remove(trip)

    def _apply(self, step: ScheduleStep) -> None:
        name = step.node
        if step.choice.is_crash:
            self.paused.pop(name, None)
        if step.choice.is_crash and self.declared.is_ordered:
            # A link stays if it carries a message that the interrupted handler has sent.
            kept = {each[:2] for each in step.sends if each.target != name}
            kept |= {(name, target) for target in step.choice.spared}
            links = {each.content[:2] for each in self.trips if name in each.content[:2]} - kept
            if self.declared.network.has_connections:
                links = {(name, name)}
            self.trips = [each for each in self.trips if each.content[:2] not in links]
        if step.loses:
            self.trips = [trip for trip in self.trips if trip.content not in step.loses]
        self.trips += map(self._trip, step.sends)
        for key in [key for key in self.timers if key[0] == name and key[1] not in step.timers]:
            del self.timers[key]
        for timer in step.timers:
            if timer in step.delays:
                self._set(name, timer, step.delays[timer])


def _seconds(ns: float) -> str:
    return seconds_text(Fraction(int(ns), NS_PER_S))
