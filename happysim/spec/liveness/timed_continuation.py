"""A continuation that obeys its world's `Timing`, and whose handlers may read their clocks."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cache, partial
from math import inf
from typing import Any, NamedTuple

from happysim.errors import NoClock
from happysim.model.choice import Choice
from happysim.model.clock import Clock
from happysim.model.latency import NS_PER_S
from happysim.model.message_class import declared_class
from happysim.model.timer import name_of
from happysim.spec.liveness.continuation import LATENCY, Continuation, Observer, Start, Steps
from happysim.step.local_step import Event
from happysim.step.script_process import ScriptProcess
from happysim.worlds.schedule_steps import script_delays
from happysim.worlds.tables.rows import Effect
from happysim.worlds.world import World


class Times(NamedTuple):
    """What a run knows of time if it begins at `now`, in nanoseconds.

    `flights` has each message that must arrive, with its least and most time left. If `is_slow`,
    later ones take their maximum latency, if they have one, and otherwise about their minimum. All
    `clocks` are moved `ahead`.
    """

    now: int
    clocks: Sequence[Clock]
    flights: Sequence[tuple[int, int, float]]
    is_slow: bool
    ahead: int = 0


class TimedContinuation(Continuation):
    """A `Continuation` from `times`. The `delays` of its start are the real seconds left."""

    def __init__(self, times: Times, steps: Steps, *others: Any) -> None:
        self._times, self._at, declared = times, list[int](), steps.tables.declared
        self._latency_ns, self._delay_ns = cache(declared.latency_ns), cache(declared.delay_ns)
        # The clock reading that a step's handler got, if any, by the step's index in `taken`.
        self._readings: dict[int, str] = {}
        super().__init__(steps, *others)

    @property
    def schedule(self) -> list[Choice]:
        return [
            replace(effect.choice, at=self._at[index], reading=self._readings.get(index, ""))
            for index, effect in enumerate(self.taken)
        ]

    def resumed(self, start: Start, messages: Sequence[int], rounds: int) -> Start:
        left = [due - self.now for due, _, _, e in sorted(self._queue) if type(e) is int]
        times = self._times._replace(
            now=self._times.now + self.now,
            flights=[*zip(messages, left, left, strict=True)],
            ahead=self._times.ahead + round(self.clock_pace * rounds),
        )
        return start._replace(kind=partial(TimedContinuation, times))

    def _begin(self, start: Start, phase: int) -> None:
        for message, low, high in self._times.flights:
            if message not in start.lost:
                self._send(message, (max(0, low), high))
        for slot, state in enumerate(self.states):
            for event in self.steps.events(slot, state):
                left = start.delays.get((slot, event.what))  # type: ignore[arg-type]
                if left is None or event.kind != "fire":
                    self._arm(slot, event, self._delay(slot, event, (1, 1)))
                else:
                    self._arm(slot, event, self._drawn(left[0] * NS_PER_S, left[1] * NS_PER_S))

    def _latency(self, link: tuple[int, int], left: tuple[int, float] | None) -> int:
        low, high = left or self._latency_ns(*(self.tables.names[e] for e in link))
        if self._times.is_slow and high < inf:
            return int(high)
        return int(min(low + super()._latency(link, left), high))

    def _delay(self, slot: int, event: Event, seconds: tuple[float, float]) -> int:
        if event.kind != "fire":
            return super()._delay(slot, event, seconds)
        process, timer = self.tables.processes[slot], name_of(event.what)  # type: ignore[arg-type]
        if isinstance(process, ScriptProcess):
            state = self.tables.states[slot].values[self.states[slot]]
            seconds = script_delays(process, state).get(timer, seconds)
        timer = self.tables.declared.timer_name(event.what)  # type: ignore[arg-type]
        delay = self._drawn(*self._delay_ns(timer, *(min(e, 1e250) for e in seconds)))
        drift = self._times.clocks[slot].drift
        return -int(-delay // (1 + drift)) if drift else delay

    def _drawn(self, low: float, high: float) -> int:
        high = 2 * low + NS_PER_S if high == inf else high
        return round(low) + int(self._draw() * (high - low))

    def _can_deliver(self) -> bool:
        return any(type(e[3]) is int and e[0] < self.now + 2 * LATENCY for e in self._queue)

    def _may_wait(self, event: Event) -> bool:
        return event.kind != "fire"  # Time cannot pass its deadline.

    def _outcomes(self, slot: int, state: int, cause: int | Event) -> Any:
        readers = self.steps.readers
        if isinstance(cause, int):
            sort = declared_class(self.tables.envelopes.values[cause].text)
        else:
            sort = name_of(cause.what or "").partition("(")[0]  # type: ignore[arg-type]
        if (slot, sort) not in readers:
            try:
                return self.steps.outcomes(slot, state, cause)
            except NoClock:
                readers.add((slot, sort))
        times = self._times
        reading = times.clocks[slot].read(times.now + self.now) + times.ahead
        outcomes = self.steps.outcomes(slot, state, cause, reading)
        if outcomes:
            self._readings[len(self.taken)] = str(reading)
        return outcomes

    def _take(self, slot: int, cause: int | Event, effect: Effect, sent: list[int]) -> None:
        self._at.append(self._times.now + self.now)
        super()._take(slot, cause, effect, sent)


def timed_start(world: World, observer: Callable[[], Observer]) -> Start:
    """Return a start at `world` for runs that obey its timing, if the time of `world` is unknown.

    Its messages have just been sent. Its timers have just been set, with their first delays.
    """
    tables = world.tables
    delays = {}
    for slot, process in enumerate(tables.processes):
        first_delays = process.site.initial_delays or {}
        for event in tables.events(slot, world.state_number(slot)):
            timer: Any = event.what
            if event.kind == "fire" and timer in first_delays:
                low, high = tables.declared.delay_ns(timer, *first_delays[timer])
                delays[slot, timer] = low / NS_PER_S, high / NS_PER_S
    flights = []
    for message in tables.in_flight(world.cells):
        envelope = tables.envelopes.values[message]
        link = tables.names[envelope.source], tables.names[envelope.target]
        flights.append((message, *tables.declared.latency_ns(*link)))
    times = Times(0, [Clock() for _ in tables.names], flights, is_slow=False)
    return Start(world, observer, delays, kind=partial(TimedContinuation, times))
