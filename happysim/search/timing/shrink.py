"""Shrinks a counterexample under a `Timing` by editing its plan, so every candidate is possible.

Delta debugging removes faults, messages and stretches of time. A local search with a fixed seed
then tries random edits, and accepts runs of equal cost to leave a local minimum. At last, clocks
become exact and messages quick wherever the violation allows, so what is left is what it needs.
The effort is counted in steps, so the result is deterministic.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterator
from dataclasses import replace
from fractions import Fraction
from functools import partial

from happysim.content.random_streams import floats
from happysim.errors import ProtocolError
from happysim.model.choice import REPAIRS, Choice, Kind
from happysim.model.latency import NS_PER_S
from happysim.model.message_class import message_class
from happysim.search.runs.work import call_cost
from happysim.search.schedule import initial_world
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.other_failures import with_other_failures
from happysim.search.shrinking.same_failure import SameFailure
from happysim.search.timing.plans import Follower, Manner, Point, Step, plan_of
from happysim.search.timing.steps import Clocks
from happysim.spec.identity.failed_check import reason_or_empty
from happysim.spec.property import PropertyError
from happysim.spec.verdict import Broken, Course

# The effort of all candidates, in cached steps: the most, and the most without a gain.
_EFFORT_MAX, _PATIENCE = 500_000, 60_000
# Shrinking that is not quick, as in `happysim shrink`, gets this many times the most.
_PATIENT_FACTOR = 4
# The local search also ends after this many candidates without a gain, for each step of the run.
_TRIES_PER_STEP = 25
# The steps that happen by themselves if a plan lacks them.
_FORCED = frozenset({Kind.FIRE, Kind.START, Kind.RESUME})
_VOLUNTARY = Kind.ACT, Kind.INVOKE
_STRICT, _LOOSE, _PATIENT = Manner(), Manner(is_loose=True), Manner(is_patient=True)

Plan = list[Step]


def shrink_under_timing(
    broken: Broken,
    progress: Callable[[tuple[Choice, ...]], None] | None,
    effort_max: int,
    deadline: Deadline,
    follower: Follower | None = None,
) -> Broken:
    """Return `broken` with fewer faults and steps; see `shrink`."""
    world = initial_world(broken.of.scenario, broken.start)
    follower = follower or Follower(world, broken.of, broken.rules)
    follower.steps.cache_readings()
    own_max = _EFFORT_MAX if deadline.is_quick else _PATIENT_FACTOR * _EFFORT_MAX
    shrinker = _Shrinker(follower, broken, progress, min(effort_max, own_max), deadline)
    clocks, plan = follower.plan_for(broken.schedule)
    if not shrinker.attempt(plan, _PATIENT, clocks):
        raise ValueError(f"this schedule does not violate {broken.of.name} in time")
    shrinker.run()
    last = shrinker.points[-1]
    shrunk = shrinker.verdict(last, reason_or_empty(last.wrong))
    # Only `shrink_stuck` can make the verdict of a lasso.
    return with_other_failures(shrunk, shrinker.failure) if broken.cycle is None else shrunk


class _Shrinker:
    """Keeps the cheapest violating run: its `points` from the initial state on, and its `plan`."""

    def __init__(
        self,
        follower: Follower,
        broken: Broken,
        progress: Callable[[tuple[Choice, ...]], None] | None,
        effort_max: int,
        deadline: Deadline,
    ) -> None:
        self._follower, self._progress, self._deadline = follower, progress, deadline
        self._broken = broken
        self._effort_max = effort_max
        self.failure = SameFailure(broken)
        self._call = call_cost(follower.steps.world)
        self._draw = floats(1, "shrinking under a timing")
        self.points: list[Point] = []
        self.plan: Plan = []
        # The faults and the steps of the best run, and the effort and the tries at its last gain.
        self._cost = len(broken.schedule), len(broken.schedule)
        self._gained_at = self._tries = self._reports_at = 0

    @property
    def _effort(self) -> int:
        return self._follower.steps.taken + self._call * self._follower.steps.calls

    def verdict(self, last: Point, reason: str) -> Broken:
        """Return the counterexample that ends at `last`, with `reason`."""
        schedule = self._follower.steps.schedule_of(last.moment)
        return replace(
            self._broken, reason=reason, schedule=schedule, course=Course(last.moment.now)
        )

    def _may_go_on(self) -> bool:
        return not (
            self._deadline.is_spent(self._effort, self._effort_max) or self._deadline.has_passed()
        )

    def run(self) -> None:
        self._gap = self._follower.short_gap
        self._simplify_clocks()
        cost = None
        while cost != self._cost and self._may_go_on():
            self._delete()
            cost = self._cost
            self._search_locally()
        self._effort_max += self._effort_max // 4
        self._simplify_clocks()
        self._simplify_times()
        self._simplify_clocks()

    def attempt(self, plan: Plan, manner: Manner, clocks: Clocks | None = None) -> bool:
        """Keep the run of `plan` if it violates the property at no more cost. Return whether so."""
        if self.points and not self._may_go_on():
            return False
        if clocks is None:
            pairs = enumerate(zip(plan, self.plan, strict=False))
            same = next((at for at, (a, b) in pairs if a is not b), min(len(plan), len(self.plan)))
            points = self.points[: same + 1]
        else:
            same, points = 0, [self._follower.first(clocks)]
        self._tries += 1
        faults, size = self._cost
        try:
            for point in self._follower.follow(points[-1], plan[same:], manner):
                points.append(point)
                # A run with fewer faults may be a little longer.
                if len(points) > 1 + size + (size // 2 if point.moment.faults < faults else 0):
                    return False
        except (ProtocolError, PropertyError):
            if not self.points:
                raise
            return False  # At other times the code has another bug, which is not the one to show.
        last = points[-1]
        cost = last.moment.faults, len(points) - 1
        wrong = None if cost > self._cost else self._follower.wrong_after(points)
        if wrong is None:
            return False
        if not self.points:  # This is the original run.
            self.failure.expect(wrong)
        if not self.failure.accepts(wrong, len(points), partial(self.verdict, last, wrong)):
            return False
        self.plan = [*self.plan[:same], *plan_of(last.moment)[same:]]
        self.points, is_gain, self._cost = points, cost < self._cost, cost
        if is_gain:
            self._gained_at, self._tries = self._effort, 0
            if self._progress is not None and self._effort >= self._reports_at:
                # A schedule costs about as much as a run without the cache, so some are skipped.
                self._reports_at = self._effort + 4 * self._call * len(points)
                self._progress(self._follower.steps.schedule_of(last.moment))
        return True

    # -- delta debugging ---------------------------------------------------------------------------

    def _delete(self) -> None:
        cost = None
        while cost != self._cost and self._may_go_on():
            cost = self._cost
            self._cut_stretches(len(self.plan) // 8)
            groups = {group: None for step in self.plan for group in _groups(step.choice)}
            for group in groups:
                gone = {at for at, e in enumerate(self.plan) if group in _groups(e.choice)}
                if gone and not self.attempt(_without(self.plan, gone), _STRICT):
                    self.attempt(_without(self.plan, gone), _PATIENT)
            self._remove_optional_steps()
            self._cut_loops()
            if len(self.plan) < 100:
                self._cut_stretches(0)

    def _cut_stretches(self, least: int) -> None:
        """Remove stretches of more than `least` steps, together with their time."""
        size = len(self.plan) // 2
        while size > least:
            stop = len(self.plan) - 1
            while stop > 0:
                self.attempt([*self.plan[: max(0, stop - size)], *self.plan[stop:]], _LOOSE)
                stop = min(stop - (size + 1) // 2, len(self.plan) - 1)
            size = size * 2 // 3

    def _remove_optional_steps(self) -> None:
        """Remove deliveries, actions and faults, and keep the times of the other steps."""
        size = len(self.plan)
        while size:
            stop = len(self.plan)
            while optional := [
                at for at, e in enumerate(self.plan[:stop]) if e.choice.kind not in _FORCED
            ]:
                self.attempt(_without(self.plan, {*optional[-size:]}), _PATIENT)
                stop = optional[-size:][0]
            size //= 2

    def _cut_loops(self) -> None:
        """Remove all that happens from one step to a later one like it, such as a heartbeat."""
        for role in {_role(step.choice): None for step in self.plan}:
            span, at = len(self.plan), 0
            while span and self._effort - self._gained_at < _PATIENCE:
                like = [index for index, e in enumerate(self.plan) if _role(e.choice) == role]
                span = min(span, len(like) - 1)
                if at + span >= len(like) or span <= 0:
                    span, at = max(0, span // 2), 0
                    continue
                cost, plan = self._cost, self.plan
                self.attempt([*plan[: like[at] + 1], *plan[like[at + span] + 1 :]], _LOOSE)
                if cost == self._cost:
                    at += max(span, len(like) // 6)

    # -- local search ------------------------------------------------------------------------------

    def _search_locally(self) -> None:
        self._gained_at, self._tries = self._effort, 0
        while self.plan and self._may_go_on() and self._effort - self._gained_at < _PATIENCE:
            if self._tries > _TRIES_PER_STEP * len(self.plan):
                return
            plan = self._edited(self.plan)
            while plan and self._draw() < 0.3:
                plan = self._edited(plan)
            self.attempt(plan, Manner(self._draw() < 0.3, self._draw() < 0.7))

    def _edited(self, plan: Plan) -> Plan:
        draw = self._draw
        at, way = int(draw() * len(plan)), draw()
        stop = min(len(plan), at + 1 + int(draw() * draw() * draw() * len(plan)))
        step, stretch = plan[at], range(at, stop)
        if way < 0.15:
            like = [index for index, e in enumerate(plan) if _role(e.choice) == _role(step.choice)]
            low, high = sorted((at, like[int(draw() * len(like))]))
            return [*plan[: low + 1], *plan[high + 1 :]]
        if way < 0.3:
            return [*plan[:at], *plan[stop:]]
        if way < 0.55:
            groups = [*_groups(step.choice), ("node", step.choice.node)]
            group = groups[int(draw() * len(groups))]
            among = stretch if way < 0.45 else range(at + 1)
            return _without(plan, {each for each in among if group in _groups(plan[each].choice)})
        if way < 0.7:
            quick = (each._replace(gap=self._gap) for each in plan[at:stop])
            return [*plan[:at], *quick, *plan[stop:]]
        if way < 0.78:
            longest = int(max(self._follower.steps.delays, default=NS_PER_S) * draw() * draw())
            return [*plan[:at], step._replace(gap=step.gap + longest), *plan[at + 1 :]]
        if way < 0.9:
            return _moved(plan, at, stop, int(draw() * (at + 1)), self._gap)
        # One process does earlier what it did in the stretch, without waiting for the others.
        own = [
            each
            for each in stretch
            if step.choice.node in (plan[each].choice.node, plan[each].choice.source)
        ]
        start = int(draw() * (at + 1))
        rest = _without(plan, {*own})
        return [*rest[:start], *(plan[e]._replace(gap=self._gap) for e in own), *rest[start:]]

    # -- what the run leans on ---------------------------------------------------------------------

    def _simplify_clocks(self) -> None:
        for slot in range(len(self.points[0].moment.clocks)):
            for keeps_offset in (False, True):
                clocks = [*self.points[0].moment.clocks]
                offset, drift = clocks[slot]
                ahead = Fraction(offset if keeps_offset else 0, NS_PER_S)
                kept_drift = Fraction(0) if keeps_offset else drift
                clocks[slot] = self._follower.nearest_clock(slot, ahead, kept_drift)
                if clocks[slot] != (offset, drift):
                    any(self.attempt(self.plan, e, tuple(clocks)) for e in (_LOOSE, _PATIENT))

    def _simplify_times(self) -> None:
        """Let each message arrive soon after it was sent, and each step wait a round time."""
        for at in range(len(self.plan)):
            if at < len(self.plan) and (age := self.plan[at].age or 0) > 8 * self._gap:
                sent = self.points[at + 1].moment.now - age
                start = next(n for n in range(at, -1, -1) if self.points[n].moment.now <= sent)
                plan = self.plan
                self._if_as_fast(_moved(plan, at, at + 1, start, self._gap))
                if self.plan is plan and start and plan[start - 1].choice.kind in _VOLUNTARY:
                    # It cannot arrive sooner, but perhaps it can be sent later.
                    rest = _without(plan, {start - 1})
                    late = rest[at - 1]
                    sender = Step(plan[start - 1].choice, max(0, late.gap - self._gap))
                    arrival = Step(late.choice, min(late.gap, self._gap))
                    self._if_as_fast([*rest[: at - 1], sender, arrival, *rest[at:]])
        for at in range(len(self.plan)):
            if at >= len(self.plan) or self._is_fixed(at):
                continue
            self._hurry(at)
            step = self.plan[at] if at < len(self.plan) else self.plan[-1]
            for gap in _rounder(step.gap, self._gap):
                for keeps_times in (False, True):
                    if self.plan[at:][:1] == [step] and gap != step.gap:
                        self._if_as_fast(_with_gap(self.plan, at, gap, keeps_times))

    def _hurry(self, at: int) -> None:
        """Let the delivery at the index `at` be about as quick as it can, by bisection."""
        step, low = self.plan[at], 0
        while (step.age or 0) > 8 * self._gap and 40 * (step.gap - low) > (step.age or 0):
            plan, gap = self.plan, (low + step.gap) // 2
            self._if_as_fast(_with_gap(plan, at, gap, keeps_times=True))
            if self.plan is plan:
                low = gap
            elif at >= len(self.plan) or self.plan[at].gap >= step.gap:
                return
            step = self.plan[at]

    def _is_fixed(self, at: int) -> bool:
        choice = self.plan[at].choice
        slot = self._follower.steps.tables.slot_of.get(choice.node, 0)
        first, last = self.points[at].moment.timers[slot].get(choice.what, (0, 1))
        return first == last

    def _if_as_fast(self, plan: Plan) -> None:
        """Attempt `plan`, but keep the best run if its slowest message is faster."""
        points, before, cost = self.points, self.plan, self._cost
        if self.attempt(plan, _STRICT) and cost == self._cost:
            ages = [max([0, *(e.age or 0 for e in each)]) for each in (before, self.plan)]
            if ages[1] > max(ages[0], 8 * self._gap):
                self.points, self.plan = points, before


def _with_gap(plan: Plan, at: int, gap: int, keeps_times: bool) -> Plan:
    """Return `plan` with another `gap` before step `at`. With `keeps_times`, later steps stay."""
    step, later = plan[at], plan[at + 1 :]
    if keeps_times and later:
        later[0] = later[0]._replace(gap=max(0, later[0].gap + step.gap - gap))
    age = step.age and max(0, step.age + gap - step.gap)
    return [*plan[:at], Step(step.choice, gap, age), *later]


def _rounder(gap: int, short: int) -> Iterator[int]:
    """Yield times to wait instead of `gap` nanoseconds, simplest first. `short` is the least."""
    yield short
    for digits in (1, 2, 3):
        unit = 10 ** max(0, len(str(gap)) - digits)
        if gap % unit == 0:
            return
        yield from (gap // unit * unit, gap // unit * unit + unit)


def _role(choice: Choice) -> Hashable:
    return choice.kind, choice.node, choice.source, message_class(choice.what)


def _groups(choice: Choice) -> list[Hashable]:
    """Return the groups of steps that `choice` is in, each of which may be needless as a whole."""
    if choice.kind in _FORCED:
        return []
    if choice.is_fault or choice.kind.is_timed:
        faults = ("faults", choice.node)
        return [faults] if choice.kind in REPAIRS else [faults, ("fault", choice)]
    names = [("node", each) for each in (choice.node, choice.source) if each]
    return [*names, ("to", choice.node), ("link", choice.source, choice.node), _role(choice)]


def _without(plan: Plan, gone: Collection[int]) -> Plan:
    """Return `plan` without the steps at the indexes `gone`. The others keep their times."""
    kept, gap = [], 0
    for at, step in enumerate(plan):
        if at in gone:
            gap += step.gap
        else:
            kept.append(step._replace(gap=step.gap + gap) if gap else step)
            gap = 0
    return kept


def _moved(plan: Plan, start: int, stop: int, to: int, gap: int) -> Plan:
    """Return `plan` with the steps from `start` to `stop` moved up to `to`, and `gap` apart."""
    rest, moved = _without(plan, range(start, stop)), plan[start:stop]
    later = [rest[to]._replace(gap=max(0, rest[to].gap - gap * len(moved)))] if rest[to:] else []
    return [*rest[:to], *(Step(each.choice, gap) for each in moved), *later, *rest[to + 1 :]]
