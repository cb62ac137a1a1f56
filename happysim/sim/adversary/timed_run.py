"""A live run that obeys the rules of `model/timing.py` and the fault budgets, whatever is asked.

A subclass decides when things happen. Each of its requests is cut to fit the rules, or ignored.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from dataclasses import dataclass
from math import inf
from typing import Any

from happysim.model.choice import Choice, Kind
from happysim.model.host_arguments import check_timer, seconds_pair
from happysim.model.script import Choose, Operation, Request, Sleep
from happysim.model.timer import name_of
from happysim.sim.controls import Controls
from happysim.sim.runtime.client import LiveClient
from happysim.sim.runtime.cluster import Cluster, Process
from happysim.sim.runtime.event_queue import NS, EventQueue
from happysim.sim.runtime.host import LiveHost
from happysim.sim.runtime.node import LiveNode
from happysim.sim.runtime.recorder import Recorder
from happysim.sim.runtime.route import Route
from happysim.sim.runtime.segment import (
    Segment,
    Stream,
    stream_of,
)
from happysim.sim.runtime.timers import Timers
from happysim.step.local_step import DOWN, NEW
from happysim.worlds.schedule_steps import schedule_start
from happysim.worlds.tables.rows import CRASH, DROP, DUPLICATE, RESET, RESTART
from happysim.worlds.world import World


class Bounds:
    """What all runs from `world` share: the latency of each link, and the first timers' delays."""

    def __init__(self, world: World) -> None:
        self.world, self.declared, names = world, world.tables.declared, world.tables.names
        self.latencies = {(a, b): self.declared.latency_ns(a, b) for a in names for b in names}
        self.first_timers = schedule_start(world).timers
        self.must_arrive = self.declared.must_arrive


@dataclass(eq=False, slots=True)
class Trip:
    """A message in flight, which may arrive from `first` to `last`.

    It is due `at` some time, or never if that is None. Once due, it may have to wait for its link.
    """

    route: TimedRoute
    message: Any
    operation: Operation | None
    first: int
    last: float
    at: int | None = None
    is_waiting: bool = False
    is_doomed: bool = False

    @property
    def kind(self) -> type:
        """The class of its message."""
        kind = type(self.message)
        return type(self.message.message) if kind is Segment else kind

    def is_like(self, other: Trip) -> bool:
        return bool(self.message == other.message) and self.operation == other.operation


class TimedRoute(Route):
    """A link whose messages arrive when its `run` says. `trips` has them in order of sending."""

    __slots__ = ("ends", "high", "low", "run", "trips")
    run: TimedRun
    ends: tuple[str, str]
    low: int
    high: float
    trips: dict[Trip, None]

    def send(self, message: Any, operation: Operation | None, now: int) -> None:
        self.sent += 1
        trip = Trip(self, message, operation, now + self.low, now + self.high)
        self.trips[trip] = None
        self.run.on_send(trip)

    def reset(self) -> None:
        for trip in self.trips:
            trip.at = None
        self.trips.clear()

    def stall(self, stream: Stream) -> None:
        self.run.on_stall(self._trips_of(stream))

    def discard(self, stream: Stream) -> None:
        for trip in self._trips_of(stream):
            trip.at = None
            del self.trips[trip]

    def _trips_of(self, stream: Stream) -> list[Trip]:
        return [trip for trip in self.trips if trip.message.stream is stream]

    def head_for(self, trip: Trip) -> Trip | None:
        """Return the first message in the FIFO queue of `trip`, on an ordered link."""
        stream = stream_of(trip.message)
        for first in self.trips:
            if stream is None or first.message.stream is stream:
                return first
        return None

    @property
    def is_open(self) -> bool:
        return not self.cuts and getattr(self.target, "status", "") != DOWN


class _Host(LiveHost):
    run: TimedRun

    def _plan(self, name: str, timer: str, key: Hashable, seconds: Any) -> tuple[int, int]:
        if key not in self._last_plans:
            check_timer(self._site, name, self._use("set_timer"))
        low, span = self.run.delay_of(timer, *seconds_pair(seconds, self._where))
        self._last_plans[key] = seconds, low, span
        return low, span


class _Timers(Timers):
    run: TimedRun

    def resume(self, name: str, low: int, span: int) -> None:
        seconds = self.run.bounds.first_timers[self.name][name] or (1, 1)
        self.set(name, *self.run.delay_of(name, *seconds), 0)


