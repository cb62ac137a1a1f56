"""Follows a *plan*: the steps that a run should have, with the time to wait before each.

A step is skipped if nothing like it is pending. Timers and messages that become due meanwhile are
added. So every plan gives a run that the timing allows, and a plan may be edited freely, come from
an untimed search, or have been recorded on other code.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from fractions import Fraction
from functools import lru_cache
from itertools import islice
from math import inf
from typing import Any, NamedTuple

from happysim.errors import reads_clock
from happysim.model.choice import OF_NETWORK, Choice, Kind
from happysim.model.clock import clock_of
from happysim.model.fault_steps import SetClock
from happysim.model.latency import NS_PER_S
from happysim.model.message_class import message_class
from happysim.search.liveness.labels import Labels
from happysim.search.liveness.monitor_state import MonitorState
from happysim.search.property_checker import bound
from happysim.search.run_checker import checker_of, moves_a_process
from happysim.search.timing.steps import (
    CRASH,
    EXACT,
    FAIL,
    RESUME,
    START,
    Cause,
    Clocks,
    Flight,
    Moment,
    Steps,
)
from happysim.spec.liveness.unanswered import Watch
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.run_rules import RunRules
from happysim.worlds.local_world import EmptyCells, LocalWorld, MessagesRead
from happysim.worlds.tables.rows import DROP, DUPLICATE, Effect
from happysim.worlds.timed_world import TimedWorld, just_before
from happysim.worlds.world import World

_NUMBERS = re.compile(r"[-\d.e]*\d")
# A run may exceed its plan by this many steps, and be this many times as long.
_ADDED_STEPS, _LONGER = 2000, 3
_OF_TIMERS = {Kind.START: START, Kind.RESUME: RESUME}


class Step(NamedTuple):
    """A step of a plan. It waits for `gap` nanoseconds, and delivers a message of about `age`."""

    choice: Choice
    gap: int
    age: int | None = None


class Manner(NamedTuple):
    """How a plan is followed.

    If `is_patient`, a step waits for its whole gap even if others become due. If `is_loose`, any
    message of the right class will do for a delivery. Otherwise its text or its age must fit.
    """

    is_patient: bool = False
    is_loose: bool = False


class Point(NamedTuple):
    """A state of a run, with that of the monitor, and the property's message if it is violated."""

    moment: Moment
    memory: MonitorState | Watch | None = None
    wrong: str | None = None


def plan_of(moment: Moment) -> list[Step]:
    """Return the plan that repeats the run to `moment`."""
    steps = moment.steps()
    return [Step(e.choice, e.at - (e.before.at if e.before else 0), e.age) for e in steps]


