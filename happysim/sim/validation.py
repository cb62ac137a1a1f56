"""Checks a simulated counterexample against its links, fault plans, client scripts and property.

It extends the strict replay, which checks handlers, timers and the order of links, and which
neither a strategy nor a shrinker uses. A user-defined fault may do anything, so a run with one is
accepted. So are the links and the faults of a saved trace, which does not record their limits.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from heapq import heappop, heappush
from math import inf
from typing import Any

from happysim.errors import HappysimError, ScheduleError
from happysim.model import fault_steps as steps
from happysim.model.choice import Choice, Kind
from happysim.model.clock import is_clock_start
from happysim.model.declared import is_of_stream
from happysim.model.link import Link
from happysim.model.raised import is_deadlock
from happysim.model.reread import Reread
from happysim.sim.faults import Fault, network
from happysim.sim.faults.beginnings import BEGINS
from happysim.sim.first_clocks import clocks_within
from happysim.sim.given_times import clocks_of
from happysim.sim.nemesis import At, is_built_in
from happysim.sim.replay.scripted_client import ScriptedClient
from happysim.sim.replay.scripted_cluster import ScriptedCluster
from happysim.sim.replay.scripted_node import Impossible, ScriptedNode
from happysim.sim.replay.scripted_route import PendingMessage, ScriptedRoute
from happysim.sim.runtime.event_queue import ns_of, seconds_text
from happysim.sim.runtime.segment import (
    Stream,
    stall_max_ns,
)
from happysim.sim.scripted import ScriptedSimulation
from happysim.spec.property import Property, Sort
from happysim.spec.verdict import Broken, Course, ForbiddenStep
from happysim.step.local_step import FAILING, NEW
from happysim.worlds.program_forms import in_form
from happysim.worlds.world import World

_BEGINNINGS = frozenset(BEGINS.values())


def flaw_in_time(
    world: World, verdict: Broken, course: Course, must_violate: bool
) -> ForbiddenStep | str | None:
    """Return the first step of the timed `verdict` that `world` or `course` forbids.

    Otherwise, if it `must_violate` its property and does not, return a text that says so.
    """
    if not all(is_built_in(fault) for fault, _ in _faults_of(course)):
        return None
    programs = in_form(world).tables.programs
    with programs.caching_steps() if programs else nullcontext():
        return _flaw_in_replay(in_form(world), verdict, course, must_violate)


def _flaw_in_replay(
    world: World, verdict: Broken, course: Course, must_violate: bool
) -> ForbiddenStep | str | None:
    schedule = verdict.schedule
    run = _CheckedRun(world, schedule, course, [verdict.of] if must_violate else [])
    for number, choice in enumerate(schedule, 1):
        try:
            run.take(choice)
        except (Impossible, ScheduleError) as error:
            return ForbiddenStep(number, choice, str(error))
        except HappysimError:
            if number < len(schedule) and schedule[number].at != choice.at:
                raise
            return None  # The user's code fails in the last step, which is the violation.
    if must_violate and not run.ends_in_violation(verdict):
        return "it does not violate the property"
    return None


def undeclared_fault(
    world: World, schedule: Sequence[Choice], course: Course
) -> ForbiddenStep | None:
    """Return the first crash or reset of the untimed `schedule` that `course` has no plan for."""
    can_fail = world.tables.declared.faults.fills
    for number, choice in enumerate(schedule, 1):
        needs_plan = (choice.is_crash and not can_fail) or choice.kind is Kind.RESET
        if needs_plan and not _is_planned(choice, course, 0):
            return ForbiddenStep(number, choice, "no declared fault does that")
    return None


# -- faults ----------------------------------------------------------------------------------------


def _is_planned(choice: Choice, course: Course, down: int) -> bool:
    """Return whether a plan of `course` can begin the fault `choice` while `down` nodes are."""
    kind = Kind.CRASH if choice.is_crash else choice.kind
    if kind not in _BEGINNINGS or course.plans is None:
        return True
    for fault, plan in _faults_of(course):
        if type(fault) not in BEGINS:
            return True  # It draws or injects other faults.
        is_alike = BEGINS[type(fault)] is kind and _has_its_names(fault, choice)
        if is_alike and down < getattr(fault, "down_max", inf) and _is_due(plan, choice, course):
            return True
    return False


def _faults_of(course: Course) -> list[tuple[Fault, Any]]:
    """Return each fault that the run may have, with its plan or else None."""
    drawn = ((fault, None) for fault in course.drawn_faults)
    return [*((plan.fault, plan) for plan in course.plans or ()), *drawn]


def _longest_pause(course: Course) -> float:
    """Return the most nanoseconds that a pause can last."""
    plans = [plan for fault, plan in _faults_of(course) if BEGINS.get(type(fault)) is Kind.PAUSE]
    return max((getattr(each, "lasting_max_ns", inf) for each in plans), default=inf)


def _has_its_names(fault: Fault, choice: Choice) -> bool:
    step = choice.fault
    if isinstance(fault, network.Partition):
        if not isinstance(step, steps.Cut):
            return False
        if step.name == str(fault):
            return True
        return step.shape.is_one_way == fault.one_way and fault.sides in ((), step.shape.sides)
    if isinstance(fault, network.Reset):
        return step is not None and fault.covers(step.nodes)
    if isinstance(fault, network.OfRoute | network.Degrade) and fault.source:
        return step is not None and step.nodes == (fault.source, fault.target)
    # In a simulation each program is a node of its own.
    return getattr(fault, "node", "") in ("", "programs", choice.node)


def _is_due(plan: Any, choice: Choice, course: Course) -> bool:
    if not isinstance(plan, At) or isinstance(plan.fault, network.Swizzle) or choice.at is None:
        return True
    start = ns_of(plan.seconds)
    if choice.is_crash or choice.kind in (Kind.PAUSE, Kind.CLOG, Kind.RESET):
        return choice.at == start
    # A step of the same kind ends the fault, or continues it in the fault-free period.
    end = None if plan.lasting is None else start + ns_of(plan.lasting)
    return choice.at in (start, end, course.calm, course.healed_at)


# -- links -----------------------------------------------------------------------------------------


@dataclass(slots=True)
class _Message(PendingMessage):
    """A message that arrives from `first` to `last`, unless it `may_wait` or `may_vanish`."""

    first: float = 0
    last: float = inf
    # What `last` becomes if its `tcp()` connection breaks.
    last_if_stalled: float = inf
    may_wait: bool = False
    may_vanish: bool = False
    # Whether its link loses everything.
    is_doomed: bool = False

    def can_arrive(self, now: int) -> bool:
        """Return whether it can be delivered at the time `now`."""
        is_in_time = self.first <= now and (self.may_wait or now <= self.last)
        return is_in_time and not (self.lost or self.held or self.is_doomed)


class _Route(ScriptedRoute):
    """A route that tells `run` of each new message. `links` are those that it may have had."""

    __slots__ = ("is_degraded", "is_echoed", "links", "run")

    pending_class = _Message
    in_flight: list[Any]
    is_degraded: bool
    is_echoed: bool
    links: list[Link] | None
    run: _CheckedRun

    def send(self, message: Any, operation: Any, now: int) -> None:
        super().send(message, operation, now)
        if not self.copies:
            self.run.note_sent(self, self.in_flight[-1], now)

    def stall(self, stream: Stream) -> None:
        for pending in self.in_flight:
            if pending.message.stream is stream:
                pending.last = pending.last_if_stalled


class _Cluster(ScriptedCluster):
    route_class = _Route
    run: _CheckedRun

    def _route(self, source: str, to: str) -> _Route:
        route = super()._route(source, to)
        assert isinstance(route, _Route)
        route.run, route.is_echoed, route.is_degraded = self.run, False, False
        route.links = self.run.links_like(source, to)
        return route


def _longest(link: Link) -> int:
    """Return the most nanoseconds that a message can take on `link`, once it has left."""
    parts = link.latency, link.jitter, link.held_back if link.reorder else None
    return sum(each.max_ns for each in parts if each is not None)


class _CheckedRun(ScriptedSimulation):
    """A strict replay whose `take` also checks a step against the links and plans of `course`."""

    def __init__(
        self, world: World, schedule: Sequence[Choice], course: Course, props: list[Property]
    ) -> None:
        self._course, self._is_violated = course, False
        # The latest arrival of each message, with its ticket and its route.
        self._deadlines: list[tuple[float, int, _Route, _Message]] = []
        # By node: when its last pause must end.
        self._resumes: dict[str, float] = {}
        clocks = clocks_of(world, schedule, {}, {})
        super().__init__(world, schedule, props, clocks, {}, complete=True)

    def _new_cluster(self, *arguments: Any) -> _Cluster:
        cluster = _Cluster(*arguments)
        cluster.run, cluster.declared = self, Reread.of(cluster.declared)
        return cluster

    def _after_wait(self) -> None:
        """Do nothing: if time alone violates the property, the schedule must have a `wait`."""

    def _update_broken(self) -> None:
        """Note a violation and go on, because the steps after it must be possible too."""
        super()._update_broken()
        if self.broken is not None:
            self._is_violated, self.broken, self._checker = True, None, None
            self.event_queue.stopped = False

    def ends_in_violation(self, verdict: Broken) -> bool:
        """Return whether the steps so far violate the property of `verdict`, or may do so."""
        prop, until = verdict.of, max(self.now, self._course.until)
        if self._is_violated:
            return True
        if prop.sort is Sort.QUIESCENT or is_deadlock(verdict.reason):
            if not (prop.divergence or self._can_rest(until)):
                return False
            if is_deadlock(verdict.reason):
                return True
        elif prop.sort is not Sort.EVENTUALLY:
            # A schedule does not show when each lost message ceased to be in flight.
            is_unclear = self.world.are_messages_read
            self.finish()
            return self._is_violated or is_unclear
        for time in self.now, until:
            self.event_queue.now = time
            if prop.judge(self.world) is not None:  # type: ignore[arg-type]
                return True
        return self.world.are_messages_read

    def _can_rest(self, until: int) -> bool:
        """Return whether no message, timer or client is due by the time `until`."""
        try:
            self._check_deadlines(until)
            self._check_due(until)
        except Impossible:
            return False
        return True

    def links_like(self, source: str, to: str) -> list[Link] | None:
        """Return what the run may make of the link to `to`, or None if that is not known."""
        declared = self.cluster.network.link(source, to)
        if declared is None or self._course.links is None:
            return None
        links = declared, *(used for given, used in self._course.links if given == declared)
        return [self.cluster.declared.bounded(each, source, to) for each in links]

    def take(self, choice: Choice) -> None:
        """Take the step `choice`. Raises `Impossible` or `ScheduleError` if it is forbidden."""
        self._check_deadlines(choice.at or 0)
        has_failed = getattr(self.processes.get(choice.node), "status", "") == FAILING
        down = self._down_beside(choice.node) if choice.is_crash else 0
        if is_clock_start(choice) and (timing := self.cluster.declared.timing):
            if choice not in clocks_within(timing, [choice]):
                raise Impossible(f"this clock is outside {timing}")
        elif not (has_failed or _is_planned(choice, self._course, down)):
            raise Impossible("no declared fault does that at this time")
        if choice.source and not self._pick_message(choice):
            return
        self.execute(choice)
        if choice.kind is Kind.PAUSE:
            self._resumes[choice.node] = self.now + _longest_pause(self._course)
        if isinstance(step := choice.fault, steps.SetLink):
            self._note_link_fault(step)
        if choice.is_crash or choice.kind in _BEGINNINGS:
            for route in self._routes():
                for message in route.in_flight:
                    self._excuse(route, message)

    def _down_beside(self, name: str) -> int:
        """Return how many nodes other than `name` have crashed. A `NEW` one has not."""
        others = (live for live in self.nodes if live.name != name)
        return sum(not live.is_up and live.status != NEW for live in others)

    def _routes(self) -> Iterator[_Route]:
        return (each for each in self.routes() if isinstance(each, _Route))

    def _check_deadlines(self, now: int) -> None:
        """Raise `Impossible` if a client's call or a message is overdue at the time `now`."""
        for client in self.processes.values():
            is_due = isinstance(client, ScriptedClient) and (client.asks or client.is_choosing)
            if is_due and (since := getattr(client, "since", 0) or 0) < now:
                when = seconds_text(since)
                raise Impossible(f"the script {client.name} takes its next step at {when} s")
        for name, end in self._resumes.items():
            if end < now and self.node(name, "pause").is_paused:
                raise Impossible(f"the pause of {name} must end by {seconds_text(int(end))} s")
        while self._deadlines and self._deadlines[0][0] < now:
            last, _, route, message = heappop(self._deadlines)
            if message.may_wait or not any(each is message for each in route.in_flight):
                continue
            if last < message.last:  # It has stalled since.
                heappush(self._deadlines, (message.last, message.ticket, route, message))
                continue
            if not message.may_vanish:
                ends, when = f"{route.source} -> {route.target.name}", seconds_text(int(last))
                raise Impossible(f"{message.text} must arrive by {when} s on the link {ends}")
            if not route.ordered:
                route.drop(message)

    def note_sent(self, route: _Route, message: _Message, now: int) -> None:
        """Give `message`, which leaves at the time `now`, the limits of its `route`."""
        if route.links is None:
            message.may_vanish = True
            return
        message.first = now + min(link.latency.min_ns for link in route.links)
        queued = route.sent * max(link.occupied_ns for link in route.links)
        longest = max(map(_longest, route.links))
        message.last = now + queued + longest
        message.last_if_stalled = message.last + stall_max_ns(longest)
        if not route.is_degraded:
            low, high = self.cluster.declared.latency_ns(route.source, route.target.name)
            message.first = max(message.first, now + low)
            message.last = min(message.last, now + high)
            message.last_if_stalled = min(message.last_if_stalled, now + high)
        if not is_of_stream(message.message):
            message.is_doomed = all(1 in (link.loss, link.corrupt) for link in route.links)
        has_drops = route.ordered and not route.is_reliable
        message.may_vanish = has_drops or any(link.loss or link.corrupt for link in route.links)
        message.may_vanish &= not is_of_stream(message.message)
        message.may_vanish |= route.loses_datagram(message.message)
        self._excuse(route, message)
        heappush(self._deadlines, (message.last, message.ticket, route, message))

    def _excuse(self, route: _Route, message: _Message) -> None:
        """Note whether a fault that is in force may delay or lose `message`."""
        # A node that has yet to start does so at the time 0, before a message with a latency comes.
        is_starting = getattr(route.target, "status", "") == NEW and message.first > self.now
        message.may_vanish |= message.lost or not (route.target.is_up or is_starting)
        message.may_wait |= message.held
        for live in self.processes[route.source], route.target:
            if isinstance(live, ScriptedNode):
                is_busy = live.is_up and live.gate is not None
                message.may_wait |= is_busy or live.host.lag > 0 or live.timers.may_be_late

    def _note_link_fault(self, step: steps.SetLink) -> None:
        """Widen the limits of a link for the rest of the run, because it is echoed or degraded."""
        route = self.route(step.source, step.target)
        assert isinstance(route, _Route)
        if isinstance(step, steps.Echo) and step.is_on:
            route.is_echoed = True
        elif isinstance(step, steps.Degrade) and step.name and route.links is not None:
            route.is_degraded = True
            faults = (fault for fault, _ in _faults_of(self._course))
            links = [
                self.cluster.declared.resending(e.link)
                for e in faults
                if isinstance(e, network.Degrade) and e.link.name == step.name
            ]
            route.links = [*dict.fromkeys((*route.links, *links))] if links else None

    def _pick_message(self, choice: Choice) -> bool:
        """Check what `choice` does to its message, and move that ahead of equal ones.

        Return False if the step only names a message that has long been lost.
        """
        route = self.route(choice.source, choice.node)
        assert isinstance(route, _Route)
        like = [each for each in route.in_flight if each.text == choice.what]
        if route.copies or route.links is None:
            return True
        if route.ordered and route.in_flight and not (like and like[0] is route.head_for(like[0])):
            return True
        like = like[:1] if route.ordered else like
        picked: _Message | None
        if choice.kind is Kind.DELIVER:
            picked = _arriving(like, choice.at or 0)
        elif choice.kind is Kind.DUPLICATE:
            picked = _duplicated(like, route)
        else:
            picked = next((each for each in reversed(like) if each.may_vanish or each.lost), None)
            if picked is None and not route.ordered and (not like or choice.what in route.arrived):
                return False
            if picked is None:
                raise Impossible("its link loses no messages")
        route.in_flight.sort(key=lambda each: each is not picked)
        return True


def _arriving(like: list[_Message], now: int) -> _Message:
    """Return which of the equal messages `like` arrives `now`: that with the earliest deadline."""
    if like and all(each.is_doomed for each in like):
        raise Impossible("its link loses every message")
    possible = [each for each in like if each.can_arrive(now)]
    if not possible:
        raise Impossible("no such message can arrive now, given the latency of its link")
    picked = min(possible, key=lambda each: inf if each.may_wait else each.last)
    # It may have been another of them, and this one was lost.
    for each in possible:
        each.may_vanish |= picked.may_vanish
    return picked


def _duplicated(like: list[_Message], route: _Route) -> _Message | None:
    """Return which of the equal messages `like` is duplicated on `route`: the newest."""
    duplicates = route.is_echoed or any(link.duplicate for link in route.links or ())
    if route.ordered or not duplicates:
        raise Impossible("its link duplicates no messages")
    for each in like[-1:]:
        each.may_wait |= route.is_echoed
    return like[-1] if like else None