class _Node(LiveNode):
    run_of: TimedRun

    def _time_of(self, step: str) -> int:
        return self.run_of.time_to_act(self, step)


class TimedClient(LiveClient):
    """A client script whose calls wait for its `run`. `is_ready`: it has one to make."""

    run: TimedRun
    is_ready = False
    _calls = 0

    def _schedule_request(self) -> None:
        request = self.script.request
        if isinstance(request, Sleep):
            self.event_queue.at(self._after("sleep", request.low_ns, request.high_ns), self.wake)
        elif isinstance(request, Choose):
            self.event_queue.at(self.event_queue.now, self.choose)
        elif request is not None:
            self.is_ready = True
            self.event_queue.at(self.run.time_to_act(self, ""), self._ask_if_due, self._calls)

    def _pick(self, request: Choose) -> int:
        every = range(len(request.frozen))
        left = [at for at in every if not self.run.is_off(request.frozen[at])] or every
        return left[self.run.below(len(left))]

    def _ask_if_due(self, calls: int, *_: Any) -> None:
        if calls == self._calls:
            self.ask()

    def ask(self, *_: Any) -> None:
        self.is_ready, self._calls = False, self._calls + 1
        super().ask()

    def _set_timeout(self) -> None:
        request = self.script.request
        if isinstance(request, Request) and (ns := request.timeout_ns) is not None:
            self.event_queue.at(self._after("timeout", ns, ns), self.expire, self.script.number)

    def _after(self, timer: str, low_ns: int, high_ns: int) -> int:
        low, span = self.run.delay_of(timer, low_ns / NS, high_ns / NS)
        return self.event_queue.now + low + int(self.draw() * span)


class _Cluster(Cluster):
    node_class, host_class, timers_class, client_class = _Node, _Host, _Timers, TimedClient

    def __init__(self, run: TimedRun, event_queue: EventQueue) -> None:
        self.run = run
        super().__init__(run.bounds.world, event_queue)

    def faults_left(self) -> dict[str, float]:
        first = self.initial_world
        return World(first.tables, first.cells, self.run.fault_state, -1).faults_left

    def cut_links(self) -> frozenset[tuple[str, str]]:
        first = self.initial_world
        return World(first.tables, first.cells, self.run.fault_state, -1).cut_links

    def _live(self, process: Any, slot: int) -> Process:
        live: Any = super()._live(process, slot)
        if isinstance(live, LiveClient):
            live.run, live.draw = self.run, self.run.draw  # type: ignore[attr-defined]
        else:
            live.run_of = live.host.run = live.timers.run = live.host._random = self.run
            live.host._draw = live.timers.draw = self.run.timer_draw(live.name)
        return live  # type: ignore[no-any-return]

    def _route(self, source: str, to: str) -> Route:
        run, handlers = self.run, self._sites[to].receivers[to]
        kinds, ordered = handlers and handlers.messages, self.delivery == "ordered"
        route = TimedRoute(
            self.event_queue, source, self.processes[to], kinds, None, run.draw, ordered=ordered
        )
        route.run, route.ends, route.trips = run, (source, to), {}
        route.low, route.high = run.bounds.latencies[source, to]
        route.cuts = run.is_cut(source, to)
        run.links.append(route)
        return route

    def _coming(self) -> Iterator[tuple[Route, Any, Operation | None]]:
        # As in a search, a message that never arrives stays in flight.
        for route in self.run.links:
            yield from ((route, trip.message, trip.operation) for trip in route.trips)


