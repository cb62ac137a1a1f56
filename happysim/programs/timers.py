"""The timers of a program's event loop, and the other events that it expects.

A timer that is due when it is set fires in the next loop iteration, as on a real loop. Timers that
were given one deadline fire in the same iteration. Every other timer is a `Pending` event for the
scheduler.
"""

from __future__ import annotations

import asyncio
import math
import sys
from collections.abc import Callable
from contextvars import Context
from operator import itemgetter
from typing import Any

from happysim.model.note import assumption
from happysim.programs.clock import ROUGHLY, Clock
from happysim.programs.config import EVERYWHERE, ProgramConfig, seconds
from happysim.programs.frames import own_caller, own_frame, package_of, step_name
from happysim.programs.library import library_of
from happysim.programs.pending_event import Pending
from happysim.programs.scheduler import UNSCHEDULED, Scheduler

# In seconds. A timer rounds it up to the least delay.
_ROUNDING_ERROR = 1e-6
_SLEEP = asyncio.sleep.__code__
# Up to this many timers with one deadline fire in every order.
_PERMUTED_MAX = 4


class _Timer(asyncio.TimerHandle):
    __slots__ = ("key",)
    key: int


class TimedLoop(asyncio.BaseEventLoop):
    """An event loop whose timers are events that a scheduler delivers.

    `pending` maps a key to an event and its payload: a list of handles, or a thread to resume.
    """

    _ready: Any

    def __init__(self, config: ProgramConfig) -> None:
        self.config = config
        super().__init__()
        self.scheduler: Scheduler = UNSCHEDULED
        self.note = config.notes.assumptions.add
        self.clock = Clock(self)
        self.pending: dict[int, tuple[Pending, Any]] = {}
        self.expected = 0
        self.has_set_timer = False
        # Whether a timer may fire, or something arrive, before any time passes.
        self.may_fire = self.may_arrive = False
        # Handles for the start of the next turn, each with the number that orders it there.
        self.due: list[tuple[float, asyncio.Handle]] = []
        # The keys of timers that others may join: by deadline, and by delay in microseconds.
        self._by_deadline: dict[float, int] = {}
        self.by_delay: dict[int, int] = {}
        # The last deadline that was computed since the clock was read.
        self._fresh_deadline: float | None = None

    # -- asyncio's event loop interface ----------------------------------------------------------

    def time(self) -> float:
        self._fresh_deadline = None
        return self.clock.monotonic(sys._getframe(1))

    def call_at(self, when: float, callback: Any, *args: Any, context: Any = None) -> Any:  # type: ignore[override]
        if when is None:
            raise TypeError("when cannot be None")
        is_rough = library_of(package_of(sys._getframe(1))).reads_clock_roughly
        now = self._now(ROUGHLY if is_rough else self.clock.precision)
        handle = _Timer(when, callback, args, self, context)
        if not self._join_deadline(handle):
            delay = when - now
            if abs(delay) < _ROUNDING_ERROR and self.clock.is_polled:
                # It waits for a remainder that `now` is too large to hold. A real clock moves on.
                delay = _ROUNDING_ERROR
            self._set(handle, delay, is_sleep=False)
            if handle.key:
                self._by_deadline[when], self._fresh_deadline = handle.key, when
        return handle

    def call_later(self, delay: float, callback: Any, *args: Any, context: Any = None) -> Any:  # type: ignore[override]
        if delay is None:
            raise TypeError("delay must not be None")
        is_sleep = sys._getframe(1).f_code is _SLEEP
        now = self._now(0 if is_sleep else min(self.clock.precision, ROUGHLY))
        handle = _Timer(now + delay, callback, args, self, context)
        self._set(handle, delay, is_sleep)
        return handle

    def _timer_handle_cancelled(self, handle: Any) -> None:
        if handle.key in self.pending:
            handles = self.pending[handle.key][1]
            handles[:] = [each for each in handles if each is not handle]
            if not handles:
                self.take(handle.key)

    def _now(self, looks: int) -> float:
        # A test may have replaced `loop.time`.
        return self.time() if "time" in vars(self) else self.clock.peek(looks)

    # -- setting timers --------------------------------------------------------------------------

    def _join_deadline(self, handle: _Timer) -> bool:
        """Add `handle` to a pending timer with the same deadline. Return whether there was one.

        Two readings of a real clock differ, so equal deadlines from two readings do not count.
        """
        when = handle.when()
        key = self._by_deadline.get(when, 0)
        if key not in self.pending:
            return False
        handles = self.pending[key][1]
        if when != self._fresh_deadline and not any(each.when() is when for each in handles):
            return False
        handle.key = key
        handles.append(handle)
        return True

    def _set(self, handle: _Timer, delay: float, is_sleep: bool) -> None:
        handle.key = 0
        if not delay > 0:
            self.due.append((delay, handle))
        elif delay != math.inf:
            least = self.clock.delay_us(delay)
            most = least + (self.longer_sleep() if is_sleep else 0)
            key = self.by_delay.get(least, 0) if least == most else 0
            if key not in self.pending:
                text = f"{seconds(least)} are over{self._inside()}"
                key = self.expect(Pending(text, least, most, True), [])
            if least == most and not self.config.reorders_timers:
                self.by_delay[least] = key
            handle.key = key
            self.pending[key][1].append(handle)

    def _inside(self) -> str:
        """Return ", in f" for the user's function `f` that sets a timer, or "".

        The line is left out, because a trace has to survive edits elsewhere.
        """
        task = asyncio.current_task(self)
        frame = None if task is None else own_frame(task) or own_caller(self.config.ownership)
        return "" if frame is None else f", in {step_name(frame, self)}"

    def longer_sleep(self) -> int:
        """Return by how many microseconds the `slow` option lets the calling sleep overrun."""
        slow, name = self.config.slow, self.config.name
        frame = own_caller(self.config.ownership) if slow else None
        function = "" if frame is None else step_name(frame, self)
        longer = slow.get(function, slow.get(EVERYWHERE, 0))
        how = f"up to {seconds(longer)} longer than" if longer else "exactly as long as"
        self.note(
            assumption(
                f"sleeps of program {name}{function and f' in {function}'} took {how} requested",
                "some late sleeps" if longer else "other sleeps exact" if slow else "exact sleeps",
            )
        )
        return longer

    # -- pending events --------------------------------------------------------------------------

    def expect(self, what: Pending, payload: Any) -> int:
        """Register `what` as an event for the scheduler to deliver, and return its key.

        `payload` has the callback handles to run then, or is the thread to resume.
        """
        self.expected += 1
        self.has_set_timer |= what.is_timer
        self.pending[self.expected] = what, payload
        if not what.least:
            self.may_fire |= what.is_timer
            self.may_arrive |= not what.is_timer
        return self.expected

    def arrive(self, text: str, callback: Callable[[], None]) -> None:
        """Schedule `callback` after the program's `latency`. `text` names the event in traces."""
        handle = asyncio.Handle(callback, (), self, Context())
        self.expect(Pending(text, *self.config.latency, False), [handle])

    def take(self, key: int) -> tuple[Pending, Any]:
        """Remove the pending event `key`, and return it with its payload."""
        if len(self._by_deadline) > 2 * len(self.pending):
            self._by_deadline = {
                when: each for when, each in self._by_deadline.items() if each in self.pending
            }
        return self.pending.pop(key)

    def in_firing_order(self, handles: list[_Timer]) -> list[_Timer]:
        """Return `handles`, which share a deadline, in an order that the scheduler chooses.

        Python leaves that order undefined.
        """
        if len(handles) == 1:
            return handles
        if not self.config.reorders_timers or len(handles) > _PERMUTED_MAX:
            self.note(
                assumption(
                    "timers with the same deadline fired in the order in which they were set",
                    "tied timers in order",
                )
            )
            return handles
        left = {f"timer {number}": each for number, each in enumerate(handles, 1)}
        found = [left.pop(self.scheduler.choose(tuple(left))) for _ in handles[1:]]
        return [*found, *left.values()]

    def take_due(self) -> None:
        """Move the handles in `due` to the ready queue, at the start of a loop iteration."""
        self.due.sort(key=itemgetter(0))
        self._ready.extend(map(itemgetter(1), self.due))
        self.due.clear()

    def follow_patched_clock(self) -> None:
        """If a test has replaced `loop.time`, fire the timers that it has jumped over."""
        now = self.time()
        for key, (what, handles) in list(self.pending.items()):
            if what.is_timer and handles and handles[0].when() <= now:
                self.due += [(each.when() - now, each) for each in self.take(key)[1]]

    def rest(self) -> None:
        """Stop grouping new timers with earlier ones, as the loop is idle and time may pass."""
        self.by_delay.clear()
        self._fresh_deadline = None
