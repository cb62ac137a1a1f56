"""Simulated runs near a recorded one, for code whose timing or messages have changed.

A guided replay finds a message's fate by its text and the time at which it was sent, so a changed
delay makes it miss a loss or a fault. A variation hands out the recorded fates by position
instead, reorders them, and moves all faults together in time.

A variation never has more or longer faults than the recorded run, nor more losses or duplicates.
A fate stays on its route and between the same two fault events.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import deque
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from happysim.content.prng import Random
from happysim.model.choice import FAULT_KINDS, Choice, Kind
from happysim.sim.replay.floating_crash import FloatingCrash
from happysim.sim.replay.guide import Guide, without_stalls
from happysim.sim.replay.recorded_draws import RecordedDraws
from happysim.spec.verdict import Course


class _Fate(NamedTuple):
    """How many nanoseconds a message took (None: it was lost), and how often it was copied."""

    delay: int | None
    copies: int
    # Whether it was in flight when its connection broke, if the network is `tcp()`.
    may_have_stalled: bool


class Variation(Guide):
    """Steers a simulation along a variation of the run `recorded`; `number` seeds the variation.

    `course` says how the recorded run would have continued. Faults are moved only if
    `may_move_faults`. Variation 0 only matches messages by position instead of by text.
    """

    def __init__(self, recorded: Guide, course: Course, number: int, may_move_faults: bool) -> None:
        random = Random(number, "variation")
        faults = [choice for choice, _ in recorded.faults]
        offset = _offset(random, faults, course) if may_move_faults and number % 2 else 0
        kept = [each for each in recorded.schedule if not offset or each.kind in FAULT_KINDS]
        later = recorded.later
        floating = FloatingCrash.of([*recorded.schedule, *later]) if may_move_faults else None
        if floating is not None:
            kept, later = floating.without(kept), floating.without(later)
        arrived = [
            replace(trip, sent=trip.sent + offset, came=trip.came + offset)
            for trip in recorded.trips
            if trip.came is not None
        ]
        super().__init__(_moved(kept, offset), arrived, _moved(later, offset), floating)
        self.course, self.clock_starts = _moved_course(course, offset), recorded.clock_starts
        self._fault_times = sorted((each.at or 0) + offset for each in faults)
        self._fates: dict[tuple[str, str, int], deque[_Fate]] = {}
        self._has_connections = False
        plain = set(without_stalls(recorded.trips, recorded.schedule))
        for trip in sorted(recorded.trips, key=lambda trip: trip.sent):
            delay = None if trip.came is None else trip.came - trip.sent
            copies = recorded.copies(trip.source, trip.target, trip.text, trip.sent)
            key = self._key(trip.source, trip.target, trip.sent + offset)
            self._fates.setdefault(key, deque()).append(_Fate(delay, copies, trip not in plain))
        self._copies_due = 0
        self._draws: dict[str, deque[str]] = {}
        self.draws = RecordedDraws(())
        if number < 2 or random.below(2):
            steps = (((step.at or 0) + offset, step) for step in recorded.schedule)
            self.draws = RecordedDraws(steps, recorded.renamed_sites)
            for choice in recorded.schedule:
                if choice.choosing:
                    self._draws.setdefault(choice.node, deque()).append(choice.choosing)
        # Only the recorded delays show how a link behaved under a fault.
        has_link_faults = any(each.kind is Kind.LINK for each in faults)
        self._draws_delays = number > 1 and not has_link_faults and not random.below(3)
        if number > 1:
            for fates in self._fates.values():
                _reorder(random, fates)

    def ignore_stalls(self) -> None:
        """See `Guide`. A variation draws all its stalls again."""
        super().ignore_stalls()
        self._has_connections = True

    def _key(self, source: str, target: str, now: int) -> tuple[str, str, int]:
        return source, target, bisect_right(self._fault_times, now)

    def trip(self, source: str, target: str, text: str, now: int) -> tuple[bool, int | None]:
        """Return whether a recorded message matches the one sent `now`, and the latency to use.

        Messages from `source` to `target` are matched by position. A latency of None means that the
        match was lost or, without a match, that no latency is known.
        """
        fates = self._fates.get(self._key(source, target, now))
        fate = fates.popleft() if fates else None
        self._copies_due = 0 if fate is None else fate.copies
        if self._has_connections:
            if self._draws_delays:
                return False, None
            if fate is None or fate.may_have_stalled:
                return False, self.latency_like(source, target, text, now)
            return False, fate.delay
        if fate is not None and (fate.delay is None or not self._draws_delays):
            return True, fate.delay
        return (False, None) if self._draws_delays else super().trip(source, target, text, now)

    def copies(self, source: str, target: str, text: str, now: int) -> int:
        """Return how often to duplicate the message that was last passed to `trip`."""
        return self._copies_due

    def runs_handler(self, node: str, at: int) -> bool:
        """Return False, because no unrecorded action waits for a recorded step."""
        return False

    def last_step(self, now: int, end: int) -> int:
        """Return `now`, because a variation may take an unrecorded action at any time."""
        return now

    def picks(self, node: str, now: int) -> str:
        """Return the next recorded random choices of `node`, or "" if there are none."""
        draws = self._draws.get(node)
        return draws.popleft() if draws else ""


def _offset(random: Random, faults: Sequence[Choice], course: Course) -> int:
    """Draw by how many nanoseconds the faults move: small offsets are as likely as large ones."""
    if not faults:
        return 0
    first = min(each.at or 0 for each in faults)
    room = -first if random.below(2) else min(3 * first, course.until - first)
    return room * random.below(1024) // (1024 << random.below(4))


def _moved(choices: Sequence[Choice], offset: int) -> list[Choice]:
    return [replace(each, at=(each.at or 0) + offset) for each in choices]


def _moved_course(course: Course, offset: int) -> Course:
    if course.calm is not None:
        return replace(course, until=course.until + offset, calm=course.calm + offset)
    # A fault that lasts to the end of the run must not get longer.
    return replace(course, until=course.until + min(offset, 0))


def _reorder(random: Random, fates: deque[_Fate]) -> None:
    """Randomly keep, rotate or shuffle `fates`, the delays and losses from one node to another."""
    way = random.below(3)
    if way == 1:
        fates.rotate(random.choice((-2, -1, 1, 2)))
    elif way == 2:
        random.shuffle(fates)
