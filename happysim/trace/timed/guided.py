"""Guided replay of a recorded run, on the current code or with some faults removed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from happysim.errors import HandlerRaised
from happysim.model.choice import Choice, Kind
from happysim.search.schedule import Run
from happysim.sim.error_counterexample import noted_errors, record_last_step
from happysim.sim.liveness import unmet_after
from happysim.sim.overtime import has_overtime, reason_after_overtime
from happysim.sim.replay.guide import Guide, Trip, without_waits
from happysim.sim.replay.guided import GuidedSimulation, TooLong
from happysim.sim.runtime.event_queue import NS
from happysim.spec.property import Property, Sort
from happysim.spec.verdict import Course
from happysim.trace.file.format import Trace
from happysim.trace.message_origins import times_of_sending, undelivered
from happysim.trace.timed.drawn_timers import WithDrawnTimers
from happysim.worlds.world import World

# The step limit of a replay: a minimum, plus a multiple of the recorded run's length.
_STEPS_MIN, _LONGER_MAX = 20_000, 4


@dataclass(frozen=True)
class GuidedReplay:
    """The result of simulating a recorded run again: its new schedule, and whether it failed.

    `wrong` is the failure message, or None. `coming` are the deliveries of the messages in flight
    at the end. `has_raised` is true if an exception ended the run. `later_steps` counts the steps
    of its overtime, which `schedule` lacks. If it `is_too_long`, the limit on steps has ended it.
    """

    schedule: tuple[Choice, ...]
    wrong: str | None
    now: int
    coming: tuple[Choice, ...]
    has_raised: bool = False
    later_steps: int = 0
    is_too_long: bool = False


def guided_replay(  # noqa: PLR0913 - the last are keywords
    world: World,
    prop: Property,
    guide: Guide,
    course: Course,
    seed: int = 0,
    *,
    draws_timers: bool = False,
    steps_max: int | None = None,
    decides: bool = True,
) -> GuidedReplay:
    """Simulate `world` with the recorded delays, losses and faults of `guide`, and check `prop`.

    The run ends at a violation, at the time `course.until`, if a handler raises, or after
    `steps_max` steps, which by default is far more than the recorded run has. With `draws_timers`,
    timers get random delays instead of the recorded ones. A missed goal gets the overtime of a
    check, unless the caller needs only the steps and passes `decides=False`.
    """
    steps_max = steps_max or steps_allowed(guide.schedule)
    guide.is_open_ended |= prop.sort is Sort.EVENTUALLY
    kind = WithDrawnTimers if draws_timers else GuidedSimulation
    simulation = kind(world, guide, [prop], seed, steps_max)
    wrong, has_raised = None, False
    is_too_long = False
    endings: tuple[type[Exception], ...] = (HandlerRaised, TooLong, *noted_errors(simulation))
    try:
        if prop.sort is Sort.EVENTUALLY:
            calm = course.until if course.calm is None else course.calm
            simulation.run((calm - simulation.now) / NS)
            unmet = unmet_after(simulation, [prop], (course.until - calm) / NS)
            wrong = unmet[0][1] if unmet else None
        else:
            simulation.run((course.until - simulation.now) / NS)
            simulation.finish()
            wrong = None if simulation.broken is None else simulation.broken[1]
            if prop.sort is Sort.REACHABLE and prop in simulation.reached:
                wrong = ""
    except endings as error:
        is_too_long = isinstance(error, TooLong)
        has_raised = not is_too_long
    record_last_step(simulation)
    made = GuidedReplay(
        simulation.schedule,
        wrong,
        simulation.now,
        simulation.coming(),
        has_raised,
        is_too_long=is_too_long,
    )
    if wrong is None or not (decides and prop.sort is Sort.EVENTUALLY):
        return made
    handled, period = simulation.handled, (course.until - (course.calm or 0)) / NS
    if has_overtime(course, prop):
        wrong = reason_after_overtime(simulation, prop, period, wrong)
    return replace(made, wrong=wrong, later_steps=simulation.handled - handled)


def steps_after(prefix: Sequence[Choice], now: int, replay: GuidedReplay) -> tuple[Choice, ...]:
    """Return the steps of `replay` that follow those of `prefix`, which ends at the time `now`."""
    # Some steps of the prefix's last nanosecond may follow it, such as all at the time 0.
    done = sum(each.at == now for each in prefix)
    return tuple(each for each in replay.schedule if (each.at or 0) >= now)[done:]


def steps_allowed(schedule: Sequence[Choice]) -> int:
    """Return how many steps a run that follows `schedule` may take."""
    return _STEPS_MIN + _LONGER_MAX * len(schedule)


def trips_of(run: Run, later: Sequence[Choice] = ()) -> list[Trip]:
    """Return the send and arrival times of the messages of a simulated `run`, even lost ones.

    `later` are the choices that would have followed; they time the messages still in flight.
    """
    world = run.worlds[0]
    found = list(_trips(run.schedule, times_of_sending(run), world))
    return [*found, *without_waits(_still_in_flight(run, found, later), run.schedule, world)]


def _trips(schedule: Sequence[Choice], times: Sequence[int | None], world: World) -> Iterator[Trip]:
    found = []
    for choice, sent in zip(schedule, times, strict=True):
        if sent is None or choice.kind is Kind.DUPLICATE:
            continue
        # A link's own loss happens at the time of sending. A later drop comes from a fault, which
        # the replay injects again; on an ordered link it only records an earlier loss.
        if choice.kind is not Kind.DROP:
            found.append(Trip(choice.source, choice.node, choice.what, sent, choice.at))
        elif world.tables.declared.is_ordered or choice.at == sent:
            found.append(Trip(choice.source, choice.node, choice.what, sent, None))
    return without_waits(found, schedule, world)


def _still_in_flight(run: Run, known: Sequence[Trip], later: Sequence[Choice]) -> Iterator[Trip]:
    """Yield the messages that were still in flight at the end of `run`, newest first.

    Each arrives when the later choices `later` deliver it. Otherwise it arrives right after the
    end, or is taken as lost if it is older than the longest delay among the messages `known`.
    """
    times = [0, *(choice.at or 0 for choice in run.schedule)]
    longest = max((trip.came - trip.sent for trip in known if trip.came is not None), default=0)
    coming = [choice for choice in later if choice.kind is Kind.DELIVER]
    for choice, number in sorted(undelivered(run), key=lambda each: -each[1]):
        came = next((each for each in coming if each == choice), None)
        if came is not None:
            coming.remove(came)
            yield Trip(choice.source, choice.node, choice.what, times[number], came.at)
        elif times[number] + longest >= times[-1]:
            yield Trip(choice.source, choice.node, choice.what, times[number], times[-1] + 1)


def guide_of(trace: Trace, world: World) -> Guide:
    """Return the guide that makes a simulation of `world` repeat the run recorded in `trace`."""
    choices = [(Choice.parse(step.choice, step.at), step.sent) for step in trace.steps]
    schedule = [choice for choice, _ in choices if choice is not None]
    times = [sent for choice, sent in choices if choice is not None]
    trips = _trips(schedule, times, world)
    course = trace.course or course_of(schedule)
    return Guide(schedule, with_arrivals(trips, course), course.ends)


def arrivals_of(run: Run, trips: Sequence[Trip]) -> tuple[tuple[Choice, int], ...]:
    """Return those of the messages `trips` whose times the steps of `run` do not show.

    The result is for `Course.arrivals`, and `with_arrivals` reads it.
    """
    shown = Counter(_trips(run.schedule, times_of_sending(run), run.worlds[0]))
    made = Counter(trips)
    unclear = {_sending(each) for each in (made - shown) + (shown - made)}
    return tuple(
        (Choice(kind, e.target, e.source, e.text, at=e.sent if e.came is None else e.came), e.sent)
        for e in trips
        if _sending(e) in unclear
        for kind in [Kind.DROP if e.came is None else Kind.DELIVER]
    )


def with_arrivals(trips: Iterable[Trip], course: Course) -> list[Trip]:
    """Return the messages `trips` that the steps show, corrected by the arrivals of `course`."""
    given = [
        Trip(each.source, each.node, each.what, sent, None if each.kind is Kind.DROP else each.at)
        for each, sent in course.arrivals
    ]
    corrected = set(map(_sending, given))
    return [*(each for each in trips if _sending(each) not in corrected), *given]


def _sending(trip: Trip) -> tuple[str, str, str, int]:
    return trip.source, trip.target, trip.text, trip.sent


def course_of(schedule: Sequence[Choice]) -> Course:
    """Return a continuation of `schedule` that is empty: the run ends at its last choice."""
    return Course(schedule[-1].at or 0 if schedule else 0)
