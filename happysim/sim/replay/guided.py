"""Guided replay: a simulation that stays as close to a recorded run as it can.

Only the random draws come from the schedule: messages get their recorded latency, timers fire at
their recorded times if their delays allow it, and the same faults come at the same times. The
result is always a run that the simulation could make, and the same run if nothing has changed.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from math import inf
from typing import Any, TypeVar

from happysim.content.describe import describe
from happysim.content.prng import Random
from happysim.errors import HappysimError
from happysim.model.choice import Choice, Kind
from happysim.model.declared import Window, is_of_stream
from happysim.model.draws import TOKEN_BITS, Draw
from happysim.model.fault_steps import Echo, Reset, Sides, links_across
from happysim.model.link import Link
from happysim.model.picks import distinct_options
from happysim.model.script import Choose, Operation, Request, Sleep
from happysim.sim.first_clocks import clocks_within
from happysim.sim.loss_recording import LossRecordingSimulation
from happysim.sim.replay.guide import Guide
from happysim.sim.replay.replayer import Replayer
from happysim.sim.replay.scripted_node import Impossible, named_option
from happysim.sim.runtime.client import LiveClient
from happysim.sim.runtime.cluster import Cluster, Process, optional
from happysim.sim.runtime.disk import Disk
from happysim.sim.runtime.event_queue import NS, EventQueue
from happysim.sim.runtime.host import LiveHost
from happysim.sim.runtime.node import LiveNode, StepDetails
from happysim.sim.runtime.recorder import Recorder
from happysim.sim.runtime.route import Route
from happysim.sim.runtime.segment import (
    Segment,
    text_of,
)
from happysim.sim.runtime.sockets import as_carried
from happysim.sim.runtime.timers import Timers
from happysim.spec.property import Property
from happysim.step.process import NodeProcess
from happysim.step.script_process import ScriptProcess
from happysim.worlds.world import World

_T = TypeVar("_T")
# The most steps of the same nanosecond that a fault or an action waits for, to keep its order.
_STEPS_AHEAD_MAX = 8
# Code may rely on draws to differ if they have this many outcomes for each recorded value.
_SPARSE = 100


class GuidedTimers(Timers):
    """Timers that fire at their recorded times, if those are within their range of delays."""

    __slots__ = ("_recorded_firings", "guide")

    guide: Guide

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        # For each timer with a range of delays: its recorded firing time, and the earliest and
        # latest allowed deadline on the node's clock.
        self._recorded_firings: dict[str, tuple[int, int, int]] = {}

    def set(self, name: str, low: int, span: int, now: int) -> None:
        """Set timer `name` to fire at its recorded time, if its range of delays allows that.

        The range starts at `low` nanoseconds and is `span` wide. Otherwise the timer fires late in
        that range, because the recorded run probably reset it first.
        """
        self._recorded_firings.pop(name, None)
        if span and not self.guide.is_over(self._event_queue.now):
            fired_at = self.guide.next_firing(self.name, name, now + min(low, 1))
            first = self._local_time(now) + low
            if fired_at is not None:
                self._recorded_firings[name] = fired_at, first, first + span - 1
            delay = span if fired_at is None else self._local_time(fired_at) - first
            # Off the recorded run, spread them over the last eighth of the range to avoid ties.
            last = span - 1 - (0 if self.guide.is_on_track else int(self.draw() * span / 8))
            low, span = low + (delay if 0 <= delay < span else last), 0
        super().set(name, low, span, now)

    def take(self, name: str) -> bool:
        """Return whether timer `name` fires now, as `Timers.take` does."""
        if fires := super().take(name):
            self.guide.note_firing(self.name, name, self._event_queue.now)
        return fires

    def reschedule(self) -> None:
        """Adjust the deadlines after a clock change, so timers still fire as recorded."""
        for name, (fired_at, first, last) in self._recorded_firings.items():
            if name in self.deadlines and first <= self._local_time(fired_at) <= last:
                self.deadlines[name] = self._local_time(fired_at)
        super().reschedule()


class GuidedHost(LiveHost):
    """A host that replays the recorded results of `choose`, if they are still among the options."""

    timers: GuidedTimers

    __slots__ = ("_picks_left",)

    def choose(self, options: Iterable[_T]) -> _T:
        """Return the recorded option, or else draw one at random."""
        kept, frozen = distinct_options(options, self._use("choose"))
        if len(kept) == 1:
            return kept[0]
        if not self.picks:
            self._picks_left = self.timers.guide.picks(self._site.name, self._event_queue.now)
        texts = [describe(each) for each in frozen]
        at, self._picks_left = named_option(self._picks_left, texts)
        if at is None:
            return super().choose(kept)
        self.picks.append(texts[at])
        self.was_used = True
        return kept[at]

    def _recorded_value(self, wanted: Draw) -> int | None:
        return self.timers.guide.value_of(self._site.name, wanted, self._event_queue.now)

    def _is_cut_off(self, peer: str, record: Draw) -> bool:
        is_repeated = self.timers.guide.repeats_step(self._site.name, self._event_queue.now)
        if is_repeated and self._routes[peer].cuts and not self._recorded_value(record):
            return False  # Up to release 0.8, programs did not ask.
        return super()._is_cut_off(peer, record)

    def _new_value(self, wanted: Draw) -> int:
        guide = self.timers.guide
        # The recorded values may stem from the same seed, and a new id must not repeat one of them.
        outcomes = wanted.outcomes or 1 << TOKEN_BITS
        value = self._random.below(outcomes)
        while value in guide.draws.values and outcomes > _SPARSE * len(guide.draws.values):
            value = self._random.below(outcomes)
        return value


class GuidedNode(LiveNode):
    """A node that takes its actions at their recorded times.

    A schedule omits an action that a crash, a pause or its guard cancelled before it was due. So an
    action that was not recorded within its second is drawn after that second's last recorded step.
    """

    timers: GuidedTimers

    __slots__ = ("_due", "_waits")

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        # The time for which each action was last scheduled.
        self._due: dict[str, int] = {}
        # How often each action has let other steps of its nanosecond go first.
        self._waits: dict[str, int] = {}

    def _time_of(self, step: str) -> int:
        now, guide = self.event_queue.now, self.timers.guide
        then = guide.next_firing(self.name, step, now + 1)
        if then is None or then > now + NS:
            after = guide.last_step(now, now + NS)
            then = after + 1 + int(self.timers.draw() * (now + NS - after))
            # Shrinking puts steps at the very end of that second.
            if guide.is_on_track and guide.runs_handler(self.name, now + NS):
                then = now + NS
        self._due[step] = then
        self._waits[step] = 0
        return then

    def _plan_actions(self) -> None:
        self._cancel(self.actions.difference(self.enabled()))
        super()._plan_actions()

    def _drain_waiting(self) -> None:
        self._cancel(self.actions)
        super()._drain_waiting()

    def _cancel(self, steps: Iterable[str]) -> None:
        """Unschedule those of the blocked actions `steps` that the recorded run takes later.

        They get a new time once they are possible again. The others keep theirs, or they might
        never be taken.
        """
        now, next_firing = self.event_queue.now, self.timers.guide.next_firing
        self.actions -= {step for step in steps if (next_firing(self.name, step, now) or 0) > now}

    def act(self, step: str, life: int, _: None) -> None:
        """Take the scheduled action `step`, unless it has been given another time since."""
        now = self.event_queue.now
        if self._due[step] != now:
            return
        is_early = self.timers.guide.has_step_before(self.name, step, now)
        if is_early and self._waits[step] < _STEPS_AHEAD_MAX:
            self._waits[step] += 1
            self.event_queue.at(now, self.act, step, life)
        else:
            super().act(step, life, None)


class GuidedClient(LiveClient):
    """A client script that sleeps and chooses as recorded."""

    guide: Guide
    _picks_left = ""

    def _pick(self, request: Choose) -> int:
        if not self.picks:
            self._picks_left = self.guide.picks(self.name, self.event_queue.now)
        texts = [describe(each) for each in request.frozen]
        at, self._picks_left = named_option(self._picks_left, texts)
        return super()._pick(request) if at is None else at

    def _schedule_request(self) -> None:
        request, now = self.script.request, self.event_queue.now
        if isinstance(request, Request):
            due = self.guide.time_of_call(self.name, self.script.number)
            if due is not None and due > now:
                self.event_queue.at(due, self.ask)
                return
        if isinstance(request, Sleep):
            then = self.guide.next_firing(self.name, "sleep", now + min(request.low_ns, 1))
            if then is not None and request.low_ns <= then - now <= request.high_ns:
                self.event_queue.at(then, self.wake)
                return
            if then is None and self.guide.is_on_track:
                # It lasted beyond the end of the recorded run.
                end = self.guide.last_step(now, now + request.high_ns) + 1
                if now + request.low_ns < end < now + request.high_ns:
                    self.event_queue.at(
                        end + int(self.draw() * (now + request.high_ns - end)), self.wake
                    )
                    return
        super()._schedule_request()

    def wake(self, *_: Any) -> None:
        """Resume the script after a sleep."""
        self.guide.note_firing(self.name, "sleep", self.event_queue.now)
        super().wake()


class GuidedRoute(Route):
    """A route on which messages have their recorded latency, or are lost as recorded."""

    __slots__ = ("guide", "window")
    has_fast_path = False

    guide: Guide
    window: Window

    def use(self, link: Link | None) -> None:
        """Use `link` without its random faults, because the guide decides those."""
        if link is not None:
            link = link.with_(loss=0.0, duplicate=0.0, corrupt=0.0, reorder=0.0)
        super().use(link)

    def send(self, message: Any, operation: Operation | None, now: int) -> None:
        """Send `message` with its recorded latency, loss and duplication."""
        self.sent += 1
        is_lost = self.loses_datagram(message) and not self._was_held(message, now)
        if self.link is None or self.is_severed or is_lost:
            self.traffic.severed += 1
            self._lose(message, operation)
            return
        if self.is_blocked:
            self._hold(message, operation)
            return
        copies = self._travel(message, operation, now)
        if self.echoes:
            self._copied(message, operation)
            self._echoed.append((message, operation))
            return
        for _ in range(copies):
            self._copied(message, operation)
            self._travel(message, operation, now)

    def _was_held(self, datagram: Any, now: int) -> bool:
        """Return whether the recorded partition only delayed `datagram`, as up to release 0.8."""
        return self.guide.left_at_mend(self.source, self.target.name, text_of(datagram, None), now)

    def _travel(self, message: Any, operation: Operation | None, now: int) -> int:
        """Schedule the arrival or loss of `message`, and return its number of duplicates."""
        if self.guide.is_over(self._event_queue.now):
            self._depart(message, operation, now, self._delay())
            return 0
        text = text_of(message, operation)
        about = self.source, self.target.name, text, now
        was_sent, delay = self.guide.trip(*about)
        if type(message) is Segment:
            message.is_recorded = was_sent
        if was_sent and delay is None and not is_of_stream(message):
            self.traffic.lost += 1
            self._lose_randomly(message, operation)
        else:
            delay, (low, high) = self._delay() if delay is None else delay, self.window
            self._depart(message, operation, now, int(min(max(delay, low), high)))
        return 0 if self.ordered else self.guide.copies(*about)

    def replay(self) -> None:
        """End one `Echo` fault. After the last, resend its messages with their recorded latency."""
        self.echoes -= not self.ordered
        self._choose_path()
        if not self.echoes:
            echoed, self._echoed = self._echoed, []
            for message, operation in echoed:
                self._travel(message, operation, self._event_queue.now)


class GuidedCluster(Cluster):
    """A cluster that takes its random draws from a `Guide`."""

    node_class = GuidedNode
    host_class = GuidedHost
    timers_class = GuidedTimers
    client_class = GuidedClient
    route_class = GuidedRoute

    def __init__(
        self, guide: Guide, world: World, event_queue: EventQueue, seed: int, log: Recorder | None
    ) -> None:
        self._guide = guide
        if world.tables.network.has_connections:
            guide.ignore_stalls()
        super().__init__(world, event_queue, seed, None, log)

    def _live(self, process: NodeProcess | ScriptProcess, slot: int) -> Process:
        live = super()._live(process, slot)
        knows = live.timers if isinstance(live, LiveNode) else live
        assert isinstance(knows, GuidedTimers | GuidedClient)
        knows.guide = self._guide
        return live

    def _route(self, source: str, to: str) -> Route:
        route = super()._route(source, to)
        assert isinstance(route, GuidedRoute)
        route.guide, is_free = self._guide, self._guide.has_link_faults
        route.window = (0, inf) if is_free else self.declared.latency_ns(source, to)
        return route


class TooLong(HappysimError):
    """A guided run has taken far more steps than the recorded one."""


class GuidedSimulation(LossRecordingSimulation, Replayer):
    """A run that follows `guide`, and uses `seed` for the draws that the guide lacks.

    Raises `TooLong` after `steps_max` steps, because messages may multiply without bound once a
    fault is removed or the code has changed.
    """

    def __init__(
        self,
        world: World,
        guide: Guide,
        properties: Sequence[Property] = (),
        seed: int = 0,
        steps_max: float = inf,
    ) -> None:
        self._guide, self._steps_max = guide, steps_max
        self._drives_object_clocks = not guide.counts_ticks
        # The routes that the current `Kind.PARTITION` choice blocks.
        self._split: list[Route] = []
        # The `id` of each crash that has happened inside its handler.
        self._interrupted: set[int] = set()
        super().__init__(world, seed=seed, properties=properties, trace=True)

    def _new_cluster(
        self, world: World, event_queue: EventQueue, seed: int, link: Any, recorder: Recorder | None
    ) -> Cluster:
        return GuidedCluster(self._guide, world, event_queue, seed, recorder)

    def _prepare(self, disks: Any, faults: Any) -> None:
        """Give the nodes their disks, and schedule the guide's faults."""
        floating = [] if self._guide.floating is None else [self._guide.floating.crash]
        self._mount_disks([*floating, *(choice for choice, _ in self._guide.faults)])
        for choice, before in self._guide.faults:
            self.event_queue.at(choice.at or 0, self._inject, choice, min(before, _STEPS_AHEAD_MAX))
            if choice.crashing:
                self.watch(self.node(choice.node, "crash"), self._interrupt)
        for choice in self._guide.schedule[-1:]:
            if choice.kind is Kind.WAIT:
                # Properties are checked just before each event, even one that does nothing.
                self.event_queue.at((choice.at or 0) + 1, optional, lambda: None)
        if self._guide.floating is not None:
            self.watch(self.node(self._guide.floating.step.node, "crash"), self._interrupt)

    def _clock_starts(self) -> Iterable[Choice]:
        timing, starts = self.cluster.declared.timing, self._guide.clock_starts
        return starts if timing is None else clocks_within(timing, starts)

    def _mount_disks(self, faults: Iterable[Choice]) -> None:
        """Give a disk to each node that one of `faults` hits. It would slow the others down."""
        faulty = {each.node for each in faults}
        for live in self.nodes:
            live.fail = self.crash
            # Otherwise the host sets its timers without `GuidedTimers`.
            live.host.take_time(True)
            if live.name in faulty or self.cluster.initial_state(live).full:
                live.mount(Disk(), Random(self.seed, f"disk of {live.name}"))

    def _interrupt(self, live: LiveNode, step: StepDetails) -> bool:
        """Crash the node `live` inside the handler it has just run, if the recorded run did.

        `step` is the event that it handled. Return whether the node crashed.
        """
        kind, source, what, operation = step
        text = text_of(as_carried(live, what), operation) if kind is Kind.DELIVER else what
        taken = Choice(kind, live.name, source, text)
        for then, crash in self._guide.crashes_inside(live.name, self.now):
            is_due = replace(then, choosing="", reading="", drawing="") == taken
            is_due = is_due and id(crash) not in self._interrupted
            if is_due and self.crash_at(live, step, crash.crashing):
                self._interrupted.add(id(crash))
                return True
        floating = self._guide.floating
        if floating is None or not floating.is_due_in(taken):
            return False
        if floating.restart is not None:
            downtime = (floating.restart.at or 0) - (floating.crash.at or 0)
            self.event_queue.at(self.now + downtime, self._inject, floating.restart, 0)
        return self.crash_at(live, step, floating.crash.crashing)

    def _after_step(self, kind: Any, process: Any, source: str, what: Any, operation: Any) -> None:
        self._guide.note_step(process.name, self.now)
        recorded = self._guide.schedule
        if recorded and recorded[-1].at == self.now and self._checker is not None:
            self._checker.check_convergence_next()
        super()._after_step(kind, process, source, what, operation)
        if self.recorder is not None and len(self.recorder) > self._steps_max:
            raise TooLong(f"{len(self.recorder):,} steps by {self.seconds} s")

    def _inject(self, choice: Choice, before: int, _: None) -> None:
        """Inject the recorded fault `choice`, unless it is now impossible.

        It first goes to the back of this nanosecond's events `before` times, to keep its recorded
        place among them.
        """
        if before:
            self.event_queue.at(self.now, self._inject, choice, before - 1)
            return
        if id(choice) in self._interrupted:
            return
        # If its handler has no such crash point any more, the node crashes after it.
        attempts = [choice]
        if choice.kind in (Kind.CRASH, Kind.RESTART) and choice.what:
            # If the recorded disk fault is now impossible, crash or restart without it.
            attempts.append(Choice(choice.kind, choice.node))
        if isinstance(step := choice.fault, Reset) and self.cluster.sockets:
            # Without an earlier fault, the connection may have another number.
            alike = (new for new in self.possible_resets() if new.nodes == step.nodes)
            attempts += map(Choice.of, alike)
        for attempt in attempts:
            with suppress(Impossible):
                self.apply(attempt)
                break
        self._update_broken()

    def _set_partition(self, sides: Sides) -> None:
        for route in self._split:
            route.release()
        self._split = [self.route(*link) for link in links_across(sides)]
        for route in self._split:
            route.clog()

    def _set_echo(self, step: Echo) -> None:
        if step.is_on:
            self.echo(step.source, step.target)
        else:
            self.replay(step.source, step.target)

    def _set_slow_disk(self, live: LiveNode, is_slow: bool) -> None:
        seconds = self._guide.slow_syncs.get(live.name)
        if seconds is None:
            return
        disk = self.disk(live.name)
        if not is_slow:
            disk.delays.clear()
        elif not disk.delays:
            disk.slow(seconds)
