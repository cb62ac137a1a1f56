"""Makes the nearest runs of a simulated counterexample, as guided simulations."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from happysim.model.choice import Choice, Kind
from happysim.search.schedule import Run
from happysim.sim.replay.fault_events import is_end
from happysim.sim.replay.guide import Guide, Trip
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken, Course
from happysim.trace.explanation.changes import Change, no_change
from happysim.trace.explanation.endings import Evidence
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
_STEP_WORK = 3
# Setting up a simulation, in its steps.
_SETUP_STEPS = 20
# A run is continued until it is this many times as long as the original.
_CONTINUED_STRETCH = 2


@dataclass
class _Guide(Guide):
    """A `Guide` that counts the `losses` of the original which a run has not repeated, by role.

    If it `moves_losses`, a message that is sent at a new time is lost in place of one of those.
    """

    moves_losses: bool = False
    losses: dict[Key, list[Trip]] = field(default_factory=lambda: defaultdict(list))
    has_moved_message: bool = False

    def __post_init__(self) -> None:
        super().__post_init__()
        for trip in self.trips:
            if trip.came is None:
                self.losses[_role(trip.source, trip.target, trip.text)].append(trip)

    def trip(self, source: str, target: str, text: str, now: int) -> tuple[bool, int | None]:
        was_sent, latency = super().trip(source, target, text, now)
        lost = self.losses[_role(source, target, text)]
        own = Trip(source, target, text, now, None)
        if was_sent and own in lost:
            lost.remove(own)
        elif lost and not was_sent:
            self.has_moved_message = True
            if self.moves_losses:
                lost.remove(min(lost, key=lambda trip: abs(trip.sent - now)))
                return True, None
        return was_sent, latency


def _role(source: str, target: str, text: str) -> Key:
    return role_of((Kind.DELIVER, source, target, text))


class SimulatedRuns:
    """The `NearestRuns` of `run`, the simulated counterexample of `verdict` from `world`."""

    def __init__(self, verdict: Broken, run: Run, world: World) -> None:
        self.work = 0
        self.original = _original_of(run)
        self._prop = verdict.of
        self._world = world
        self._course = verdict.course or course_of(run.schedule)
        self._trips = with_arrivals(trips_of(run, self._course.ends), self._course)
        latencies = (trip.came - trip.sent for trip in self._trips if trip.came is not None)
        # The links may not allow a message to be quicker than any that was seen.
        self._quickest = min(latencies, default=0)
        for message in self.original.messages:
            self.original.quickest[message.choice.source, message.choice.node] = 2 * self._quickest
        if self._prop.sort not in (Sort.EVENTUALLY, Sort.QUIESCENT):
            until = _CONTINUED_STRETCH * self.original.end + 2 * self._quickest
            self._course = replace(self._course, until=until)

    def fails_unchanged(self) -> bool:
        """See `NearestRuns`."""
        made = self._simulate(self._guide(no_change(self.original)), self._course)
        return made.wrong is not None or made.has_raised

    def passing_runs(self, changes: Sequence[Change]) -> list[Evidence]:
        """See `NearestRuns`."""
        passed: list[Evidence] = []
        for change in changes:
            guide = self._guide(change)
            schedule = self._passing_run(change, guide)
            if schedule is None:
                continue
            # A loss that is only missed because its message has moved would be a second change.
            if guide.has_moved_message and any(guide.losses.values()):
                self._passing_run(change, self._guide(change, moves_losses=True))
            passed.append(partial_schedule(schedule))
        return passed

    def _passing_run(self, change: Change, guide: _Guide) -> Schedule | None:
        """Return the run of `guide`, or None if `change` has had no effect. Raises `Refuted`."""
        made = self._simulate(guide, self._course)
        if not self._has_effect(change, made.schedule):
            return None
        if not _passes(made) and made.now > self.original.end and not guide.is_open_ended:
            # Its continuation may have met the bug again, so the second one has other delays.
            other = self._guide(change, guide.moves_losses)
            other.is_open_ended = True
            made = self._simulate(other, self._course)
        if not _passes(made):
            raise Refuted
        return made.schedule

    def _simulate(self, guide: Guide, course: Course) -> GuidedReplay:
        made = guided_replay(
            self._world, self._prop, guide, course, steps_max=_STEPS_MAX, decides=False
        )
        self.work += _STEP_WORK * (_SETUP_STEPS + len(made.schedule))
        return made

    def _guide(self, change: Change, moves_losses: bool = False) -> _Guide:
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
        return _Guide(in_order, trips, ends, moves_losses=moves_losses)

    def _time_of(self, step: Step) -> int:
        """Return the time of the edited `step`. One that has moved is a nanosecond off its rival."""
        shift = (step.place > step.number) - (step.place < step.number)
        if step.sent is None:
            return max(0, step.time + shift)
        return self.original.time_of(step.sent) + max(step.time + shift, self._quickest)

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


def partial_schedule(schedule: Schedule) -> Evidence:
    return lambda: schedule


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