class TimedRun(Controls):
    """One recorded run within `bounds`. All its randomness comes from `draw`."""

    recorder: Recorder

    def __init__(self, bounds: Bounds, draw: Callable[[], float], event_queue: EventQueue) -> None:
        world = bounds.world
        self.bounds, self.draw, self.tables = bounds, draw, world.tables
        self.fault_state, self.pauses_left = world.ledger, world.tables.faults.pauses
        self.links: list[TimedRoute] = []
        # By timer name: the ends of its latest range of delays.
        self.delays: dict[str, tuple[int, int]] = {}
        self.has_paused = False
        self._is_duplicating = world.tables.network.kind == "duplicating"
        recorder = Recorder(event_queue, world.tables.network.kind, world)
        super().__init__(world, _Cluster(self, event_queue), recorder)

    # -- decisions -------------------------------------------------------------------------------

    def on_send(self, trip: Trip) -> None:
        """Call `deliver_at` or `lose` for the new message `trip`."""
        raise NotImplementedError

    def on_stall(self, trips: list[Trip]) -> None:
        """Choose other times for the `trips` of a FIFO queue whose connection broke, if wanted."""

    def time_to_repeat(self, trip: Trip) -> int | None:
        """Return when `trip`, which arrives now, should arrive again, or None."""
        raise NotImplementedError

    def time_to_act(self, live: Process, step: str) -> int:
        """Return when the node `live` takes the action `step`, or the client makes its call."""
        raise NotImplementedError

    def is_off(self, name: object) -> bool:
        """Return whether to avoid the action `name`, or that option of a client's choice."""
        return False

    def timer_draw(self, name: str) -> Callable[[], float]:
        """Return the function that places each timer of the node `name` in its range, 0 to 1."""
        raise NotImplementedError

    def duration(self) -> int:
        """Draw a length of time, for something that has no bound."""
        raise NotImplementedError

    def below(self, bound: int) -> int:
        """Draw an integer in `range(bound)`, also for `Host.choose`."""
        return int(self.draw() * bound)

    def delay_of(self, timer: str, low: float, high: float) -> tuple[int, int]:
        """Return the least delay of `timer` in nanoseconds, and the number of possible delays."""
        least, most = self.bounds.declared.delay_ns(timer, low, high)
        self.delays[name_of(timer)] = least, least if most == inf else int(most)
        width = self.duration() if most == inf else int(most) - least
        return least, width and width + 1

    # -- messages --------------------------------------------------------------------------------

    def deliver_at(self, trip: Trip, at: int) -> None:
        """Make `trip` due at the time nearest to `at` that its latency allows."""
        queue = self.event_queue
        if at > trip.last:
            at = int(trip.last)
        trip.at = at = max(at, trip.first, queue.now)
        trip.is_waiting = False
        queue.push((at, queue.ticket(), self._arrive, trip, at, None))

    def lose(self, trip: Trip, or_at: int) -> None:
        """Lose `trip`. If that needs a `drop` and none is left, deliver it at `or_at`."""
        if not self.bounds.must_arrive:
            trip.at, trip.is_waiting = None, False
        elif self.tables.faults.may_drop(*trip.route.ends) and self.can_pay(DROP):
            trip.is_doomed = True
            self.deliver_at(trip, 0)
        else:
            self.deliver_at(trip, or_at)

    def _arrive(self, trip: Trip, at: int, _: None) -> None:
        if trip.at != at:
            return
        route = trip.route
        trips, target = route.trips, route.target
        if target.gate is not None and target.status == NEW:
            self.deliver_at(trip, at)
            return
        trip.at = None
        if (
            route.cuts
            or target.gate is not None
            or (route.ordered and route.head_for(trip) is not trip)
        ):
            trip.is_waiting = True
            return
        if self.bounds.must_arrive and not route.ordered:
            # Of equal messages, the one with the first deadline arrives.
            like = [each for each in trips if each.last >= at and each.is_like(trip)]
            oldest = min(like, key=lambda each: each.last)
            oldest.last, trip.last = trip.last, oldest.last
        is_dropped = trip.is_doomed and self._pay(DROP)
        if is_dropped or not self._repeats(trip):
            del trips[trip]
        if route.ordered and trips and (head := route.head_for(trip)) and head.is_waiting:
            self.deliver_at(head, at)
        if not is_dropped:
            route.arrive(trip.message, trip.operation, route.epoch)
            return
        self.struck.add(Kind.DROP)
        self.recorder.lost_or_copied(Kind.DROP, route, trip.message, trip.operation)
        for each in [each for each in trips if self._is_duplicating and each.is_like(trip)]:
            each.at = None
            del trips[each]
        self.after_fault()

    def _repeats(self, trip: Trip) -> bool:
        """Keep a copy of the arriving `trip` in flight, if that is wanted and allowed."""
        if not self.bounds.declared.duplicates or (at := self.time_to_repeat(trip)) is None:
            return False
        route = trip.route
        if not self._is_duplicating:
            # A `duplicate` step does not say which of several equal messages it copies.
            if sum(map(trip.is_like, route.trips)) > 1 or not self._pay(DUPLICATE):
                return False
            self.struck.add(Kind.DUPLICATE)
            self.recorder.lost_or_copied(Kind.DUPLICATE, route, trip.message, trip.operation)
        self.deliver_at(trip, at)
        return True

    def _change_links(self, change: Callable[[], None]) -> None:
        """Call `change`, which may open or close links, and deliver what has waited for it."""
        now, closed = self.now, [route for route in self.links if not route.is_open]
        for route in closed:
            for trip in route.trips:
                trip.is_waiting &= route.ordered or trip.last >= now
        change()
        for route in self.links:
            if route.cuts or route.target.gate is not None:
                continue
            slack = route.high if route.ordered and route in closed else 0
            for trip in route.trips:
                if trip.is_waiting or route.ordered:
                    trip.last = max(trip.last, now + slack)
                if trip.is_waiting:
                    self.deliver_at(trip, now)

    # -- faults ----------------------------------------------------------------------------------

    def can_pay(self, cost: int) -> bool:
        """Return whether the budgets allow a fault with `cost`, such as `CRASH`."""
        return self.tables.pay(self.fault_state, cost) >= 0

    def _pay(self, cost: int) -> bool:
        if can_pay := self.can_pay(cost):
            self.fault_state = self.tables.pay(self.fault_state, cost)
        return can_pay

    def is_cut(self, source: str, target: str) -> bool:
        """Return whether a partition or a cut blocks the link from `source` to `target`."""
        slots = self.tables.slot_of
        return self.tables.blocked(self.fault_state, slots[source], slots[target])

    def network_faults(self) -> dict[Choice, int]:
        """Return the possible partitions, cuts and their repairs, with the next fault states."""
        found = self.tables.fault_budgets.network_faults(self.fault_state)
        return {choice: after for after, choice in found}

    def try_network_fault(self, choice: Choice) -> bool:
        """Take `choice` if it is a possible fault of the network, and return whether it is."""
        fault = self.tables.fault_budgets.network_fault(self.fault_state, choice)
        after = None if fault is None else fault[0]

        def change() -> None:
            self.fault_state = after or 0
            self._write(choice.kind, "", choice.what)
            budgets = self.tables.fault_budgets
            side = budgets.values[self.fault_state].cut
            self.cluster.cuts[:] = [budgets.cut_text(side)] if side else []
            for route in self.links:
                route.cuts = self.is_cut(*route.ends)

        if after is not None:
            self._change_links(change)
            self.after_fault()
        return after is not None

    def try_crash(self, live: LiveNode) -> bool:
        """Crash `live` if that is allowed, and return whether it is."""
        crashable = self.tables.faults.crashable
        if not live.is_up or (crashable and live.name not in crashable) or not self._pay(CRASH):
            return False
        self._change_links(lambda: self.crash(live.name))
        return True

    def try_reset(self, name: str, peer: str) -> None:
        """Reset a connection of the process `name` if that is allowed; if possible, to `peer`."""
        allowed = [
            step
            for step in self.possible_resets()
            if name in step.nodes and self.tables.faults.may_drop(*step.nodes)
            if self.processes[step.node].gate is None
        ]
        wanted = [step for step in allowed if peer in step.nodes] or allowed
        if wanted and self._pay(RESET):
            self.take_reset(wanted[self.below(len(wanted))])

    def try_restart(self, live: LiveNode) -> None:
        """Restart `live` if it is down and a restart is left."""
        if live.status == DOWN and live.process.may_restart and self._pay(RESTART):
            self._change_links(lambda: live.start(Kind.RESTART))

    def try_pause(self, live: LiveNode, ns: int, _: None = None) -> None:
        """Pause `live` for at most `ns` nanoseconds if that is allowed."""
        declared = self.bounds.declared
        if live.gate is not None or not (self.pauses_left and declared.may_pause(live.name)):
            return
        self.pauses_left, self.has_paused = self.pauses_left - 1, True
        live.pause()
        self.note(Kind.PAUSE, "", live.name)
        self.event_queue.at(self.now + min(ns, declared.pause_max_ns), self.wake, live, live.life)

    def wake(self, live: LiveNode, life: int, _: None) -> None:
        """Resume `live` unless it has crashed since `life`. What is overdue comes in any order."""
        if life != live.life:
            return
        timers, is_first = [*live.waiting], self.draw() < 0.5
        live.waiting.clear()
        self.note(Kind.RESUME, "", live.name)
        if is_first:
            for timer in timers:
                self.event_queue.at(self.now, *timer)
        self._change_links(live.resume)
        if not is_first:
            for timer in timers:
                self.event_queue.at(self.now, *timer)
