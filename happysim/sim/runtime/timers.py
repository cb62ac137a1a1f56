"""The timers of a simulated node, with deadlines on the node's own clock.

Each timer has one entry in the event queue, in true time. Resetting a timer adds no entry: when the
old one comes up, it moves to the new deadline.
"""

from __future__ import annotations

from collections.abc import Callable
from fractions import Fraction

from happysim.errors import ScenarioError
from happysim.sim.runtime.clock import Clock
from happysim.sim.runtime.event_queue import Agenda

_NONE = Fraction(0)


class Timers:
    """The timers of one node, and its clock, which may be wrong."""

    __slots__ = (
        "_agenda",
        "_clock_stops",
        "clock",
        "deadlines",
        "draw",
        "entries",
        "name",
        "ring",
        "wall_ahead",
    )

    def __init__(self, name: str, agenda: Agenda, draw: Callable[[], float]) -> None:
        self.name, self._agenda, self.draw = name, agenda, draw
        # What the agenda calls, with a timer and its entry; set by the node whose timers they are.
        self.ring: Callable[[str, int, None], None]
        # None is a clock that is right.
        self.clock: Clock | None = None
        # So many nanoseconds is the wall clock ahead of this one. No timer looks at it.
        self.wall_ahead = 0
        # How many faults keep the clock still.
        self._clock_stops = 0
        # By name of a timer: when it is due by the clock, and when its entry comes up.
        self.deadlines: dict[str, int] = {}
        self.entries: dict[str, int] = {}

    def set(self, name: str, low: int, span: int, now: int) -> None:
        """Let a timer be due once the clock has gained `low` nanoseconds from a true time on.

        Where `span` is not 0, a draw from so many is added.
        """
        delay = low + int(self.draw() * span) if span else low
        clock = self.clock
        if clock is None:
            due = deadline = now + delay
        else:
            deadline = clock.read(now) + delay
            when = clock.when(deadline, now)
            if when is None:
                # The clock stands still; whoever sets it going winds the timers.
                self.deadlines[name] = deadline
                self.entries.pop(name, None)
                return
            due = when
        self.deadlines[name] = deadline
        known = self.entries.get(name)
        if known is None or due < known:
            self.entries[name] = due
            self._agenda.at(due, self.ring, name, due)

    def resume(self, name: str, low: int, span: int) -> None:
        """Set a timer that is set in a world in mid-run: when that was, nobody knows."""
        self.set(name, low, span, self._agenda.now)

    def take(self, name: str) -> bool:
        """The entry of a timer has come up: if the timer is due, it is set no more, and True."""
        del self.entries[name]
        deadline = self.deadlines.get(name)
        if deadline is None:
            return False
        agenda, clock = self._agenda, self.clock
        due = deadline if clock is None else clock.when(deadline, agenda.now)
        if due is None:
            return False
        if due > agenda.now:
            self.entries[name] = due
            push, ticket = agenda.push, agenda.ticket
            push((due, ticket(), self.ring, name, due, None))
            return False
        del self.deadlines[name]
        return True

    def clear(self) -> None:
        """Forget every timer, also one whose entry has come up and waits for its node."""
        self.deadlines.clear()
        self.entries.clear()

    def wind(self) -> None:
        """Put every timer on the agenda anew: the clock has changed."""
        now = self._agenda.now
        self.entries.clear()
        for name, deadline in self.deadlines.items():
            due = deadline if self.clock is None else self.clock.when(deadline, now)
            if due is not None:
                due = max(due, now)
                self.entries[name] = due
                self._agenda.at(due, self.ring, name, due)

    def turn_clock(self, *, jump_ns: int = 0, drift_more: Fraction = _NONE, stops: int = 0) -> None:
        """Change the clock now: by a jump, by so much drift more, by stops more or fewer.

        Raises `ScenarioError` where it would run backwards.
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
        clock.set(self._agenda.now, jump_ns=jump_ns, drift=drift, frozen=self._clock_stops > 0)
        self.wind()
