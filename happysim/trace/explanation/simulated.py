"""Simulates a counterexample again, without one of its faults or with one message sooner."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from happysim.model.choice import Choice, Kind
from happysim.search.schedule import Run
from happysim.sim.replay.fault_events import is_end
from happysim.sim.replay.guide import Guide, Trip
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken
from happysim.trace.explanation.candidates import delivery_of
from happysim.trace.explanation.endings import is_allowed
from happysim.trace.needs import Delay, Fault, Message, Schedule
from happysim.trace.timed.guided import (
    GuidedReplay,
    course_of,
    guided_replay,
    trips_of,
    with_arrivals,
)
from happysim.worlds.world import World

# A replay that takes more steps up to its deadline decides nothing.
_STEPS_MAX = 3_000
# A simulated step, which calls its handler, in cached steps.
_STEP_WORK = 4
# Setting up a simulation, in its steps.
_SETUP_STEPS = 20


class SimulatedReplays:
    """The `Replays` of `run`, the simulated counterexample of `verdict` from `world`."""

    def __init__(self, verdict: Broken, run: Run, world: World) -> None:
        self.work = 0
        self._verdict = verdict
        self._schedule = run.schedule
        self._times = [0, *(choice.at or 0 for choice in run.schedule)]
        self._world = world
        course = verdict.course or course_of(run.schedule)
        if verdict.of.sort not in (Sort.EVENTUALLY, Sort.QUIESCENT):
            # Long enough to see a failure that has only moved a little.
            course = replace(course, until=min(course.until, self._times[-1] * 5 // 4))
        self._course = course
        self._trips = with_arrivals(trips_of(run, course.ends), course)

    def fails_unchanged(self) -> bool:
        """See `Replays`."""
        made = self._replay(Guide(self._schedule, self._trips, self._course.ends))
        return made.wrong is not None or made.has_raised

    def passing_run(self, cause: Fault | Delay) -> Schedule | None:
        """See `Replays`."""
        guide = self._without_fault(cause) if isinstance(cause, Fault) else self._sooner(cause)
        if guide is None:
            return None
        made = self._replay(guide)
        if made.wrong is not None or made.has_raised or made.is_too_long:
            return None
        if not self._lacks(made.schedule, cause):
            return None
        self.work += _STEP_WORK * len(made.schedule)
        return made.schedule if is_allowed(self._verdict, made.schedule) else None

    def _replay(self, guide: Guide) -> GuidedReplay:
        made = guided_replay(
            self._world, self._verdict.of, guide, self._course, steps_max=_STEPS_MAX, decides=False
        )
        self.work += _STEP_WORK * (_SETUP_STEPS + len(made.schedule))
        return made

    def _lacks(self, schedule: Schedule, cause: Fault | Delay) -> bool:
        """Return whether the change has had its effect, which another fault may prevent."""
        if isinstance(cause, Fault):
            fault = self._schedule[cause.steps[0] - 1]
            return not any(choice == fault and choice.at == fault.at for choice in schedule)
        early = [step for step in schedule if (step.at or 0) < self._times[cause.before]]
        original = self._schedule[: cause.before - 1]
        return _arrivals(cause.message, early) > _arrivals(cause.message, original)

    def _without_fault(self, fault: Fault) -> Guide:
        first = self._schedule[fault.steps[0] - 1]
        schedule = []
        for number, choice in enumerate(self._schedule, 1):
            if number not in fault.steps:
                schedule.append(choice)
            elif choice.crashing and choice.kind is not Kind.CRASH:
                schedule.append(replace(choice, crashing=""))
        trips = self._trips
        if first.kind is Kind.DROP:
            trips = self._other_trips(first, first.at or 0)
        ends = self._course.ends
        if first.fault is not None and len(fault.steps) == 1:
            ends = tuple(choice for choice in ends if not is_end(first, choice))
        return Guide(schedule, trips, ends)

    def _sooner(self, delay: Delay) -> Guide | None:
        """Let the message of `delay` arrive just before its rival, or else like the quickest."""
        delivery = delay.message.delivery
        sent = self._times[delay.message.sent]
        arrival = self._times[delay.before] - 1
        if delay.before == delay.message.arrives or delay.of_reply:
            latencies = (trip.came - trip.sent for trip in self._trips if trip.came is not None)
            quickest = min(latencies, default=0)
            if sent + 2 * quickest > arrival:
                return None
            arrival = sent + quickest
        if arrival < sent or delay.ahead:
            return None
        trip = Trip(delivery.source, delivery.node, delivery.what, sent, arrival)
        return Guide(self._schedule, [*self._other_trips(delivery, sent), trip], self._course.ends)

    def _other_trips(self, choice: Choice, sent: int) -> list[Trip]:
        """Return the messages other than that of `choice`, which was `sent` at that time."""
        own = Trip(choice.source, choice.node, choice.what, sent, None)
        return [trip for trip in self._trips if replace(trip, came=None) != own]


def _arrivals(message: Message, steps: Sequence[Choice]) -> int:
    """Count the `steps` that deliver `message` or an equal one."""
    return [delivery_of(step) for step in steps if step.kind is Kind.DELIVER].count(
        message.delivery
    )
