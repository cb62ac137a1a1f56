"""Makes the nearest runs of a simulated counterexample, as guided simulations."""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from operator import attrgetter

from happysim.model.choice import Choice, Kind
from happysim.search.runs.call_cost import simulated_step_cost
from happysim.search.schedule import Run, follow_under
from happysim.sim.replay.fault_events import is_end
from happysim.sim.replay.guide import Guide, Trip
from happysim.spec.property import Sort
from happysim.spec.run_rules import SIMULATED
from happysim.spec.verdict import Broken
from happysim.trace.explanation.changes import Change, no_change
from happysim.trace.explanation.endings import CONVERGENCE_WORK_PER_STEP, Evidence
from happysim.trace.explanation.original import Key, Original, Step, identity_of, role_of
from happysim.trace.explanation.states import Refuted
from happysim.trace.message_origins import sendings
from happysim.trace.needs import Schedule
from happysim.trace.timed.guided import (
    GuidedReplay,
    course_of,
    guided_replay,
    trips_of,
    with_arrivals,
)
from happysim.worlds.world import World

# A run that takes more steps up to its deadline decides nothing.
_STEPS_MAX = 4_000
# A simulated step, which calls its handler, in cached steps.
_STEP_WORK = 4
# Setting up a simulation, in its steps.
_SETUP_STEPS = 20
# A run is continued until it is this many times as long as the original.
_CONTINUED_STRETCH = 2
# A failure before the run is this many times as long is the old one, which has only moved.
_PLAN_STRETCH = 1.25
# A message that is moved back takes at most this many times the longest latency of the run.
_SLOWER_MAX = 4
# A message is as quick as this share of those on its link, unless the run has a quicker one.
_QUICK_SHARE = 0.1
_SENT = attrgetter("sent")


def work_of_run(world: World, steps: int) -> int:
    """Return the work of a simulation from `world` that takes so many `steps`, in cached steps."""
    work_per_step = _STEP_WORK * simulated_step_cost(world)
    return work_per_step * (_SETUP_STEPS + steps)


class _Guide(Guide):
    """A `Guide` in which a message that is sent at a new time keeps its loss and its copies.

    It stands for the recorded message that is nearest in time, among the equal ones or else among
    those of its class, unless another message already does.
    """

    def __post_init__(self) -> None:
        super().__post_init__()
        self._like: dict[Key, list[Trip]] = defaultdict(list)
        self._used = set[tuple[str, str, str, int]]()
        self._stands_for: dict[tuple[str, str, str, int], Trip] = {}
        for trip in sorted(self.trips, key=_SENT):
            identity = Kind.DELIVER, trip.source, trip.target, trip.text
            for key in {identity, role_of(identity)}:
                self._like[key].append(trip)

    def trip(self, source: str, target: str, text: str, now: int) -> tuple[bool, int | None]:
        was_sent, latency = super().trip(source, target, text, now)
        if was_sent:
            self._used.add((source, target, text, now))
            return was_sent, latency
        old = self._nearest((Kind.DELIVER, source, target, text), now)
        if old is None or (source, target, old.text, old.sent) in self._used:
            return was_sent, latency
        self._used.add((source, target, old.text, old.sent))
        self._stands_for[source, target, text, now] = old
        return (True, None) if old.came is None else (False, old.came - old.sent)

    def copies(self, source: str, target: str, text: str, now: int) -> int:
        if old := self._stands_for.get((source, target, text, now)):
            return super().copies(source, target, old.text, old.sent)
        return super().copies(source, target, text, now)

    def _nearest(self, identity: Key, now: int) -> Trip | None:
        trips = self._like.get(identity) or self._like.get(role_of(identity), [])
        at = bisect_left(trips, now, key=_SENT)
        neighbours = trips[max(0, at - 1) : at + 1]
        return min(neighbours, key=lambda trip: abs(trip.sent - now), default=None)


