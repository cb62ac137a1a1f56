"""Simulates an *order*: the steps that a shrunk run should have, without their times.

Each step of the order happens as early as its window and its gap allow (see
`happysim.sim.replay.windows`), or is skipped if nothing like it is pending. Every other event
happens as late as it may, so it often falls after the end. Thus any order gives a run that the
scenario's delays allow, and the shrinker may edit orders freely.

A fault starts only if the order has it. Its later events follow at their recorded distances or
sooner, so it never lasts longer than it did.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from copy import copy
from dataclasses import dataclass, replace
from heapq import merge
from itertools import filterfalse
from typing import Any, NamedTuple

from happysim.content.describe import describe
from happysim.content.value_diff import common_length
from happysim.model.choice import FAULT_KINDS, Choice, Kind
from happysim.model.clock import is_clock_start
from happysim.model.declared import is_of_stream
from happysim.model.draws import PACE, Draw, Pace
from happysim.model.fault_steps import Degrade
from happysim.model.message_class import message_class, shape_of
from happysim.model.program_node import ProgramNode
from happysim.sim.given_times import clocks_of
from happysim.sim.replay.fault_events import crashes_apart
from happysim.sim.replay.guide import Guide, Trip
from happysim.sim.replay.guided import GuidedSimulation, TooLong
from happysim.sim.replay.recorded_draws import RecordedDraws
from happysim.sim.replay.windows import (
    Flight,
    LinkLimits,
    WindowClient,
    WindowCluster,
    WindowNode,
    WindowRoute,
)
from happysim.sim.runtime.cluster import Cluster, optional
from happysim.sim.runtime.event_queue import EventQueue
from happysim.sim.runtime.node import LiveNode, StepDetails
from happysim.sim.runtime.recorder import Recorder
from happysim.sim.runtime.route import Route
from happysim.spec.property import Property
from happysim.trace.timed.fault_limits import FaultEvent, FaultLimits
from happysim.trace.timed.link_limits import Links
from happysim.worlds.world import World

# The nanoseconds between two steps that hurry. A replay could not keep the order of ties.
GAP_MIN = 100_000
# A message is not lost if one of this many next steps asks for one like it.
_LOOKAHEAD = 4
# So many further events of a program in one step cost about as much as another step.
_EVENTS_PER_STEP = 2

_Key = tuple[Kind, str, str, str]


class Step(NamedTuple):
    """A step of an order. It waits for `gap` nanoseconds after the one before, if it can."""

    choice: Choice
    gap: int = GAP_MIN


Order = Sequence[Step]


@dataclass(frozen=True)
class Rules:
    """What a run may do. It may lose `losses_max` messages on lossy links.

    Unless `loses_freely`, only the `drop` steps of the order lose one. The clients in `idle` do
    nothing. `paces` has a `Pace` for some programs. With `keeps_ties`, a fault that is due to end
    or change waits within that nanosecond for its turn in the order.
    """

    links: Links
    faults: FaultLimits
    losses_max: float
    loses_freely: bool
    clock_starts: tuple[Choice, ...] = ()
    idle: tuple[str, ...] = ()
    paces: tuple[tuple[str, Pace], ...] = ()
    keeps_ties: bool = False


class _Picks(Guide):
    """Supplies the choices and draws of the steps of an order. `place` is its current step."""

    def __init__(self, order: Order, rules: Rules) -> None:
        super().__init__((), slow_syncs=rules.faults.slow_syncs)
        self.place, self.clock_starts = 0, rules.clock_starts
        self._paces = dict(rules.paces)
        self.draws = RecordedDraws(enumerate(step.choice for step in order))
        self._left: dict[str, deque[tuple[int, str]]] = {}
        for at, (choice, _) in enumerate(order):
            if choice.choosing:
                self._left.setdefault(choice.node, deque()).append((at, choice.choosing))

    def value_of(self, program: str, wanted: Draw, now: int) -> int | None:
        if wanted.site == PACE.site and program in self._paces:
            return int(self._paces[program])
        return self.draws.take(program, wanted, self.place)

    def picks(self, node: str, now: int) -> str:
        left = self._left.get(node)
        while left:
            at, choosing = left.popleft()
            if at >= self.place:
                return choosing
        return ""


class OrderedRun(GuidedSimulation):
    """A run of `world` that takes the steps of `order` within `rules`, and checks `properties`.

    `follow` makes the run. It raises `TooLong` after more than `steps_max` steps.
    """

    cluster: WindowCluster
    recorder: Recorder

    def __init__(
        self,
        world: World,
        order: Order,
        rules: Rules,
        properties: Sequence[Property],
        steps_max: float,
    ) -> None:
        self._order, self._rules, self._picks = order, rules, _Picks(order, rules)
        # The indexes of the steps that have happened.
        self._taken: set[int] = set()
        # The indexes of the steps that are still to come, and the event that is waited for.
        self._ahead: dict[_Key, deque[int]] = {}
        self._awaited: _Key | None = None
        for at, (choice, _) in enumerate(order):
            self._ahead.setdefault(_key(choice), deque()).append(at)
        self._backlogs = _backlogs(order)
        self._flights: list[Flight] = []
        self._last_route: Route | None = None  # that of the last message that has arrived
        self._losses = self._copies = 0
        # The time of each fault event that has happened, and the latest time of those that follow.
        self.injected: dict[FaultEvent, int] = {}
        self._due: dict[FaultEvent, int] = {}
        # For `keeps_ties`: the fault events whose turn is still to come, and those that are due.
        self._before_turn: set[FaultEvent | None] = set()
        self._held: list[FaultEvent] = []
        if rules.keeps_ties:
            self._before_turn = {rules.faults.event_of(step.choice) for step in order}
        self._degraded_by: dict[tuple[str, str], str] = {}
        clocks = clocks_of(world, rules.clock_starts, {}, {}) if rules.clock_starts else {}
        self._clocks = {(name, False): each for name, each in clocks.items()}
        super().__init__(world, self._picks, properties, steps_max=steps_max)

    def _new_cluster(
        self, world: World, event_queue: EventQueue, seed: int, link: Any, recorder: Recorder | None
    ) -> Cluster:
        cluster = WindowCluster(self._guide, world, event_queue, seed, recorder)
        cluster.driver = self
        return cluster

    def _prepare(self, disks: Any, faults: Any) -> None:
        self._mount_disks(choice for choice, _ in self._order if choice.kind in FAULT_KINDS)
        for choice, _ in self._order:
            event = self._rules.faults.event_of(choice)
            if event is not None and event.is_start and event.is_fixed:
                self._plan(event, event.at)
            if choice.crashing:
                self.watch(self.node(choice.node, "crash"), self._interrupt)

    # -- following the order ---------------------------------------------------------------------

    def follow(self) -> None:
        """Take the steps of the order, up to the first violation."""
        self._sandbox.run(self._follow)
        self._update_broken()

    def _follow(self) -> None:
        # The gaps of skipped steps, which the next step waits for as well.
        skipped = 0
        for at, step in enumerate(self._order):
            if self.event_queue.stopped:
                return
            gap, before = skipped + step.gap, self.now
            self._picks.place, self._awaited = at, _key(step.choice)
            if event := self._rules.faults.event_of(step.choice):
                self._take_fault(event, gap)
            elif at not in self._taken and step.choice.kind not in FAULT_KINDS:
                self._ahead[_key(step.choice)].popleft()
                self._take(at, step.choice, gap)
            skipped = gap if self.now == before and at not in self._taken else 0
        self._picks.place, self._awaited = len(self._order), None
        self._ahead.clear()

    def settle(self, until: int, wants_quiescence: bool) -> None:
        """Run until no fault has an event left, and to quiescence if wanted, or to `until`."""
        while self._due or (wants_quiescence and not self.is_quiescent):
            due = self.event_queue.next_at
            if due is None or due > until or not self.step():
                return

    def _take(self, at: int, wanted: Choice, gap: int) -> None:
        queue = self.event_queue
        target = queue.now + gap
        self._advance(queue.now, lambda: at in self._taken)
        if at in self._taken or queue.stopped:
            return
        if wanted.kind is Kind.WAIT:
            self._advance(target, lambda: False)
            queue.wait_until(target)
            return
        if wanted.kind is Kind.FIRE and (queued := self._queued(wanted.node)):
            self._await_event(at, wanted, queued)
            return
        if wanted.source:
            due = self._pull_message(wanted, target)
        else:
            due = self._pull_event(wanted, target)
        if due is not None:
            self._advance(due, lambda: at in self._taken)

    def _queued(self, name: str) -> list[str]:
        """Return the timer texts of the events that the process `name` has queued, if a program."""
        live = self.processes[name]
        if isinstance(live, LiveNode) and live.is_up and isinstance(live.node, ProgramNode):
            return [f"next {describe(text)}" for text in live.node.happysim_queued()]
        return []

    def _await_event(self, at: int, wanted: Choice, queued: Sequence[str]) -> None:
        """Run up to the event most like `wanted`, of those that a program has `queued`.

        Their times are fixed. If it has no such event, the step is skipped, because its next one
        may be far off.
        """
        like = [
            text
            for text in queued
            if shape_of(text) == shape_of(wanted.what)
            if text == wanted.what or not self._ahead.get((Kind.FIRE, wanted.node, "", text))
        ]
        if not like:
            return
        text = max(like, key=lambda text: common_length(text, wanted.what))
        self._awaited = Kind.FIRE, wanted.node, "", text
        live = self.processes[wanted.node]
        assert isinstance(live, WindowNode)
        while at not in self._taken and text in self._queued(wanted.node):
            before = self.steps
            due = min((window.last for window in live.windows(Kind.FIRE)), default=self.now)
            self._advance(max(due, self.now), lambda: at in self._taken)
            if self.steps == before:  # It is paused.
                return

    def _advance(self, limit: int, is_done: Callable[[], bool]) -> None:
        """Process the events up to the time `limit`, or until `is_done()`."""
        queue = self.event_queue
        while not (queue.stopped or is_done()):
            for name, backlog in self._backlogs.items():
                self._line_up(self.processes[name], backlog)
            due = queue.next_at
            if self._held and limit > queue.now and due != queue.now:
                self._release(self._held[0])
            elif due is None or due > limit:
                return
            else:
                queue.step()

    def _line_up(self, live: Any, backlog: deque[tuple[int, int]]) -> None:
        """Pull the next event of `backlog` to the node `live` if it is paused, so that it waits.

        The node handles its events in the order in which they came, not as they are pulled later.
        """
        while backlog and live.is_paused:
            resume, at = backlog[0]
            wanted = self._order[at].choice
            is_waiting = wanted.kind is Kind.FIRE and any(e[1] == wanted.what for e in live.waiting)
            if resume < self._picks.place or at in self._taken or is_waiting:
                backlog.popleft()
                continue
            if self._rules.faults.event_of(self._order[resume].choice) not in self._due:
                return
            if wanted.kind is Kind.FIRE:
                for each in live.windows(Kind.FIRE):
                    if each.text == wanted.what and max(each.first, self.now) < each.last:
                        each.pull(max(each.first, self.now))
                return
            route: Any = self.route(wanted.source, wanted.node)
            flight = next((each for each in route.flights if each.text == wanted.what), None)
            if flight is None and (copies := [e for e in route.copyable if e.text == wanted.what]):
                flight = route.copy(copies[-1]) if copies[-1].last >= self.now else None
            if flight is not None and not flight.is_pulled:
                route.pull(flight, max(flight.first, self.now))
            return

    def _pull_event(self, wanted: Choice, target: int) -> int | None:
        """Pull the timer, sleep or action most like `wanted` towards `target`. Return its time."""
        live, sort = self.processes[wanted.node], message_class(wanted.what)
        assert isinstance(live, WindowNode | WindowClient)
        like = [each for each in live.windows(wanted.kind) if message_class(each.text) == sort]
        if not like:
            return None
        window = min(like, key=lambda each: (each.text != wanted.what, each.last))
        self._awaited = wanted.kind, wanted.node, "", window.text
        due = min(max(target, window.first), window.last)
        if due < window.last:
            window.pull(due)
        return max(due, self.now)

    def _pull_message(self, wanted: Choice, target: int) -> int | None:
        """Lose the message most like `wanted`, or pull it towards `target` and return its time."""
        route, sort = self.route(wanted.source, wanted.node), message_class(wanted.what)
        assert isinstance(route, WindowRoute)
        same = [each for each in route.flights if each.text == wanted.what]
        copies = [e for e in route.copyable if e.text == wanted.what and e.last >= target]
        if not same and copies and wanted.kind is Kind.DELIVER:
            same = [route.copy(copies[-1])]
        like = same or [
            each
            for each in reversed(route.flights)
            if message_class(each.text) == sort and not self._ahead.get(_delivery(each))
        ]
        if not same and self.initial_world.tables.has_programs:
            like = _of_same_shape(like, wanted.what)
        if not like:
            return None
        if wanted.kind is Kind.DROP:
            flight = max(like, key=lambda each: each.sent)
            if self._spends_a_loss(flight):
                route.lose(flight)
            return None
        flight = min(like, key=lambda each: (each.missed_at is not None, each.last < target))
        self._awaited = _delivery(flight)
        if not (route.ordered and route is self._last_route):
            # A replay delivers the messages of one nanosecond in the order of their sending.
            target = max(target, self.now + 1)
        due = min(max(target, flight.first), flight.last)
        route.pull(flight, due)
        return due

    def _happened(self, key: _Key) -> None:
        """Mark the step of the order that the event `key` stands for, if any, as taken."""
        if key == self._awaited:
            self._awaited = None
            self._taken.add(self._picks.place)
        elif ahead := self._ahead.get(key):
            self._taken.add(ahead.popleft())

    def _after_step(self, kind: Any, process: Any, source: str, what: Any, operation: Any) -> None:
        if kind in (Kind.FIRE, Kind.ACT, Kind.START):
            self._happened((kind, process.name, "", what))
        super()._after_step(kind, process, source, what, operation)
        if self.steps > self._steps_max:
            raise TooLong(f"{self.steps:,} steps by {self.seconds} s")

    # -- called by routes ------------------------------------------------------------------------

    def limits(self, route: Route) -> LinkLimits:
        """Return the limits for a message that is sent on `route` now."""
        ends = route.source, route.target.name
        return self._rules.links.limits(*ends, self._degraded_by.get(ends, ""), self.now)

    def sent(self, flight: Flight) -> None:
        """Note a new message."""
        self._flights.append(flight)
        self._copies += flight.is_copy
        self._losses += flight.is_lost

    def loses(self, flight: Flight) -> bool:
        """Return whether to lose `flight`, whose window ends before the order asks for it."""
        if not (self._rules.loses_freely and flight.limits.loses):
            return False
        place, (*route, text) = self._picks.place, _delivery(flight)
        for choice, _ in self._order[place + 1 : place + 1 + _LOOKAHEAD]:
            if [*_key(choice)[:3]] == route and choice.what == text:
                return False
        return self._spends_a_loss(flight)

    def _spends_a_loss(self, flight: Flight) -> bool:
        may_lose = flight.limits.loses and self._losses < self._rules.losses_max
        self._losses += may_lose
        return may_lose

    def arrives(self, flight: Flight) -> None:
        """Note that `flight` is about to reach its receiver."""
        self._last_route = flight.route
        self._happened(_delivery(flight))

    # -- faults ----------------------------------------------------------------------------------

    def _take_fault(self, event: FaultEvent, gap: int) -> None:
        self._release(event)
        if event.is_start and not event.is_fixed and event not in self.injected:
            for end in [each for each in self._due if each.precedes(event)]:
                has_overlapped = end in self._before_turn and end.at == event.at
                if not has_overlapped:
                    self._take_fault(end, GAP_MIN)
            due = self.now + gap
            if peer := next((e for e in self._due if e.is_rigid and event.is_rigid), None):
                due = max(self.now, self._due[peer] - peer.at + event.at)
            if due < event.limit:
                self._plan(event, due)
        elif event in self._due and not (event.is_fixed or event.is_rigid):
            due = self.now + gap
            if due < self._due[event]:
                self._plan(event, due)
        if event in self._due:
            self._advance(self._due[event], lambda: event in self.injected)

    def _release(self, event: FaultEvent) -> None:
        """Stop holding `event` back, because its turn has come or its nanosecond is over."""
        self._before_turn.discard(event)
        if event in self._held:
            self._held.remove(event)
            self._plan(event, self.now)

    def _plan(self, event: FaultEvent, at: int) -> None:
        self._due[event] = at
        turns = event.steps_before if event.is_fixed else 0
        self.event_queue.at(at, optional, lambda: self._inject_event(event, turns))

    def _inject_event(self, event: FaultEvent, turns: int) -> None:
        """Inject `event`, after going to the back of this nanosecond's events `turns` times."""
        if event in self.injected:
            return
        if event in self._before_turn and not event.is_fixed:
            self._held.append(event)
            return
        if turns:
            self.event_queue.at(self.now, optional, lambda: self._inject_event(event, turns - 1))
            return
        choice = event.choice
        if event.clock is not None:
            choice = replace(choice, what=event.clock.apply(self._clocks, self.now))
        if isinstance(fault := choice.fault, Degrade):
            self._degraded_by[fault.nodes] = fault.name
        if choice.kind is Kind.RESTART:
            for flight in self.cluster.flights():
                is_due = flight.first < self.now and not flight.is_pulled
                if is_due and flight.route.target.name == choice.node:
                    flight.missed_at = self.now - 1
        self._note_injected(event)
        self._inject(choice, 0, None)

    def _note_injected(self, event: FaultEvent) -> None:
        self.injected[event] = self.now
        self._due.pop(event, None)
        if (later := event.next) is not None:
            due = later.at if later.is_fixed else min(self.now + later.at - event.at, later.limit)
            self._plan(later, max(int(due), self.now))

    def _interrupt(self, live: LiveNode, step: StepDetails) -> bool:
        """Crash the node `live` inside the handler of `step`, if the order has that crash next."""
        place = self._picks.place
        if place + 1 >= len(self._order):
            return False
        (wanted, _), (crash, _) = self._order[place : place + 2]
        event = self._rules.faults.event_of(crash)
        is_due = (wanted.kind, wanted.source, wanted.node) == (*step[:2], live.name)
        if not (is_due and event and crash.crashing and crash.node == live.name):
            return False
        is_allowed = self.now == event.at if event.is_fixed else self.now < event.limit
        if event in self.injected or not is_allowed or any(e.precedes(event) for e in self._due):
            return False
        if not self.crash_at(live, step, crash.crashing):
            return False
        self._note_injected(event)
        return True

    # -- the result ------------------------------------------------------------------------------

    @property
    def steps(self) -> int:
        """The length of `schedule`."""
        kind = self.cluster.delivery
        return len(self.recorder) + (self._losses + self._copies if kind == "unordered" else 0)

    @property
    def work(self) -> int:
        """The number of steps, and a part of the further events that programs handle in them."""
        nodes = [live.node for live in self.processes.values() if isinstance(live, LiveNode)]
        events = sum(node.happysim_events() for node in nodes if isinstance(node, ProgramNode))
        return self.steps + max(0, events - self.steps) // _EVENTS_PER_STEP

    @property
    def faults(self) -> int:
        """The number of faults, losses and duplicates."""
        return sum(each.is_start for each in self.injected) + self._losses + self._copies

    def order_of(self, schedule: Sequence[Choice]) -> list[Step]:
        """Return the order that repeats `schedule`, which is that of this run."""
        events: dict[tuple[Kind, str, int | None], deque[FaultEvent]] = {}
        for event, at in self.injected.items():
            events.setdefault((event.choice.kind, event.choice.node, at), deque()).append(event)
        order = order_of(crashes_apart(schedule), keeps_drops=self.cluster.delivery == "unordered")
        return [
            Step(like.popleft().choice if (like := events.get((e.kind, e.node, e.at))) else e, gap)
            for e, gap in order
        ]

    @property
    def schedule(self) -> tuple[Choice, ...]:
        """The steps, with each loss and duplicate after the step that sent its message."""
        added = [
            Choice(Kind.DUPLICATE if e.is_copy else Kind.DROP, *_delivery(e)[1:], at=e.step_at)
            for e in sorted(self._flights, key=lambda each: each.step_at)
            if (e.is_copy or e.is_lost) and self.cluster.delivery == "unordered"
        ]
        return tuple(merge(super().schedule, added, key=lambda each: each.at or 0))

    def trips(self) -> Iterator[Trip]:
        """Yield the times of each message. One in flight arrives soon after the end."""
        soon = self.now
        for each in self._flights:
            came = each.missed_at if each.came is None else each.came
            if came is None and not each.is_lost:
                soon += 1
                came = min(max(each.first, soon), each.last)
            ends = each.route.source, each.route.target.name
            yield Trip(*ends, each.text, each.sent, None if each.is_lost else came)

    def ends(self) -> tuple[Choice, ...]:
        """Return the next event of each fault that is in force, at its latest time."""
        clocks = {key: copy(clock) for key, clock in self._clocks.items()}
        return tuple(
            replace(e.choice, at=at, what=e.clock.apply(clocks, at) if e.clock else e.choice.what)
            for e, at in sorted(self._due.items(), key=lambda each: each[1])
            if not e.is_start
        )