class Follower:
    """Follows plans from the initial state `world`, and checks `prop` along the runs.

    A run ends at a violation, if a handler raises, or if it would leave the constraint of `rules`.
    """

    def __init__(self, world: World, prop: Property, rules: RunRules) -> None:
        self.steps = Steps(world, prop.is_of_liveness, rules.keeps_history)
        self.steps.fairness = Labels(world.tables, prop) if prop.is_of_liveness else None
        self.prop = prop
        self._within = rules.constraint and bound(rules.constraint)
        self._checker, self._memoized = checker_of(prop), MemoizedProperty.of(prop)
        self._empty = [EmptyCells(each.number) for each in world.tables.cells]
        # Whether states are built with their messages and their time, which is much slower.
        self._is_whole = prop.sort is Sort.QUIESCENT
        self.reads_time = False

    # -- plans -------------------------------------------------------------------------------------

    def plan_for(
        self, schedule: Sequence[Choice], sent: Sequence[int | None] = ()
    ) -> tuple[Clocks, list[Step]]:
        """Return the nearest clocks that the timing allows, and the plan, for `schedule`.

        `sent` may say for each step when its message was sent.
        """
        steps, starts = self.steps, {}
        plan, now, gap = [], 0, self.short_gap
        for choice, left in zip(schedule, sent or [None] * len(schedule), strict=True):
            if choice.kind is Kind.CLOCK:
                starts[choice.node] = clock_of(choice)
                continue
            bare = replace(choice, at=None, reading="")
            age = None if left is None or choice.at is None else choice.at - left
            plan.append(Step(bare, gap if choice.at is None else max(0, choice.at - now), age))
            now = now if choice.at is None else choice.at
        clocks = []
        for slot, name in enumerate(steps.tables.names):
            clock = starts.get(name) or SetClock(name)
            ahead, drift = clock.ahead, clock.drift
            clocks.append(self.nearest_clock(slot, ahead, drift))
        return tuple(clocks), plan

    def nearest_clock(self, slot: int, ahead: Fraction, drift: Fraction) -> tuple[int, Fraction]:
        """Return the clock of process `slot` that is closest to `ahead` seconds and `drift`."""
        ahead, drift = self.steps.timing.nearest_clock(self.steps.tables.names[slot], ahead, drift)
        offset = round(NS_PER_S * ahead)
        return EXACT if self.steps.is_script[slot] or not (offset or drift) else (offset, drift)

    @property
    def short_gap(self) -> int:
        """A round number of nanoseconds that is small beside every delay and latency."""
        steps = self.steps
        names = steps.tables.names
        bounds = (steps.declared.latency_ns(one, other)[1] for one in names for other in names)
        least = min([NS_PER_S, *steps.delays, *(10 * each for each in bounds if 0 < each < inf)])
        return int(10 ** (len(str(int(least))) - 4)) or 1

    # -- runs --------------------------------------------------------------------------------------

    def first(self, clocks: Clocks) -> Point:
        """Return the initial state with these `clocks`."""
        moment = self.steps.first(clocks)
        world = self._whole(moment)
        if self.prop.sort is Sort.MONITOR:
            memory = MonitorState(self.prop, self.prop.function()).after(world, world.tables.names)
            return Point(moment, memory, memory.wrong)
        wrong = self._checker.first(world)
        if world.is_time_read:
            self._is_whole = self.reads_time = True
        return Point(moment, None, wrong)

    def run(self, clocks: Clocks, plan: Sequence[Step], manner: Manner) -> list[Point]:
        """Return the states of the run that follows `plan`, from the initial one with `clocks`."""
        first = self.first(clocks)
        return [first, *self.follow(first, plan, manner)]

    def follow(self, start: Point, plan: Sequence[Step], manner: Manner) -> Iterator[Point]:
        """Yield the state after each step of the run that follows `plan` from `start`.

        Its length is limited, because it may wait for a timer that is reset for ever.
        """
        return islice(self._follow(start, plan, manner), _ADDED_STEPS + _LONGER * len(plan))

    def _follow(self, start: Point, plan: Sequence[Step], manner: Manner) -> Iterator[Point]:
        point, target = start, start.moment.now
        for step in plan:
            target, is_taken = target + step.gap, False
            while not is_taken and point.wrong is None and point.moment.raised is None:
                if step.choice.kind is Kind.WAIT:
                    after, is_taken = self._wait_towards(point.moment, target)
                else:
                    after, is_taken = self._towards(point.moment, step, target, manner)
                if after is None:
                    break
                is_wait = is_taken and step.choice.kind is Kind.WAIT
                if late := self.waited(point, after.now if is_wait else just_before(after.now)):
                    yield late
                    return
                if is_wait:
                    break
                if (checked := self.checked(point, after)) is None:
                    return
                point = checked
                yield point
                target = after.now if is_taken else target

    def waited(self, point: Point, at: int) -> Point | None:
        """Return the state at the time `at` after `point`, if the property is violated by then."""
        is_of_states = self.prop.sort in (Sort.ALWAYS, Sort.REACHABLE)
        if not (self.reads_time and is_of_states and at > point.moment.now):
            return None
        later = self.checked(point, self.steps.wait(point.moment, at))
        return later if later is not None and later.wrong is not None else None

    def _wait_towards(self, moment: Moment, target: int) -> tuple[Moment | None, bool]:
        """Wait until the time `target`, or take a step that is due by then; see `_towards`."""
        limit, slot, due = self.steps.deadline(moment)
        if target >= limit:
            return self.take(moment, slot, due, int(limit)), False
        return self.steps.wait(moment, max(target, moment.now)), True

    def _towards(
        self, moment: Moment, step: Step, target: int, manner: Manner
    ) -> tuple[Moment | None, bool]:
        """Take `step` near the time `target`, or one that must precede it, and say if it was it."""
        steps, choice = self.steps, step.choice
        slot = steps.tables.slot_of.get(choice.node, -1)
        found = self.match(moment, slot, step, target, manner)
        if found is None:
            return None, False
        cause, first, last = found
        limit, due_slot, due = steps.deadline(moment)
        at = int(max(min(target, last), first, moment.now))
        if at > limit and (first > limit or manner.is_patient):
            return self.take(moment, due_slot, due, int(limit)), False
        at = int(min(at, limit))
        if type(cause) is Flight and steps.is_ordered:
            queue_of = steps.tables.envelopes.queue_of
            queue = queue_of(cause.number)
            head = next(each for each in moment.flights if queue_of(each.number) == queue)
            if head is not cause:
                return self.take(moment, slot, head, max(head.first, moment.now)), False
        if choice.in_outage:
            return steps.lose_in_outage(moment, cause, at), True
        if choice.kind in (Kind.DROP, Kind.DUPLICATE):
            cost = DROP if choice.kind is Kind.DROP else DUPLICATE
            return steps.drop_or_duplicate(moment, cause.number, cost, at), True
        if choice.kind in OF_NETWORK:
            return steps.change_network(moment, cause, at), True
        if choice.kind is Kind.PAUSE:
            return steps.pause(moment, slot, at), True
        return self.take(moment, slot, cause, at, choice), True

    def take(
        self, moment: Moment, slot: int, cause: Cause, at: int, like: Choice | None = None
    ) -> Moment | None:
        """Take the outcome of `cause` that is most `like` a choice. Return None if it has none."""
        if cause == RESUME:
            return self.steps.resume(moment, slot, at)
        slot, cause = self.steps.awaited(moment, slot, cause, at)
        if type(cause) is Flight and cause not in self.steps.coming(moment):
            return None
        wanted = like or Choice(Kind.FIRE)
        effects, reading = self.steps.outcomes(moment, slot, cause, at, wanted.crashing)
        if wanted.crashing and not effects:  # That crash is impossible, so the handler returns.
            effects, reading = self.steps.outcomes(moment, slot, cause, at)

        def unlike(effect: Effect) -> tuple[bool, ...]:
            made = effect.choice
            return (
                made.crashing != wanted.crashing,
                made.choosing != wanted.choosing,
                made.what != wanted.what,
            )

        effect = effects[0] if len(effects) == 1 else min(effects, key=unlike, default=None)
        return effect and self.steps.take(moment, slot, cause, effect, at, reading)

    def match(
        self, moment: Moment, slot: int, step: Step, target: int, manner: Manner
    ) -> tuple[Any, int, float] | None:
        """Return what is pending and most like `step`, with its first and last time, or None."""
        steps, (kind, what) = self.steps, (step.choice.kind, step.choice.what)
        causes: Sequence[Any] = ()
        if kind in OF_NETWORK:
            change = steps.tables.fault_budgets.network_fault(moment.fault_state, step.choice)
            causes = [] if change is None else [change]
        elif slot < 0:
            return None
        elif step.choice.source:
            return self._message(moment, slot, step, target, manner)
        elif kind in (Kind.FIRE, *_OF_TIMERS):
            return self._timer(moment, slot, _OF_TIMERS.get(kind, what), target)
        elif kind in (Kind.ACT, Kind.INVOKE):
            events = [each for each in steps.actions(moment, slot) if each.kind == kind.value]
            causes = [each for each in events if kind is Kind.INVOKE or str(each.what) == what]
            causes = causes or [e for e in events if _form(str(e.what)) == _form(what)]
        elif kind is Kind.PAUSE:
            causes = [None] if steps.may_pause(moment, slot) else []
        elif kind is Kind.CRASH:
            causes = (
                [] if steps.is_script[slot] else [FAIL if FAIL in moment.timers[slot] else CRASH]
            )
        elif not steps.is_script[slot]:
            causes = [e for e in steps.faults(moment, slot) if e.choice and e.choice.kind is kind]
            causes.sort(key=lambda each: each.choice.what != what)
        return (causes[0], moment.now, inf) if causes else None

    def _timer(
        self, moment: Moment, slot: int, what: str, target: int
    ) -> tuple[str, int, float] | None:
        timers = moment.timers[slot]
        if (RESUME in timers) != (what == RESUME):
            return None
        sort = what if what in (START, RESUME) else what.partition(" ")[0]
        like = [(name, *each) for name, each in timers.items() if name.partition(" ")[0] == sort]
        # Timers with data may have been renumbered, so one that is due comes first.
        return min(
            like, key=lambda e: (not e[1] <= target <= e[2], e[0] != what, e[2]), default=None
        )

    def _message(
        self, moment: Moment, slot: int, step: Step, target: int, manner: Manner
    ) -> tuple[Flight, int, float] | None:
        steps, choice = self.steps, step.choice
        source, form = steps.tables.slot_of.get(choice.source), _form(choice.what)
        best, least = None, (True, inf, True, True, True)
        # A drop or a duplication has no age, and takes the first copy.
        is_delivery = choice.kind is Kind.DELIVER
        age = step.age if is_delivery else None
        for each in moment.flights:
            if each.target != slot or each.source != source:
                continue
            text = steps.tables.envelopes.values[each.number].text
            is_other = text != choice.what
            off = is_other if age is None else abs(target - each.sent - age)
            if is_other and not manner.is_loose and (age is None or 64 * off > age):
                continue
            if is_other and message_class(text) != message_class(choice.what):
                continue
            is_untimely = not each.first <= target <= each.last
            # A copy that has come before is the last resort, or an equal one would stay due.
            is_spare = is_delivery and each.has_come
            key = _form(text) != form, off, is_other, is_delivery and is_untimely, is_spare
            if key < least:
                best, least = each, key
        if best is None:
            return None
        last = max(best.last, moment.now) if is_delivery or not steps.is_ordered else inf
        return best, best.first if is_delivery else 0, last

    # -- checks ------------------------------------------------------------------------------------

    def wrong_after(self, points: Sequence[Point]) -> str | None:
        """Return the property's message if the run through `points` violates it."""
        last = points[-1]
        if last.wrong is None and last.moment.raised is None and self.prop.is_of_deadlock:
            return self._checker.last(self._whole(last.moment))
        return last.wrong

    def checked(self, before: Point, moment: Moment) -> Point | None:
        """Check the step from `before` to `moment`. Return None if it leaves the constraint."""
        if moment.raised is not None:
            raised = moment.raised.raised
            assert raised is not None
            return Point(moment, None, raised.reason if self.prop.is_broken_by(raised) else None)
        assert moment.path is not None
        sees_time_pass = self.reads_time and self.prop.sort in (Sort.ALWAYS, Sort.REACHABLE)
        if moment.path.choice.kind in (Kind.PAUSE, Kind.RESUME) and not sees_time_pass:
            return Point(moment, before.memory)
        if not self._is_whole:
            try:
                return self._checked(before, moment, self._local)
            except MessagesRead:
                self._is_whole = True
            except PropertyError as error:
                if not reads_clock(error):
                    raise
                self._is_whole = self.reads_time = True
        return self._checked(before, moment, self._whole)

    def _checked(
        self, before: Point, moment: Moment, world_of: Callable[[Moment], World]
    ) -> Point | None:
        assert moment.path is not None
        world, choice, sort = world_of(moment), moment.path.choice, self.prop.sort
        if self._within is not None and self._within(world) is not None:
            return None
        if before.memory is not None:
            memory = before.memory.after(world, [choice.node] if moves_a_process(choice) else [])
            return Point(moment, memory, memory.wrong)
        if sort in (Sort.NO_RAISE, Sort.EVENTUALLY):
            return Point(moment)
        worlds = [world]
        if sort is Sort.STEP_ALWAYS:
            if moment.is_ignored:
                return Point(moment)
            worlds.insert(0, world_of(before.moment))
        if isinstance(world, TimedWorld):
            wrong = self._checker.step(worlds[0], choice, world)
            self.reads_time |= world.is_time_read
            return Point(moment, None, wrong)
        return Point(moment, None, self._memoized(*worlds).wrong)

    def _local(self, moment: Moment) -> World:
        cells = tuple(map(dict.__getitem__, self._empty, moment.states))
        return LocalWorld(
            self.steps.tables, cells, moment.fault_state, self.steps.history_of(moment)
        )

    def _whole(self, moment: Moment) -> TimedWorld:
        return TimedWorld(self.steps.world_of(moment), moment.now)


def timed_like(follower: Follower, schedule: Sequence[Choice]) -> tuple[Choice, ...]:
    """Return a violating timed run that is close to `schedule`, or () if there is none."""
    clocks, plan = follower.plan_for(schedule)
    for manner in (Manner(is_patient=True), Manner(is_loose=True)):
        *earlier, last = follower.run(clocks, plan, manner)
        if earlier and last.wrong is not None:
            return follower.steps.schedule_of(last.moment)
    return ()


@lru_cache(maxsize=4096)
def _form(text: str) -> str:
    return _NUMBERS.sub("", text)
