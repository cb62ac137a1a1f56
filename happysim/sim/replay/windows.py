"""A cluster whose random events have a window of time instead of a drawn time.

A message, a timer, a sleep or an action happens at the end of its window, unless it is *pulled* to
an earlier time in it. Either time could have been drawn, so the run is one that a simulation can
make. A message whose window ends is lost instead, if it may be.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, NamedTuple, Protocol

from happysim.model.choice import Kind
from happysim.model.declared import is_of_stream
from happysim.model.script import Operation, Request, Sleep
from happysim.sim.replay.guided import (
    GuidedClient,
    GuidedCluster,
    GuidedNode,
    GuidedRoute,
    GuidedTimers,
)
from happysim.sim.runtime.event_queue import NS
from happysim.sim.runtime.route import Route
from happysim.sim.runtime.segment import (
    Stream,
    stall_max_ns,
    stream_of,
    text_of,
)
from happysim.sim.runtime.timers import Timers


class LinkLimits(NamedTuple):
    """The least and most nanoseconds that a message takes, and whether it may be lost or copied.

    With `queues`, it first waits for bandwidth. If the link `is_dead`, it loses every message.
    """

    low: int
    high: int
    loses: bool = False
    duplicates: bool = False
    queues: bool = True
    is_dead: bool = False


class Window(NamedTuple):
    """The event `text` may happen from `first` to `last`. `pull` sets its time."""

    text: str
    first: int
    last: int
    pull: Callable[[int], None]


@dataclass(slots=True, eq=False)
class Flight:
    """A message, with its window from `first` to `last`.

    It left at `sent`, in a step at `step_at`. `came` is when it arrived. `missed_at` is a time in
    its window at which its receiver was down.
    """

    route: WindowRoute
    message: Any
    operation: Operation | None
    text: str
    step_at: int
    sent: int
    first: int
    last: int
    limits: LinkLimits
    came: int | None = None
    missed_at: int | None = None
    is_pulled: bool = False
    is_lost: bool = False
    is_copy: bool = False


class Driver(Protocol):
    """The simulation that decides about the messages of a `WindowRoute`."""

    def limits(self, route: Route) -> LinkLimits:
        """Return the limits for a message that is sent on `route` now."""

    def sent(self, flight: Flight) -> None:
        """Note a new message."""

    def loses(self, flight: Flight) -> bool:
        """Return whether to lose `flight`, which has to arrive otherwise."""

    def arrives(self, flight: Flight) -> None:
        """Note that `flight` is about to reach its receiver."""


class WindowRoute(GuidedRoute):
    """A route whose messages have windows. `flights` are in flight, in order of sending.

    `copyable` are the delivered messages that may still arrive a second time.
    """

    __slots__ = ("copyable", "driver", "flights")

    driver: Driver

    def __init__(self, *args: Any, **kind: Any) -> None:
        self.flights: list[Flight] = []
        self.copyable: list[Flight] = []
        super().__init__(*args, **kind)

    def _travel(self, message: Any, operation: Operation | None, now: int) -> int:
        text = text_of(message, operation)
        limits = self.driver.limits(self)
        if self.echoes or self.ordered:
            limits = limits._replace(duplicates=False)
        if is_of_stream(message):
            limits = limits._replace(loses=False, duplicates=False, is_dead=False)
        if limits.duplicates:  # Whether it has a copy is decided after it has arrived.
            self.note_copy(message, operation)
        left = now + (self._queue(now) if self._occupied_ns and limits.queues else 0)
        first, last = left + min(max(limits.low, 1), limits.high), left + limits.high
        if self.ordered and (ahead := self._flights_of(stream_of(message))):
            first, last = max(first, ahead[-1].first), max(last, ahead[-1].last)
        if self.ordered and self.log is not None:
            self.log.queued(self, message, operation, limits.is_dead)
        step_at = self._event_queue.now
        flight = Flight(self, message, operation, text, step_at, now, first, last, limits)
        if limits.is_dead:
            flight.is_lost = True
            self.linger(message)
            self.driver.sent(flight)
        else:
            self._start(flight)
        return 0

    def _start(self, flight: Flight) -> None:
        self.flights.append(flight)
        self.driver.sent(flight)
        self._event_queue.at(flight.last, self._close_window, flight)

    def _close_window(self, flight: Flight, *_: Any) -> None:
        if self._event_queue.now >= flight.last:
            self._end(flight)

    def _flights_of(self, stream: Stream | None) -> list[Flight]:
        if stream is None:
            return self.flights
        return [flight for flight in self.flights if flight.message.stream is stream]

    def stall(self, stream: Stream) -> None:
        """Widen the windows of the segments of `stream`, whose connection has broken."""
        for flight in self._flights_of(stream):
            stalled = flight.last + stall_max_ns(flight.limits.high)
            last = int(min(stalled, flight.sent + self.latency_max))
            if last > flight.last and not flight.is_pulled:
                flight.last = last
                self._event_queue.at(last, self._close_window, flight)

    def discard(self, stream: Stream) -> None:
        """Forget the segments of `stream`. In a replay, they are due just too late."""
        for flight in self._flights_of(stream):
            flight.came = max(flight.first, self._event_queue.now + 1)
            self.flights.remove(flight)
        super().discard(stream)

    def copy(self, flight: Flight) -> Flight:
        """Return a duplicate of the delivered message `flight`, which is in flight from now on."""
        self.copyable.remove(flight)
        copy = replace(flight, came=None, missed_at=None, is_copy=True)
        self._start(copy)
        return copy

    def pull(self, flight: Flight, at: int) -> None:
        """Make `flight` arrive at the time `at`."""
        flight.is_pulled = True
        for each in self.flights[self.flights.index(flight) :] if self.ordered else (flight,):
            each.missed_at = None
        if at < flight.last:
            self._event_queue.at(at, self._end, flight)

    def lose(self, flight: Flight) -> None:
        """Lose `flight`, as its link does at random."""
        self.flights.remove(flight)
        flight.is_lost = True
        self.linger(flight.message)
        if self.ordered and self.log is not None:
            self.log.missed(self)

    def _end(self, flight: Flight, *_: Any) -> None:
        """Deliver or lose `flight`, after those that it must not overtake."""
        while self.ordered and not self._event_queue.stopped:
            queue = self._flights_of(stream_of(flight.message))
            if flight not in queue[1:]:
                break
            self._end(queue[0])
        if flight not in self.flights or self._event_queue.stopped:
            return
        is_needless = not flight.is_pulled and flight.missed_at is None and self.target.is_up
        if is_needless and self.driver.loses(flight):
            self.lose(flight)
            return
        self.flights.remove(flight)
        if flight.missed_at is not None:
            flight.came = flight.missed_at
            self.linger(flight.message)
            if self.ordered and self.log is not None:
                self.log.missed(self)
            return
        flight.came = self._event_queue.now
        if flight.limits.duplicates and not flight.is_copy:
            self.copyable = [*(e for e in self.copyable if e.last >= flight.came), flight]
        if self.target.is_up:
            self.driver.arrives(flight)
        self.arrive(flight.message, flight.operation, self.epoch)

    def _lose_all(self) -> None:
        for flight in self.flights:
            flight.came = max(flight.first, self._event_queue.now + 1)
            self.linger(flight.message)
        self.flights, self.copyable = [], []
        super()._lose_all()


class WindowTimers(GuidedTimers):
    """Timers that fire as late as their range of delays allows, unless they are pulled."""

    __slots__ = ("_first",)

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        # The earliest deadline of each timer, on the node's clock.
        self._first: dict[str, int] = {}

    def set(self, name: str, low: int, span: int, now: int) -> None:
        """Set timer `name` to the longest delay in the range from `low` that is `span` wide."""
        self._first[name] = self._local_time(now) + low
        Timers.set(self, name, low + max(span - 1, 0), 0, now)

    def windows(self) -> Iterator[Window]:
        """Yield the window of each timer that is set, unless the clock is frozen."""
        clock, now = self.clock, self._event_queue.now
        for name, deadline in self.deadlines.items():
            ends = self._first[name], deadline
            first, last = ends if clock is None else (clock.when(each, now) for each in ends)
            if first is not None and last is not None:
                yield Window(name, first, last, partial(Timers.set, self, name, 0, 0))


class WindowNode(GuidedNode):
    """A node that takes an action a second after it is enabled, unless it is pulled."""

    timers: WindowTimers

    __slots__ = ()

    def _time_of(self, step: str) -> int:
        self._due[step] = self.event_queue.now + NS
        return self._due[step]

    def _cancel(self, steps: Iterable[str]) -> None:
        """Unschedule the blocked actions `steps`, whose time may have come while they were so."""
        self.actions.difference_update([*steps])

    def windows(self, kind: Kind) -> Iterator[Window]:
        """Yield the windows of the timers if `kind` is `FIRE`, or of the actions for `ACT`."""
        if kind is Kind.FIRE:
            yield from self.timers.windows()
        if kind is Kind.ACT:
            for step in sorted(self.actions):
                last = self._due[step]
                yield Window(step, last - NS + 1, last, partial(self._pull, step))

    def _pull(self, step: str, at: int) -> None:
        self._due[step] = at
        self.event_queue.at(at, self.act, step, self.life)


class WindowClient(GuidedClient):
    """A client script that sleeps for as long as it may, unless it is pulled."""

    _window: Window | None = None

    def _schedule_request(self) -> None:
        request, now = self.script.request, self.event_queue.now
        self._window = None
        if not isinstance(request, Sleep):
            super()._schedule_request()
            return
        last = now + max(request.low_ns, request.high_ns - 1)
        self._window = Window("sleep", now + request.low_ns, last, self._pull)
        self._pull(last)

    def _set_timeout(self) -> None:
        request = self.script.request
        if isinstance(request, Request) and request.timeout_ns is not None:
            due = self.event_queue.now + request.timeout_ns
            self._window = Window("timeout", due, due, lambda _: None)
        super()._set_timeout()

    def _pull(self, at: int) -> None:
        self.event_queue.at(at, self._wake, self._window)

    def _wake(self, window: Window, *_: Any) -> None:
        if window is self._window:
            self._window = None
            self.wake()

    def windows(self, kind: Kind) -> Iterator[Window]:
        """Yield the window of its sleep or its timeout, if it has one and `kind` is `FIRE`."""
        if kind is Kind.FIRE and self._window is not None:
            yield self._window


class WindowCluster(GuidedCluster):
    """A cluster whose events have windows. Set `driver` before it starts."""

    node_class = WindowNode
    timers_class = WindowTimers
    client_class = WindowClient
    route_class = WindowRoute

    driver: Driver

    def _route(self, source: str, to: str) -> Route:
        route = super()._route(source, to)
        assert isinstance(route, WindowRoute)
        route.driver = self.driver
        return route

    def flights(self) -> Iterator[Flight]:
        """Yield the messages in flight."""
        for route in self.routes():
            assert isinstance(route, WindowRoute)
            yield from route.flights

    @property
    def _has_nothing_left(self) -> bool:
        return not any(self.flights()) and super()._has_nothing_left

    def _coming(self) -> Iterator[tuple[Route, Any, Operation | None]]:
        """Yield each message in flight with its route and its call."""
        return ((each.route, each.message, each.operation) for each in self.flights())
