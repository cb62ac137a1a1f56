"""Strict replay of nodes: the schedule fires their timers and supplies their draws and clock reads.

The schedule must be possible. A timer fires no earlier than its deadline on the node's clock, and
no later while the node is free to run it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypeVar

from happysim.content.describe import describe
from happysim.errors import HappysimError
from happysim.model.choice import Choice, Kind
from happysim.model.draws import Draw, draws_in
from happysim.model.picks import distinct_options
from happysim.model.readings import COPIED, FULL, OF_OBJECT
from happysim.model.timer import BEGIN, name_among, name_of
from happysim.sim.given_times import Span
from happysim.sim.runtime.event_queue import EventQueue, seconds_text
from happysim.sim.runtime.host import LiveHost
from happysim.sim.runtime.node import LiveNode
from happysim.sim.runtime.timers import Timers

_T = TypeVar("_T")


class Impossible(HappysimError):
    """A step of the schedule cannot happen now. The message says why."""


def named_option(text: str, options: Sequence[str]) -> tuple[int | None, str]:
    """Find which of the texts `options` comes first in `text`, the recorded `choose` results.

    These are separated by commas. Return the index of the longest match, or None, and the remaining
    text.
    """
    fits = [at for at, each in enumerate(options) if f"{text}, ".startswith(f"{each}, ")]
    if not text or not fits:
        return None, text
    at = max(fits, key=lambda at: len(options[at]))
    return at, text[len(options[at]) + 2 :]


def recorded_option(text: str, options: Sequence[str], chooser: str) -> tuple[int, str]:
    """Return what `named_option` does. If nothing matches, raise `Impossible` about `chooser`."""
    at, rest = named_option(text, options)
    if at is None:
        advice = f"not {text}" if text else f"add `choosing {options[0]}`, or another"
        raise Impossible(f"{chooser} chooses from {', '.join(options)}: {advice}")
    return at, rest


class ScriptedTimers(Timers):
    """Timers that fire only when the schedule says so, and track when they become overdue."""

    __slots__ = ("_dues", "_latest", "_now", "may_be_late", "spans")

    def __init__(self, name: str, event_queue: EventQueue, draw: Callable[[], float]) -> None:
        super().__init__(name, event_queue, draw)
        # By timer name: a range of delays that overrides the handler's.
        self.spans: Mapping[str, Span] = {}
        # Set if syncs take unrecorded time, or if the schedule omits some deliveries.
        self.may_be_late = False
        # Per timer: its latest firing time on the node's clock, and in true time.
        self._dues: dict[str, int | None] = {}
        self._latest: dict[str, int | None] = {}

    def set(self, name: str, low: int, span: int, now: int) -> None:
        """Set timer `name`, which the schedule may fire after at least `low` nanoseconds."""
        self._set(name, low, span)
        self.deadlines[name] += self.spans.get(name_among(name, self.spans), (low, None))[0]

    def resume(self, name: str, low: int, span: int) -> None:
        """Set a timer that is pending in an initial world in mid-run. It may be due at once."""
        self._set(name, low, span)

    def _set(self, name: str, low: int, span: int) -> None:
        _, most = self.spans.get(name_among(name, self.spans), (low, low + span))
        self.deadlines[name] = local = self._local_time(self._event_queue.now)
        # Allow one more nanosecond, because clock readings are rounded down.
        has_deadline = most is not None and name_of(name) != BEGIN
        self._dues[name] = local + (most or 0) + 1 if has_deadline else None
        self._note_latest(name)

    def _note_latest(self, name: str) -> None:
        due, now = self._dues[name], self._event_queue.now
        if due is not None and self.clock is not None:
            due = self.clock.when(due, now)
        self._latest[name] = None if due is None else max(due, now)

    def reschedule(self) -> None:
        """Recompute the latest firing times after a clock change."""
        for name in self.deadlines:
            self._note_latest(name)

    def end(self, name: str) -> str:
        """Remove timer `name` because it fires, and return it with its data.

        Raises `Impossible` if it is not set or not yet due.
        """
        timer = next((each for each in self.deadlines if each == name), None)
        if timer is None:
            raise Impossible(f"timer {name} is not set")
        left = self.deadlines[name] - self._local_time(self._event_queue.now)
        if left > 0:
            raise Impossible(f"timer {name} has {seconds_text(left)} s left, by its node's clock")
        del self.deadlines[name]
        return timer

    def overdue(self, now: int) -> str:
        """Describe a timer that should have fired before `now`, or return ""."""
        if self.may_be_late:
            return ""
        for name in self.deadlines:
            latest = self._latest[name]
            if latest is not None and latest < now:
                return f"timer {name} of {self.name} must fire by {seconds_text(latest)} s"
        return ""

    def allow_now(self) -> None:
        """Let timers that became due while the node was paused or busy fire now."""
        for name, latest in self._latest.items():
            if latest is not None:
                self._latest[name] = max(latest, self._event_queue.now)


class ScriptedHost(LiveHost):
    """A host that takes the handler's choices and clock readings from the schedule."""

    timers: ScriptedTimers

    __slots__ = ("_picks_left", "_readings_left", "_reads_copied")

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        # Nodes that the initial world has already started have no recorded choice.
        self.expect(Choice(Kind.START))

    def expect(self, step: Choice) -> None:
        """Give the next handler the `choose` results, draws and clock readings of `step`."""
        self._picks_left, self._draws_left = step.choosing, list(draws_in(step.drawing))
        readings = step.reading.split(", ")
        # A full disk needs no recorded reading, because the host detects it.
        self._readings_left = [each for each in readings if each not in ("", COPIED, FULL)]
        self._reads_copied = COPIED in readings

    def _may_get_copy(self, number: int) -> bool:
        if self._reads_copied:
            self.copied_calls.add(number)
        return super()._may_get_copy(number)

    def choose(self, options: Iterable[_T]) -> _T:
        """Return the next recorded option. Raises `Impossible` if it is not in `options`."""
        kept, frozen = distinct_options(options, self._use("choose"))
        if len(kept) == 1:
            return kept[0]
        texts = [describe(each) for each in frozen]
        at, self._picks_left = recorded_option(self._picks_left, texts, "its handler")
        self.picks.append(describe(frozen[at]))
        self.was_used = True
        return kept[at]

    def _is_cut_off(self, peer: str, record: Draw) -> bool:
        return bool(self._given_value(record))

    def _new_value(self, wanted: Draw) -> int:
        raise Impossible(f"its program draws at {wanted.site}: add `drawing {wanted}`")

    def _reading(self, clock: str) -> int:
        """Return the next recorded reading of `clock`, or its actual one if there is none."""
        shown = super()._reading(clock)
        if self._readings_left:
            self.readings[-1] = shown = self._recorded_reading(shown)
        return shown

    def _object_reading(self, clock: str, own: int) -> int | None:
        shown = super()._object_reading(clock, own)
        if shown is not None and self.object_start is not None and self._readings_left:
            shown = self._recorded_reading(shown)
            self.readings[-1] = f"{OF_OBJECT}{shown}"
        return shown

    def _recorded_reading(self, shown: int) -> int:
        text = self._readings_left.pop(0).removeprefix(OF_OBJECT)
        waited = self.timers.may_be_late and self.disk is not None and self.disk.is_syncing
        if text.lstrip("-").isdecimal() and (int(text) == shown or (waited and int(text) > shown)):
            return int(text)
        raise Impossible(f"its clock shows {seconds_text(shown)} s, and not `reading {text}`")


class ScriptedNode(LiveNode):
    """A node whose timers fire and whose actions happen when the schedule says so."""

    host: ScriptedHost
    timers: ScriptedTimers

    def fire(self, name: str) -> None:
        """Fire timer `name`. Raises `Impossible` if it is not set or not yet due."""
        self.run_timer(self.timers.end(name))

    def overdue(self, now: int) -> str:
        """Describe a timer that should have fired before `now`, or return ""."""
        return "" if self.gate is not None else self.timers.overdue(now)

    def _drain_waiting(self) -> None:
        super()._drain_waiting()
        if self.gate is None:
            self.timers.allow_now()

    def _plan_actions(self) -> None:
        """Do nothing: the schedule says when actions happen."""
