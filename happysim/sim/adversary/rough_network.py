"""An adversary that disturbs messages from the first one on, and waits for no unusual step.

`Adversary` keeps a cluster healthy, and strikes after its steps. So it spares the messages of the
start, and seldom makes several in a row late. Here each message has a *fate* of its own. A run
draws only a few kinds of fate (swarm testing), so in some runs all messages are as late as they
may be. Faults may come before the first step, and after the last.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from enum import Enum, auto
from math import inf
from typing import Any

from happysim.sim.adversary.adversary import Adversary
from happysim.sim.adversary.timed_run import Bounds, Trip
from happysim.worlds.timed_world import just_before

# For a latency without a maximum: the factors by which a late message outlasts a time scale.
_LATE_FACTORS = 1, 1, 8, 64, 4096


class Fate(Enum):
    """When a message arrives, within its latency."""

    EARLIEST = auto()
    LATEST = auto()
    UNIFORM = auto()
    NEAR_TIMER = auto()  # just before or after a timer of its receiver or sender
    LOST = auto()


_MIXES = (
    (Fate.LATEST,),
    (Fate.LATEST,),
    (Fate.UNIFORM,),
    (Fate.LOST,),
    (Fate.EARLIEST, Fate.LATEST),
    (Fate.EARLIEST, Fate.LOST),
    (Fate.LATEST, Fate.LOST),
    (Fate.EARLIEST, Fate.UNIFORM, Fate.NEAR_TIMER),
    tuple(Fate),
)


class RoughNetwork(Adversary):
    """Makes the decisions of one run, in which any message may be late, early, lost or repeated."""

    def __init__(self, bounds: Bounds, draw: Callable[[], float], scales: Sequence[int]) -> None:
        super().__init__(bounds, draw, scales)
        self._mix = self.pick(_MIXES)
        # By link and class of message: the fates of such messages, and their chance to repeat.
        self._styles: dict[object, tuple[Sequence[Fate], float]] = {}
        self._has_styles = self.draw() < 0.5
        self._repeat_chance = self.pick((0, 0.2, 0.5))
        if self.draw() < 0.5:
            # A deadline may need the timers of all nodes at the same end of their ranges.
            end = self.pick(((0.0, 0.0), (1.0, 1.0)))
            self._timer_ends = dict.fromkeys(self._timer_ends, end)
        self._strike_times = [
            self.pick((0, self.duration())) for _ in range(self.pick((0, 0, 0, 1, 1, 2, 3)))
        ]
        if not self._strike_times and self.draw() < 0.75:
            self.onset = self.rate = self.follow_up = 0

    def start(self) -> None:
        """Plan the strikes that follow no step, and start the cluster."""
        for time in self._strike_times:
            self.event_queue.at(time, self._strike_anywhere)
        super().start()

    def _strike_anywhere(self, *_: Any) -> None:
        live = self.pick(self.nodes)
        self.strike(live, "", live, is_even=True)

    def begin_wait(self) -> None:
        """See `Adversary`. A property may be false for only a while between two steps."""
        queue = self.event_queue
        due = queue.next_at
        length = 2 * self.duration() if due is None else just_before(due) - queue.now
        queue.wait_until(queue.now + int(self.draw() * length))

    def _style_of(self, trip: Trip) -> tuple[Sequence[Fate], float]:
        """Return the possible fates of `trip`, and its chance to repeat.

        If they differ by link, a busy link need not use up the fault budgets.
        """
        if not self._has_styles:
            return self._mix, self._repeat_chance
        key = trip.route.ends, trip.kind
        if key not in self._styles:
            fates = self.pick((self._mix, (self.pick(self._mix),)))
            self._styles[key] = fates, self.pick((0, self._repeat_chance))
        return self._styles[key]

    def send_outside_trouble(self, trip: Trip) -> None:
        fate = self.pick(self._style_of(trip)[0])
        if fate is Fate.LOST:
            self.lose(trip, self._time_of(trip, self.pick(self._mix)))
        else:
            self.deliver_at(trip, self._time_of(trip, fate))

    def time_to_repeat(self, trip: Trip) -> int | None:
        if self.draw() >= self._style_of(trip)[1]:
            return None
        return self._time_of(trip, self.pick(tuple(Fate)))

    def _time_of(self, trip: Trip, fate: Fate) -> int:
        """Draw the time at which `trip` arrives. One that cannot be `LOST` is late instead."""
        first = max(trip.first, self.now)
        if fate is Fate.EARLIEST:
            return first
        if fate is Fate.NEAR_TIMER:
            end = self.pick((trip.route.target, self.processes[trip.route.source]))
            return self._near_timer(end) or first
        last = trip.last
        if last == inf:
            last = first + self.duration() * self.pick(_LATE_FACTORS)
        if fate is Fate.UNIFORM:
            return first + int(self.draw() * (last - first))
        return int(last)

    def _arrive(self, trip: Trip, at: int, _: None) -> None:
        if trip.at == at == self.event_queue.next_at and self.draw() < 0.5:
            self.deliver_at(trip, at)  # Steps at the same time come in any order.
        else:
            super()._arrive(trip, at, None)