def order_of(schedule: Sequence[Choice], keeps_drops: bool, now: int = 0) -> list[Step]:
    """Return the order that repeats the timed `schedule`, whose crashes are steps of their own.

    It starts at the time `now`. Requests and duplicates follow from the other steps, and so do
    losses unless `keeps_drops`. A request stays if it has a client's choices.
    """
    implied = {Kind.INVOKE, Kind.DUPLICATE, *([] if keeps_drops else [Kind.DROP])}
    order = []
    for choice in filterfalse(is_clock_start, schedule):
        if choice.kind in implied and not choice.choosing:
            continue
        order.append(Step(choice, (choice.at or 0) - now))
        now = choice.at or 0
    return order


def _backlogs(order: Order) -> dict[str, deque[tuple[int, int]]]:
    """Return the steps that have waited for each node: their indexes, after that of the resume."""
    found: dict[str, deque[tuple[int, int]]] = {}
    resume, node = 0, ""
    for at, (choice, gap) in enumerate(order):
        if choice.kind is Kind.RESUME:
            resume, node = at, choice.node
        elif gap:
            node = ""
        elif choice.node == node and choice.kind in (Kind.DELIVER, Kind.FIRE):
            found.setdefault(node, deque()).append((resume, at))
    return found


def _of_same_shape(flights: list[Flight], text: str) -> list[Flight]:
    """Return those of the `flights`, newest first, that differ from `text` only in their values.

    All packets of programs have one class. If none is so alike, return all. Those of a stream come
    oldest first, because the others would have to wait for it.
    """
    like = [flight for flight in flights if shape_of(flight.text) == shape_of(text)] or flights
    return like[::-1] if like and is_of_stream(like[0].message) else like


def _key(choice: Choice) -> _Key:
    return choice.kind, choice.node, choice.source, choice.what


def _delivery(flight: Flight) -> _Key:
    return Kind.DELIVER, flight.route.target.name, flight.route.source, flight.text