class SimulatedRuns:
    """The `NearestRuns` of `run`, the simulated counterexample of `verdict` from `world`.

    If it `is_brief`, a run for an invariant ends soon after the original.
    """

    def __init__(self, verdict: Broken, run: Run, world: World, is_brief: bool) -> None:
        self.work = 0
        self.original = _original_of(run)
        self._prop = verdict.of
        self._world = world
        self._course = verdict.course or course_of(run.schedule)
        self._trips = with_arrivals(trips_of(run, self._course.ends), self._course)
        self._plan_end = _PLAN_STRETCH * self.original.end
        links = {message.link for message in self.original.messages}
        # By link, the latency of a quick message. `_slowest` is that of the slowest of any link.
        self._quick = {link: _quick_latency(world, *link) for link in links}
        self._slowest = max(self._quick.values(), default=0)
        for trip in self._trips:
            if trip.came is not None:
                link, latency = (trip.source, trip.target), trip.came - trip.sent
                self._quick[link] = min(latency, self._quick.get(link, latency))
                self._slowest = max(latency, self._slowest)
        self.original.quickest = {link: 2 * quick for link, quick in self._quick.items()}
        divergence = self._prop.divergence
        self._convergence = None
        if divergence and divergence.covers(world.tables):
            # A longer simulation would write again, so `converges` continues the run by itself.
            self._convergence = divergence.new_continuations(world.tables)
            self._course = replace(self._course, until=self.original.end)
        elif self._prop.sort not in (Sort.EVENTUALLY, Sort.QUIESCENT):
            stretch = _PLAN_STRETCH if is_brief else _CONTINUED_STRETCH
            until = int(stretch * self.original.end) + self._slowest
            self._course = replace(self._course, until=until)

    def fails_unchanged(self) -> bool:
        """See `NearestRuns`."""
        made = self._simulate(self._guide(no_change(self.original)))
        return not (made.is_too_long or (_passes(made) and self._agrees(made.schedule)))

    def passing_runs(self, changes: Sequence[Change]) -> list[Evidence]:
        """See `NearestRuns`."""
        made = map(self._passing_run, filter(None, map(self._timely, changes)))
        return [partial(tuple, schedule) for schedule in made if schedule is not None]

    def _timely(self, change: Change) -> Change | None:
        """Return `change`, with its first step late enough for the swap. None if it cannot be.

        A timer does not move, and a message does not become much slower than the slowest.
        """
        if change.swapped is None:
            return change
        original = self.original
        first = original.by_number[change.swapped[0]]
        is_forward = first.number not in change.edits
        arrival = self._arrival(change) if is_forward else original.time_of(change.swapped[1])
        if is_forward and arrival < original.time_of(first.number):
            return change
        time = arrival - original.time_of(first.sent or 0)
        is_in_reach = first.sent is not None and time <= _SLOWER_MAX * self._slowest
        if not (is_in_reach or first.choice.kind is Kind.ACT):
            return None
        late = replace(first, place=first.number + 0.5, time=time)
        return change._replace(edits={**change.edits, first.number: late})

    def _arrival(self, change: Change) -> int:
        """Return the time of the last of the steps that `change` moves forward."""
        times: dict[int | None, int] = {}
        at_process: dict[str, int] = {}
        time = 0
        for step in filter(None, change.edits.values()):
            time = self._time_of(step)
            if step.sent is not None and step.sent in times:
                time -= self.original.time_of(step.sent) - times[step.sent]
            elif step.sent is None:
                time = max(time, at_process.get(step.choice.node, 0))
            times[step.number] = at_process[step.choice.node] = time
        return time

    def _passing_run(self, change: Change) -> Schedule | None:
        """Return the run for `change`, or None if that has had no effect. Raises `Refuted`."""
        guide = self._guide(change)
        made = self._simulate(guide)
        if not self._has_effect(change, made.schedule):
            return None
        if not _passes(made) and made.now > self._plan_end and not guide.is_open_ended:
            # The continuation may have met the bug again, so the second one has other delays.
            guide = self._guide(change)
            guide.is_open_ended = True
            made = self._simulate(guide)
        if not (_passes(made) and self._agrees(made.schedule)):
            raise Refuted
        return made.schedule

    def _agrees(self, schedule: Schedule) -> bool:
        """For `converges`, return whether the replicas agree after `schedule` without a write."""
        if self._convergence is None:
            return True
        before = self._convergence.work
        world = follow_under(SIMULATED, self._world, schedule).world
        answer = self._convergence.outcome(world).answer
        self.work += len(schedule) + (self._convergence.work - before) // CONVERGENCE_WORK_PER_STEP
        return bool(answer.passes)

    def _simulate(self, guide: Guide) -> GuidedReplay:
        made = guided_replay(
            self._world, self._prop, guide, self._course, steps_max=_STEPS_MAX, decides=False
        )
        self.work += work_of_run(self._world, len(made.schedule))
        return made

    def _guide(self, change: Change) -> _Guide:
        original = self.original
        schedule = dict(enumerate(original.run.schedule, 1))
        trips = list(self._trips)
        ends = self._course.ends
        for number, step in change.edits.items():
            old = schedule.pop(number, None)
            if step is None:
                if old is not None and old.fault is not None and len(change.edits) == 1:
                    ends = tuple(end for end in ends if not is_end(old, end))
                continue
            at = self._time_of(step)
            if step.sent is not None:
                trips = self._with_arrival(trips, step, at)
            if old is not None:
                schedule[number] = replace(step.choice, at=at)
        in_order = sorted(schedule.values(), key=lambda choice: choice.at or 0)
        return _Guide(in_order, trips, ends)

    def _time_of(self, step: Step) -> int:
        """Return the time of the edited `step`. It is a nanosecond off that of its rival."""
        shift = (step.place > step.number) - (step.place < step.number)
        if step.choice.kind is Kind.FIRE:
            return self.original.time_of(step.number)
        if step.sent is None:
            return max(0, step.time + shift)
        return self.original.time_of(step.sent) + max(step.time + shift, self._quick[step.link])

    def _with_arrival(self, trips: list[Trip], step: Step, at: int) -> list[Trip]:
        """Return `trips`, in which the message of `step` now arrives at the time `at`."""
        choice = step.choice
        sent = self.original.time_of(step.sent or 0)
        own = Trip(choice.source, choice.node, choice.what, sent, at)
        copies = [trip for trip in trips if trip.sent == sent and replace(trip, came=at) == own]
        arrived = self.original.time_of(step.number)
        old = min(copies, key=lambda trip: trip.came not in (arrived, None), default=None)
        return [*(trip for trip in trips if trip is not old), own]

    def _has_effect(self, change: Change, schedule: Schedule) -> bool:
        """Return whether `schedule` has the `change`, which a fault or the timing may prevent."""
        original = self.original
        if change.swapped is not None:
            first, second = (self._index(number, change, schedule) for number in change.swapped)
            return second is not None and (first is None or second < first)
        number = min(change.edits)
        old = original.run.schedule[number - 1]
        return not any(choice == old and choice.at == old.at for choice in schedule)

    def _index(self, number: int, change: Change, schedule: Schedule) -> int | None:
        """Return where `schedule` has step `number` of the original, by counting equal steps."""
        step = change.edits.get(number) or self.original.by_number[number]
        steps = self.original.steps
        earlier = sum(one.identity == step.identity for one in steps if one.number < number)
        equal = [at for at, choice in enumerate(schedule) if identity_of(choice) == step.identity]
        return equal[earlier] if earlier < len(equal) else None


def _quick_latency(world: World, source: str, target: str) -> int:
    link = world.tables.topology.link(source, target)
    if link is None:
        return 0
    return world.tables.declared.bounded(link, source, target).latency.ns_at(_QUICK_SHARE)


def _passes(made: GuidedReplay) -> bool:
    return made.wrong is None and not (made.has_raised or made.is_too_long)


def _original_of(run: Run) -> Original:
    original = Original(run)
    sent: dict[int, list[Choice]] = defaultdict(list)
    for delivery, number in sendings(run):
        sent[number].append(delivery)
    for number in range(len(run.schedule) + 1):
        if number:
            original.add_step(number)
        for delivery in sent[number]:
            original.add_message(delivery, number)
    original.finish()
    return original
