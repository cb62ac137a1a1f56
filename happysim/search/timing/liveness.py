"""Decides whether a timed run violates a liveness property.

It does so if it stops short of the goal, if its last state is dead (`search/liveness/stalls.py`),
or if it is a fair lasso whose timers and messages have the same time left after each round. A cycle
with a random timer does not count, because it may need bad luck in every round.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import suppress
from copy import copy
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

from happysim.errors import NoClock
from happysim.model.choice import REPAIRS, Choice, Kind
from happysim.model.clock import Clock
from happysim.model.faults import unlimited
from happysim.model.latency import NS_PER_S
from happysim.model.timer import BEGIN, is_named, name_of
from happysim.model.timing import Timing
from happysim.search.liveness.lassos import in_space, lasso_run
from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.stalls import QUICK_RUNS, Stalls, Violation
from happysim.search.liveness.walk import Lasso, Walk
from happysim.search.schedule import Run, follow_under
from happysim.search.timing.plans import Follower, Manner, Point, Step
from happysim.search.timing.steps import FAIL, RESUME, Moment, Taken
from happysim.spec.liveness.continuation import Continuation, Ending, Start
from happysim.spec.liveness.dead_states import Trial
from happysim.spec.liveness.fairness import Duty
from happysim.spec.liveness.timed_continuation import TimedContinuation, Times
from happysim.spec.property import Property
from happysim.spec.run_rules import RunRules
from happysim.worlds.tables.rows import COSTS, RESTART
from happysim.worlds.world import World

if TYPE_CHECKING:
    from happysim.search.liveness.renamed_calls import RenamedCalls

# How often a cycle is repeated until its times have settled, and the most cycles that are tested.
_ROUNDS, _CYCLES_MAX = 8, 8
_T = TypeVar("_T")


class TimedPrefix(Prefix):
    """The timed run to `moment`, which is `plain` without its times. `is_slow` is as in `Times`."""

    def __init__(self, stalls: TimedStalls, moment: Moment, plain: Prefix, is_slow: bool) -> None:
        self.stalls, self.moment, self.plain, self.is_slow = stalls, moment, plain, is_slow
        self.space, self.state, self.parent = plain.space, plain.state, None
        self.is_waiting = plain.is_waiting

    @property
    def schedule(self) -> tuple[Choice, ...]:
        return self.stalls.follower.steps.schedule_of(self.moment)

    @property
    def start(self) -> Start:
        moment, now = self.moment, self.moment.now
        delays = {
            (slot, name): (max(0, first - now) / NS_PER_S, (last - now) / NS_PER_S)
            for slot, name, first, last in self.stalls.follower.steps.timers(moment)
        }
        flights = [(e.number, e.first - now, e.last - now) for e in moment.flights if e.is_due]
        times = Times(now, [Clock(*each) for each in moment.clocks], flights, self.is_slow)
        return self.plain.start._replace(delays=delays, kind=partial(TimedContinuation, times))

    def after_fault(self) -> TimedPrefix:
        return TimedPrefix(self.stalls, self.moment, self.plain.after_fault(), self.is_slow)

    def then(self, choice: Choice) -> TimedPrefix | None:
        after = self.along([choice])
        return after if after and after.moment is not self.moment else None

    def along(self, schedule: Iterable[Choice]) -> TimedPrefix | None:
        follower, moment, plan, now = self.stalls.follower, self.moment, [], self.moment.now
        for choice in schedule:
            at = now + follower.short_gap if choice.at is None else choice.at
            plan.append(Step(replace(choice, at=None), at - now))
            now = at
        for point in follower.follow(Point(moment, self.state.memory), plan, Manner()):
            moment = point.moment
        return self.stalls.at(moment, self.is_slow)

    def repairs(self) -> list[Choice]:
        steps, moment, found = self.stalls.follower.steps, self.moment, []
        for slot in steps.nodes:
            kinds = ((RESUME, Kind.RESUME), (FAIL, Kind.CRASH))
            name = steps.tables.names[slot]
            found += [Choice(kind, name) for timer, kind in kinds if timer in moment.timers[slot]]
            ways = (e for e in steps.faults(moment, slot) if e.cost in (RESTART, COSTS["frees"]))
            found += [each.choice for each in ways if each.choice]
        network = steps.tables.fault_budgets.network_faults(moment.fault_state)
        return found + [choice for _, choice in network if choice.kind in REPAIRS]

    def _is_owed(self, repair: Choice) -> bool:
        return repair.kind is Kind.RESUME or super()._is_owed(repair)


class TimedStalls(Stalls):
    """Examines the timed runs from `world`. `speeds` has the values of `is_slow` that are fair."""

    def __init__(self, space: ProductSpace, world: World, rules: RunRules) -> None:
        self.rules = replace(rules, keeps_history=space.history)
        self.follower = Follower(world, space.prop, self.rules)
        self._cycles = copy(space)
        # Timed steps know which messages are still to arrive, and which timers wait for them.
        space.tracks_fresh = space.holds_timers = False
        super().__init__(space)
        timing = self.follower.steps.timing
        self.dead.steps.duty = partial(_timed_duty, self.dead.steps.duty, timing)
        is_bounded = any(high is not None for _, high in (timing.latency, *timing.links.values()))
        is_quick = space.is_synchronous or space.prop.liveness.has_patience or not is_bounded
        self.speeds = (False,) if is_quick else (False, True)
        self._root = Prefix(space, space.first(world))
        self._known: dict[int, tuple[Taken, Prefix | None]] = {}

    def at(self, moment: Moment, is_slow: bool = False) -> TimedPrefix | None:
        """Return the run to `moment`, or None if it raises or if the property rules it out."""
        new, path = [], moment.path
        while path is not None and id(path) not in self._known:
            new.append(path)
            path = path.before
        plain = self._root if path is None else self._known[id(path)][1]
        for taken in reversed(new):
            plain = plain and _after(plain, taken)
            self._known[id(taken)] = taken, plain
        return None if plain is None else TimedPrefix(self, moment, plain, is_slow)

    def violation(
        self, schedule: Sequence[Choice], cycle: int, *, may_cycle: bool = True
    ) -> Lasso | Violation | None:
        """Return a counterexample near `schedule`, whose last `cycle` steps may repeat, or None.

        Unless it `may_cycle`, the counterexample stops or is stuck.
        """
        follower = self.follower
        clocks, plan = follower.plan_for(schedule)
        cycle = min(cycle, len(plan))  # Shrinking may have left fewer steps than the cycle had.
        longer = plan + plan[len(plan) - cycle :] * _ROUNDS
        if rounds := self._rounds_of_calls(schedule, cycle):
            _, longer = follower.plan_for(rounds)
        for manner in (Manner(is_patient=True), Manner(is_loose=True)):
            points = follower.run(clocks, longer, manner)
            last = points[-1]
            if last.wrong is not None or last.moment.raised is not None:
                return Violation(follower.steps.schedule_of(last.moment))
            if may_cycle and (lasso := self.lasso(points)):
                return lasso
            if found := self.stuck(last.moment):
                return found
        return None

    def _rounds_of_calls(self, schedule: Sequence[Choice], cycle: int) -> tuple[Choice, ...]:
        """Return `schedule` with more rounds, if it is untimed and these renumber its calls."""
        if not cycle or self._cycles.calls is None:
            return ()
        with suppress(NoClock):
            walk = Walk(self._cycles, self._cycles.first(self.follower.steps.world))
            if all(map(walk.choose, schedule)) and walk.renames_calls(cycle):
                for choice in [*schedule[-cycle:]] * _ROUNDS:
                    walk.follow(choice)
                return walk.schedule
        return ()

    def stuck(self, moment: Moment) -> Lasso | Violation | None:
        """End the faults that must end after `moment`. Return the counterexample that follows."""
        for prefix, trial in self._attempts(moment):
            if found := self.probe(prefix, trial, 0):
                return found
        return None

    def _attempts(self, moment: Moment) -> Iterator[tuple[Any, Trial]]:
        for is_slow in self.speeds:
            if (prefix := self.at(moment, is_slow)) and (ended := prefix.repaired()):
                yield ended, Trial()
                if self.space.stays:
                    yield ended, Trial(is_strict=True)

    def seems_stuck(self, moment: Moment) -> bool:
        """Return whether a few short runs from `moment` miss the goal."""
        seems_dead, attempts = self.dead.seems_dead, self._attempts(moment)
        return any(seems_dead(e.start, how, QUICK_RUNS, self.patience) for e, how in attempts)

    def lasso(self, points: Sequence[Point]) -> Lasso | None:
        """Return the first fair cycle of the run `points` that can repeat in time, or None."""
        places, tries = dict[Hashable, int](), 0
        for at, (moment, _, _) in enumerate(points):
            begin = places.get(key := self._time_left(moment), at)
            places[key], cycle = at, [each.moment for each in points[begin:at]]
            is_random = any(a != b for e in cycle for own in e.timers for a, b in own.values())
            if cycle and cycle[0].now < moment.now and not is_random and tries < _CYCLES_MAX:
                tries += 1
                with suppress(NoClock):  # What depends on a clock need not repeat.
                    walk = Walk(self._cycles, self._cycles.first(self.follower.steps.world))
                    is_taken = all(walk.choose(each.choice) for each in moment.steps())
                    if found := is_taken and walk.lasso(len(cycle)):
                        return found._replace(schedule=self.follower.steps.schedule_of(moment))
        return None

    def _time_left(self, moment: Moment) -> Hashable:
        """Return a key for `moment` that does not depend on its time."""
        if self._cycles.calls is not None:
            return self._time_left_of_calls(moment, self._cycles.calls)
        steps, now, is_exact = self.follower.steps, moment.now, self.space.view is None
        timers = ((at, name_of(name), a - now, b - now) for at, name, a, b in steps.timers(moment))
        flights = (
            (e.number if is_exact else 0, e.source, e.target, max(0, e.first - now), e.last - now)
            for e in moment.flights
            if e.is_due and (steps.is_open(moment, e) or self._has_endless_faults)
        )
        states = moment.states if is_exact else ()
        return *states, moment.fault_state, *sorted(timers), (*sorted(flights),)

    def _time_left_of_calls(self, moment: Moment, calls: RenamedCalls) -> Hashable:
        """Like `_time_left`, but the key does not depend on the numbers of calls either."""
        steps = self.follower.steps
        now = moment.now
        shapes = [calls.of_state(slot, state) for slot, state in enumerate(moment.states)]
        names = {call: name for shape in shapes for call, name in shape.awaits}
        timers = []
        for slot, timer, first, last in steps.timers(moment):
            shape = calls.of_step(Choice(Kind.FIRE, self.space.tables.names[slot], "", timer))
            call = () if shape is None else shape.renamed(names)
            timers.append((slot, name_of(timer), call, first - now, last - now))
        flights = []
        for flight in moment.flights:
            if flight.is_due and (steps.is_open(moment, flight) or self._has_endless_faults):
                message = calls.of_message(flight.number).renamed(names)
                flights.append((message, max(0, flight.first - now), flight.last - now))
        states = [shape.renamed(names) for shape in shapes]
        return *states, moment.fault_state, *sorted(timers), tuple(sorted(flights))

    @property
    def _has_endless_faults(self) -> bool:
        faults = self.space.tables.faults
        return unlimited in (faults.crashes, faults.partitions, faults.cuts)

    def _stopped(self, prefix: Any, run: Continuation) -> Lasso | None:
        # Every continuation tries the enabled actions again, so a replay would add the idle ones.
        schedule = run.schedule
        for effect in reversed(run.taken):
            if not effect.idle or effect.choice.kind is not Kind.ACT:
                break
            schedule.pop()
        last = prefix.along(schedule)
        rest = last and self.dead.run(last.start, Trial(), 0)
        if not rest or rest.ending is not Ending.STOPPED or not all(e.idle for e in rest.taken):
            return None
        unmet = self.space.never_met_text(rest.observer.unmet)
        end = "the run can stop here, because no later step changes anything"
        return Lasso(last.schedule, self._explained(last, unmet, end), 0)

    def _explained(self, prefix: Any, *parts: str) -> str:
        slow = ["each message takes its maximum latency"] if prefix.is_slow else []
        return super()._explained(prefix, *parts, *slow)


def _timed_duty(untimed: Callable[[Choice], Duty], timing: Timing, step: Choice) -> Duty:
    """Return the duty of `step`. A timer fires even if it is `unfair`, unless a client may wait."""
    duty = untimed(step)
    if step.kind is not Kind.FIRE or (is_named(step.what, [BEGIN]) and BEGIN not in timing.timers):
        return duty
    return duty._replace(is_owed=True)


def _after(plain: Prefix, taken: Taken) -> Prefix | None:
    choice = taken.choice
    if choice.kind in (Kind.PAUSE, Kind.RESUME):
        return plain.after_fault()
    if (after := plain.then(choice)) or taken.reading is None:
        return after
    return plain.then(replace(choice, reading=str(taken.reading)))


def examined(
    world: World, prop: Property, rules: RunRules, work: Callable[[TimedStalls], _T]
) -> _T:
    """Return the result of `work` for the timed runs of `prop` from `world`."""
    return in_space(prop, world, rules, lambda space: work(TimedStalls(space, world, rules)))


def stuck_run(
    rules: RunRules,
    world: World,
    prop: Property,
    schedule: Sequence[Choice],
    cycle: int,
    *,
    may_cycle: bool = True,
) -> Run | None:
    """Return the timed run near `schedule` that violates `prop`, or None; see `violation`."""
    found = examined(
        world, prop, rules, lambda stalls: stalls.violation(schedule, cycle, may_cycle=may_cycle)
    )
    if isinstance(found, Violation):
        run = follow_under(rules.unconstrained(), world, found.schedule, prop)
        return None if run.wrong is None else run
    return found and lasso_run(rules, world, found)
