"""The timers of a simulated node, with deadlines on the node's own clock.

Each timer has one entry in the event queue, in true time. Resetting a timer adds no entry: when the
old one comes up, it moves to the new deadline.
"""

from __future__ import annotations

from collections.abc import Callable
from fractions import Fraction

from happysim.errors import ScenarioError
from happysim.model.clock import Clock
from happysim.sim.runtime.event_queue import EventQueue

_NONE = Fraction(0)


class Timers:
    """The timers and the clock of one node."""

    __slots__ = (
        "_clock_stops",
        "_event_queue",
        "clock",
        "deadlines",
        "draw",
        "entries",
        "name",
        "on_timer_event",
        "wall_ahead",
    )

    def __init__(self, name: str, event_queue: EventQueue, draw: Callable[[], float]) -> None:
        self.name, self._event_queue, self.draw = name, event_queue, draw
        # The event queue calls this with a timer and its entry. The owning node sets it.
        self.on_timer_event: Callable[[str, int, None], None]
        # None means a clock that shows the true time.
        self.clock: Clock | None = None
        # The wall clock's offset from `clock`, in nanoseconds. It does not affect timers.
        self.wall_ahead = 0
        # The number of active faults that freeze the clock.
        self._clock_stops = 0
        # By timer name: its deadline on the node's clock, and the true time of its queue entry.
        self.deadlines: dict[str, int] = {}
        self.entries: dict[str, int] = {}

    def set(self, name: str, low: int, span: int, now: int) -> None:
        """Set timer `name` to fire `low` nanoseconds of the node's clock after the time `now`.

        If `span` is not 0, a random delay below `span` is added.
        """
        delay = low + int(self.draw() * span) if span else low
        clock = self.clock
        if clock is None:
            due = deadline = now + delay
        else:
            deadline = clock.read(now) + delay
            when = clock.when(deadline, now)
            if when is None:
                # The clock is frozen. Unfreezing it calls `reschedule`, which schedules the timer.
                self.deadlines[name] = deadline
                self.entries.pop(name, None)
                return
            due = when
        self.deadlines[name] = deadline
        known = self.entries.get(name)
        if known is None or due < known:
            self.entries[name] = due
            self._event_queue.at(due, self.on_timer_event, name, due)

    def _local_time(self, true: int) -> int:
        return true if self.clock is None else self.clock.read(true)

    def resume(self, name: str, low: int, span: int) -> None:
        """Set a timer that is pending in an initial world in mid-run, as if it was just set.

        Its delay is `low` nanoseconds, plus a random amount below `span`.
        """
        self.set(name, low, span, self._event_queue.now)

    def take(self, name: str) -> bool:
        """Process the event queue's entry for timer `name`, and return whether the timer fires now.

        If so, it is unset. If it was reset to a later deadline, it is queued again.
        """
        del self.entries[name]
        deadline = self.deadlines.get(name)
        if deadline is None:
            return False
        event_queue, clock = self._event_queue, self.clock
        due = deadline if clock is None else clock.when(deadline, event_queue.now)
        if due is None:
            return False
        if due > event_queue.now:
            self.entries[name] = due
            push, ticket = event_queue.push, event_queue.ticket
            push((due, ticket(), self.on_timer_event, name, due, None))
            return False
        del self.deadlines[name]
        return True

    def clear(self) -> None:
        """Cancel every timer, including those that are due and wait for the node."""
        self.deadlines.clear()
        self.entries.clear()

    def reschedule(self) -> None:
        """Reschedule every timer, after a clock change."""
        now = self._event_queue.now
        self.entries.clear()
        for name, deadline in self.deadlines.items():
            due = deadline if self.clock is None else self.clock.when(deadline, now)
            if due is not None:
                due = max(due, now)
                self.entries[name] = due
                self._event_queue.at(due, self.on_timer_event, name, due)

    def turn_clock(self, *, jump_ns: int = 0, drift_more: Fraction = _NONE, stops: int = 0) -> None:
        """Make the clock jump by `jump_ns`, and add `drift_more` seconds per second to its drift.

        `stops` is 1 to freeze it, or -1 to undo one freeze. Raises `ScenarioError` if the drift
        would be -1 or less.
        """
        clock = Clock() if self.clock is None else self.clock
        drift = clock.drift + drift_more
        if drift <= -1:
            raise ScenarioError(
                f"the clock of {self.name} would have a drift of {drift}, but it must be above -1; "
                "use FreezeClock to stop a clock"
            )
        self.clock = clock
        self._clock_stops += stops
        clock.set(self._event_queue.now, jump_ns=jump_ns, drift=drift, frozen=self._clock_stops > 0)
        self.reschedule()
