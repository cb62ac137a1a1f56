"""The event queue of the discrete-event simulation, ordered by virtual time.

Time is a whole number of nanoseconds since the run started. Events with the same time run in the
order in which they were queued, so a run is the same on every machine.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from heapq import heappop, heappush
from itertools import count
from operator import itemgetter
from typing import Any

from happysim.content.codec import native_part
from happysim.errors import ScenarioError
from happysim.worlds.timed_world import just_before

NS = 1_000_000_000
"""Nanoseconds in a second."""

Entry = tuple[int, int, Callable[[Any, Any, Any], None], Any, Any, Any]


# More steps than this by one process, half of them in one nanosecond, are a livelock.
_LIVELOCK_STEPS = 1 << 18


class LivelockDetector:
    """Detects a process that takes steps forever while no virtual time passes.

    It is only called after the process's 1st, 2nd, 4th, 8th... step, so its cost is negligible.
    """

    __slots__ = ("_at",)

    def __init__(self) -> None:
        self._at = -1

    def check(self, name: str, steps: int, now: int) -> None:
        """Raise `ScenarioError` if process `name` takes too many `steps` while time stands still.

        Time stands still if `now` is the same as at the last check.
        """
        said = self.text(name, steps, now, _LIVELOCK_STEPS)
        if said:
            raise ScenarioError(said)
        self._at = now

    def text(self, name: str, steps: int, now: int, most: int = 1000) -> str:
        """Describe the livelock of process `name`, or return "" if it has none.

        It has one if its count of `steps` exceeds `most` and no time has passed since `check`.
        """
        if now != self._at or steps <= most:
            return ""
        return (
            f"{name} has taken {steps // 2:,} steps at {seconds_text(now)} s, and no time "
            "passes; give links a latency, and timers and sleeps a delay, above 0"
        )


class Queue:
    """A priority queue of events, ordered by time and then by insertion number (ticket).

    The native kernel has a faster implementation with the same order.
    """

    def __init__(self) -> None:
        self._heap: list[Entry] = []
        # A method would cost one more call.
        self.push: Callable[[Entry], None] = partial(heappush, self._heap)

    def until(self, limit: int) -> Iterator[Entry]:
        """Pop and yield the entries up to and including time `limit`, even ones added meanwhile."""
        heap = self._heap
        while heap and heap[0][0] <= limit:
            yield heappop(heap)

    def first(self) -> Entry | None:
        """Return the first entry without removing it, or None."""
        return self._heap[0] if self._heap else None

    def entries(self) -> list[Entry]:
        """Return all entries in order."""
        return sorted(self._heap, key=itemgetter(0, 1))

    def __len__(self) -> int:
        return len(self._heap)


class EventQueue:
    """Runs scheduled callbacks in order of virtual time. `now` is that time in nanoseconds.

    `on_wait`, if set, is called whenever time has passed, just before the next event is due.
    """

    __slots__ = ("now", "on_wait", "push", "queue", "stopped", "ticket")

    def __init__(self) -> None:
        self.now = 0
        self.queue: Queue = (native_part("Queue") or Queue)()
        self.push = self.queue.push
        # Tickets break ties in time, so the callables are never compared.
        self.ticket = count().__next__
        self.stopped = False
        self.on_wait: Callable[[], None] | None = None

    def at(
        self,
        time: int,
        run: Callable[[Any, Any, Any], None],
        first: Any = None,
        second: Any = None,
        third: Any = None,
    ) -> None:
        """Schedule the call `run(first, second, third)` at `time`."""
        self.push((time, self.ticket(), run, first, second, third))

    def run_until(self, limit: int) -> None:
        """Run every event up to and including the time `limit`, or until one sets `stopped`."""
        if self.on_wait is not None and self.stops_waiting(limit):
            return
        coming = self.queue.until(limit)
        for self.now, _, run, first, second, third in coming:
            run(first, second, third)
            if self.stopped or (self.on_wait is not None and self.stops_waiting(limit)):
                return
        self.now = max(self.now, limit)

    def wait_until(self, time: int) -> None:
        """Advance to `time`, before which no event is due, and call `on_wait` if that is set."""
        if self.on_wait is not None and time > self.now and not self.stopped:
            self.now = time
            self.on_wait()

    def stops_waiting(self, limit: int) -> bool:
        """Wait until just before the next event or the time `limit`. Return whether `stopped`."""
        due = self.next_at
        self.wait_until(just_before(limit if due is None else min(due, limit)))
        return self.stopped

    def step(self) -> bool:
        """Advance to the next event and run it. Return False if there is none."""
        due = self.next_at
        if due is None:
            return False
        if self.on_wait is not None and self.stops_waiting(due):
            return True
        self.now, _, run, first, second, third = next(self.queue.until(due))
        run(first, second, third)
        return True

    @property
    def next_at(self) -> int | None:
        """The time of the next event, or None."""
        entry = self.queue.first()
        return None if entry is None else entry[0]


def ns_of(seconds: float) -> int:
    """Convert `seconds` to the nearest whole number of nanoseconds."""
    return round(seconds * NS)


def seconds_text(ns: int) -> str:
    """Format `ns` nanoseconds as exact seconds without trailing zeros, such as `1.5`."""
    sign, ns = ("-", -ns) if ns < 0 else ("", ns)
    whole, part = divmod(ns, NS)
    return f"{sign}{whole}.{part:09d}".rstrip("0").rstrip(".")
