"""A simulated run as the shrinker edits it: remove faults and losses, or cut out a span of time."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from happysim.model.choice import Choice, Kind
from happysim.sim.replay.fault_events import FAULT_KINDS
from happysim.sim.replay.guide import Guide, Trip
from happysim.spec.verdict import Course
from happysim.trace.timed.clock_changes import retimed
from happysim.trace.timed.fault_episodes import Episode, episodes_of, link_of


@dataclass(frozen=True)
class Timeline:
    """An editable simulated run: its steps, its continuation (`course`) and its messages.

    A crash inside a step is a choice of its own. Choices and messages (`trips`) are identified by
    `id()`, because equal ones may occur at several times. `resumes` is the time of the last cut, if
    one was made since the run was recorded.
    """

    schedule: tuple[Choice, ...]
    course: Course
    trips: tuple[Trip, ...]
    resumes: int | None = None

    @cached_property
    def episodes(self) -> list[Episode]:
        """The faults, each with its end even if that comes after the last step."""
        return episodes_of((*self.schedule, *self.course.ends))

    def guide(self, slow_syncs: Mapping[str, tuple[float, float]]) -> Guide:
        """Return the timings and choices that make a simulation repeat this run closely.

        `slow_syncs` has, by node, the range of seconds that a sync takes on a slow disk.
        """
        if self.resumes is None:
            return Guide(self.schedule, self.trips, self.course.ends, slow_syncs=slow_syncs)
        return _ByTime(self, slow_syncs)

    def without(self, items: Collection[Episode | Choice | Trip]) -> Timeline:
        """Return a copy of the run without the faults, duplications and losses in `items`."""
        episodes = [each for each in items if isinstance(each, Episode)]
        gone = {*map(id, items), *(id(choice) for each in episodes for choice in each.choices)}
        healthy = [each for each in episodes if each.first.kind is Kind.LINK]

        def is_healed(link: tuple[str, str], at: int) -> bool:
            return any(link_of(e.first) == link and e.start <= at <= e.end for e in healthy)

        # A link that is healthy now no longer duplicates, delays or loses what it did.
        copies = (each for each in self.schedule if each.kind is Kind.DUPLICATE)
        gone |= {id(each) for each in copies if is_healed(link_of(each), each.at or 0)}
        links = {link_of(each.first) for each in healthy}
        late = (each for each in self.course.ends if each.kind is Kind.DELIVER)
        gone |= {id(each) for each in late if link_of(each) in links}
        kept = (each for each in self.trips if id(each) not in gone)
        trips = tuple(each for each in kept if not is_healed((each.source, each.target), each.sent))
        choices = (*self.schedule, *self.course.ends)
        times = {id(each): each.at or 0 for each in choices if id(each) not in gone}
        return replace(self._at(times), trips=trips)

    def cut(self, start: int, stop: int, fixed: Collection[Episode]) -> Timeline:
        """Return the run without the time from `start` up to `stop`, so the rest comes earlier.

        No fault event may lie in that span. The ends of the `fixed` faults stay at their times.
        """
        span, stay = stop - start, {id(choice) for each in fixed for choice in each.choices}
        times = {}
        for choice in (*self.schedule, *self.course.ends):
            at = choice.at or 0
            if at < start or id(choice) in stay:
                times[id(choice)] = at
            elif at >= stop:
                times[id(choice)] = at - span
        trips = [each for each in self.trips if each.sent < start]
        for trip in (each for each in self.trips if each.sent >= stop):
            came = None if trip.came is None else trip.came - span
            trips.append(replace(trip, sent=trip.sent - span, came=came))
        moved = self._at(times)
        calm = None if self.course.calm is None else self.course.calm - span
        course = replace(moved.course, until=self.course.until - span, calm=calm)
        return Timeline(moved.schedule, course, tuple(trips), resumes=start)

    def _at(self, times: Mapping[int, int]) -> Timeline:
        choices = retimed((*self.schedule, *self.course.ends), times)
        count = sum(id(each) in times for each in self.schedule)
        course = replace(self.course, ends=tuple(choices[count:]))
        return replace(self, schedule=tuple(choices[:count]), course=course)


class _ByTime(Guide):
    """Makes a simulation delay or lose each message like the recorded one sent nearest in time.

    After time is cut out of a run, counters and terms in messages differ, so only their class is
    compared. A delay is reused only between the same sender and receiver, and a link fault's delays
    only during that fault. A loss or a duplication is used once, between the same two fault events.
    """

    def __init__(self, timeline: Timeline, slow_syncs: Mapping[str, tuple[float, float]]) -> None:
        super().__init__(timeline.schedule, (), timeline.course.ends, slow_syncs=slow_syncs)
        self._resumes, self._copies_due = timeline.resumes or 0, 0
        calm = [] if timeline.course.calm is None else [timeline.course.calm]
        faults = [each for each in (*self.schedule, *self.later) if each.kind in FAULT_KINDS]
        self._fault_times = sorted([*calm, *(each.at or 0 for each in faults)])
        self._link_times: dict[tuple[str, str], list[int]] = {}
        for choice in (each for each in faults if each.kind is Kind.LINK):
            self._link_times.setdefault(link_of(choice), []).append(choice.at or 0)
        self._calm = calm
        self._sent: dict[tuple[object, ...], list[Trip]] = {}
        self._arrived: dict[tuple[object, ...], list[Trip]] = {}
        self._used: set[int] = set()
        for trip in sorted(timeline.trips, key=_sent):
            self._sent.setdefault((*self._route(trip), trip.sort), []).append(trip)
            if trip.came is not None:
                self._arrived.setdefault(self._route(trip), []).append(trip)

    def _route(self, trip: Trip) -> tuple[object, ...]:
        changes = self._link_times.get((trip.source, trip.target), ())
        phase = bisect_right(changes, trip.sent), bisect_right(self._calm, trip.sent)
        return trip.source, trip.target, phase

    def trip(self, source: str, target: str, text: str, now: int) -> tuple[bool, int | None]:
        """Return whether a recorded message matches the one sent `now`, and the latency to use.

        None means that the match was lost or, without a match, that no latency is known.
        """
        new, self._copies_due = Trip(source, target, text, now, None), 0
        near = _nearest(self._sent.get((*self._route(new), new.sort), []), now)
        unused = [each for each in near if id(each) not in self._used and self._fits(each, now)]
        if unused:
            trip = min(unused, key=lambda each: each.text != text)
            self._used.add(id(trip))
            self._copies_due = self._copies.pop((source, target, trip.text, trip.sent), 0)
            return True, None if trip.came is None else trip.came - trip.sent
        others = _nearest(self._arrived.get(self._route(new), []), now)
        delays = (each.came - each.sent for each in (*near, *others) if each.came is not None)
        return False, next(delays, None)

    def _fits(self, trip: Trip, now: int) -> bool:
        if trip.sent == now:
            return True
        phases = {bisect_right(self._fault_times, at) for at in (trip.sent, now)}
        return min(trip.sent, now) >= self._resumes and len(phases) == 1

    def copies(self, source: str, target: str, text: str, now: int) -> int:
        """Return how often to duplicate the message that was last passed to `trip`."""
        return self._copies_due


def _sent(trip: Trip) -> int:
    return trip.sent


def _nearest(trips: Sequence[Trip], now: int) -> Sequence[Trip]:
    """Return the recorded messages in `trips` that were sent nearest to the time `now`.

    `trips` must be sorted by the time of sending.
    """
    if not trips:
        return ()
    at = bisect_left(trips, now, key=_sent)
    sent = min((each.sent for each in trips[max(0, at - 1) : at + 1]), key=lambda t: abs(t - now))
    return trips[bisect_left(trips, sent, key=_sent) : bisect_right(trips, sent, key=_sent)]
