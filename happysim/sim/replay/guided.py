"""Guided replay: a simulation that stays as close to a recorded run as it can.

Only the random draws come from the schedule: a message takes as long as it took then, a timer fires
when it fired if that is allowed, and the same faults come at the same times. The result is always a
run that the simulation could make, and the same run if nothing has changed.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from math import inf
from typing import Any, TypeVar

from happysim.content.describe import describe
from happysim.content.freeze import freeze
from happysim.content.prng import Random
from happysim.errors import HappysimError
from happysim.model.choice import Choice, Kind
from happysim.model.link import Link
from happysim.model.script import Operation, Response, Sleep
from happysim.sim.faults.network import Partition
from happysim.sim.replay.guide import Guide
from happysim.sim.replay.scripted_node import Impossible, named_option
from happysim.sim.replay.scripted_steps import NODE_FAULTS
from happysim.sim.runtime.client import LiveClient
from happysim.sim.runtime.cluster import Cluster, Process
from happysim.sim.runtime.disk import Disk
from happysim.sim.runtime.event_queue import NS, Agenda
from happysim.sim.runtime.host import LiveHost
from happysim.sim.runtime.node import CutShort, LiveNode
from happysim.sim.runtime.recorder import Recorder
from happysim.sim.runtime.route import Route
from happysim.sim.runtime.timers import Timers
from happysim.sim.simulation import FullyRecorded
from happysim.sim.timed_text import pairs_of
from happysim.spec.property import Property
from happysim.step.process import NodeProcess
from happysim.step.script_process import ScriptProcess
from happysim.worlds.texts import message_text
from happysim.worlds.world import World

_T = TypeVar("_T")
# So many steps of one nanosecond are let past before a fault that came after them.
_BEHIND_MAX = 8


class GuidedTimers(Timers):
    """Timers that ring when they rang then, where their delay may be so."""

    __slots__ = ("_aims", "guide")

    guide: Guide

    def __init__(self, *surroundings: Any) -> None:
        super().__init__(*surroundings)
        # By name of a timer that may ring at several moments: when it did, and by its node's clock
        # the first and the last of these moments.
        self._aims: dict[str, tuple[int, int, int]] = {}

    def set(self, name: str, low: int, span: int, now: int) -> None:
        """Let a timer be due as then. One that did not ring was set anew before it could."""
        self._aims.pop(name, None)
        if span:
            # The one that rings now, where its own handler sets it, is over.
            rang = self.guide.next_ring(self.name, name, now + min(low, 1))
            first = self._shows(now) + low
            if rang is not None:
                self._aims[name] = rang, first, first + span - 1
            delay = span if rang is None else self._shows(rang) - first
            # An eighth of the range keeps those apart that nothing is known of.
            last = span - 1 - int(self.draw() * span / 8)
            low, span = low + (delay if 0 <= delay < span else last), 0
        super().set(name, low, span, now)

    def _shows(self, true: int) -> int:
        return true if self.clock is None else self.clock.read(true)

    def wind(self) -> None:
        """The clock has changed, as it had by the time when they rang."""
        for name, (rang, first, last) in self._aims.items():
            if name in self.deadlines and first <= self._shows(rang) <= last:
                self.deadlines[name] = self._shows(rang)
        super().wind()


class GuidedHost(LiveHost):
    """A host whose draws are those of then, where they are among the options."""

    timers: GuidedTimers

    __slots__ = ("_picks_left",)

    def choose(self, options: Iterable[_T]) -> _T:
        """The option that was drawn then; else one that is drawn now."""
        kept, frozen = self._distinct(options, self._use("choose"))
        if not self.picks:
            self._picks_left = self.timers.guide.picks(self._site.name, self._agenda.now)
        texts = [describe(each) for each in frozen]
        at, self._picks_left = named_option(self._picks_left, texts)
        if len(kept) == 1 or at is None:
            return super().choose(kept)
        self.picks.append(texts[at])
        self.was_used = True
        return kept[at]


class GuidedNode(LiveNode):
    """A node whose actions are taken when they were then."""

    __slots__ = ()

    def _time_of(self, step: str) -> int:
        now, timers = self.agenda.now, self.timers
        assert isinstance(timers, GuidedTimers)
        then = timers.guide.next_ring(self.name, step, now + 1)
        return super()._time_of(step) if then is None or then > now + NS else then


class GuidedClient(LiveClient):
    """A client script that sleeps as long as it did then."""

    guide: Guide

    def _follow(self) -> None:
        request, now = self.script.request, self.agenda.now
        if isinstance(request, Sleep):
            then = self.guide.next_ring(self.name, "sleep", now + min(request.low_ns, 1))
            if then is not None and request.low_ns <= then - now <= request.high_ns:
                self.agenda.at(then, self.wake)
                return
        super()._follow()


class GuidedRoute(Route):
    """A route on which a message takes as long as then, and is lost if it was."""

    __slots__ = ("guide",)

    guide: Guide

    def use(self, link: Link | None) -> None:
        """Behave as a link, but for its chances: what is lost or copied is known."""
        if link is not None:
            link = link.with_(loss=0.0, duplicate=0.0, corrupt=0.0, reorder=0.0)
        super().use(link)

    def _choose_path(self) -> None:
        super()._choose_path()
        self.fast_path = None

    def send(self, message: Any, operation: Operation | None, now: int) -> None:
        """Put a message on its way, as then."""
        self.sent += 1
        if self.link is None or self.cuts:
            self.traffic.severed += 1
            self._lose(message, operation)
            return
        if self.clogs:
            self._held.append((message, operation))
            return
        copies = self._travel(message, operation, now)
        if self.echoes:
            self._copied(message, operation)
            self._echoed.append((message, operation))
            return
        for _ in range(copies):
            self._copied(message, operation)
            self._travel(message, operation, now)

    def _travel(self, message: Any, operation: Operation | None, now: int) -> int:
        """A message leaves, to arrive or to be lost; returns how many copies were made of it."""
        text = message_text(freeze(message), None if isinstance(message, Response) else operation)
        about = self.source, self.target.name, text, now
        was_sent, delay = self.guide.trip(*about)
        if was_sent and delay is None:
            self.traffic.lost += 1
            self._lose_by_chance(message, operation)
        else:
            self._depart(message, operation, now + (self._delay() if delay is None else delay))
        return 0 if self.ordered else self.guide.copies(*about)

    def replay(self) -> None:
        """Copies that were kept take as long as then."""
        self.echoes -= not self.ordered
        self._choose_path()
        if not self.echoes:
            echoed, self._echoed = self._echoed, []
            for message, operation in echoed:
                self._travel(message, operation, self._agenda.now)


class GuidedCluster(Cluster):
    """A cluster whose draws a guide knows."""

    node_class = GuidedNode
    host_class = GuidedHost
    timers_class = GuidedTimers
    client_class = GuidedClient
    route_class = GuidedRoute

    def __init__(
        self, guide: Guide, world: World, agenda: Agenda, seed: int, log: Recorder | None
    ) -> None:
        self._guide = guide
        super().__init__(world, agenda, seed, None, log)

    def _live(self, process: NodeProcess | ScriptProcess, slot: int) -> Process:
        live = super()._live(process, slot)
        knows = live.timers if isinstance(live, LiveNode) else live
        assert isinstance(knows, GuidedTimers | GuidedClient)
        knows.guide = self._guide
        return live

    def _route(self, source: str, to: str) -> Route:
        route = super()._route(source, to)
        assert isinstance(route, GuidedRoute)
        route.guide = self._guide
        return route


class TooLong(HappysimError):
    """A guided run that has taken far more steps than the one that it follows."""


class GuidedSimulation(FullyRecorded):
    """A run that follows a guide. `seed` is for what that is silent on.

    Raises `TooLong` once it has taken more than `steps_max` steps: without a fault, or with other
    code, messages may breed messages.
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
        # The routes across a partition of the world.
        self._split: list[Route] = []
        # The `id` of each crash that has happened inside its handler.
        self._interrupted: set[int] = set()
        super().__init__(world, seed=seed, properties=properties, trace=True)

    def _new_cluster(
        self, world: World, agenda: Agenda, seed: int, link: Any, recorder: Recorder | None
    ) -> Cluster:
        return GuidedCluster(self._guide, world, agenda, seed, recorder)

    def _prepare(self, disks: Any, faults: Any) -> None:
        """Plan what befalls the run, and give each node a disk for it."""
        for live in self.nodes:
            live.fail = self.crash
            live.mount(Disk(), Random(self.seed, f"disk of {live.name}"))
        for choice, before in self._guide.faults:
            self.agenda.at(choice.at or 0, self._befall, choice, min(before, _BEHIND_MAX))
            if choice.crashing:
                self.watch(self.node(choice.node, "crash"), self._interrupt)
        if self._guide.floating is not None:
            self.watch(self.node(self._guide.floating.step.node, "crash"), self._interrupt)

    def _interrupt(self, live: LiveNode, step: CutShort) -> bool:
        """Crash a node inside the handler that it has just run, if it crashed there then."""
        kind, source, what, operation = step
        text = message_text(freeze(what), operation) if kind is Kind.DELIVER else what
        taken = Choice(kind, live.name, source, text)
        for then, crash in self._guide.crashes_inside(live.name, self.now):
            is_due = replace(then, choosing="", reading="") == taken
            is_due = is_due and id(crash) not in self._interrupted
            if is_due and self.crash_at(live, step, crash.crashing):
                self._interrupted.add(id(crash))
                return True
        floating = self._guide.floating
        if floating is None or not floating.is_due_in(taken):
            return False
        if floating.restart is not None:
            downtime = (floating.restart.at or 0) - (floating.crash.at or 0)
            self.agenda.at(self.now + downtime, self._befall, floating.restart, 0)
        return self.crash_at(live, step, floating.crash.crashing)

    def _step(self, kind: Any, process: Any, source: str, what: Any, operation: Any) -> None:
        super()._step(kind, process, source, what, operation)
        if self.recorder is not None and len(self.recorder) > self._steps_max:
            raise TooLong(f"{len(self.recorder):,} steps by {self.seconds} s")

    def _befall(self, choice: Choice, before: int, _: None) -> None:
        """Let a fault begin or end, unless it cannot any more."""
        if before:
            self.agenda.at(self.now, self._befall, choice, before - 1)
            return
        if id(choice) in self._interrupted:
            return
        # If its handler has no such crash point any more, the node crashes after it.
        if choice.node:
            self._befall_node(choice)
        else:
            self._befall_links(choice)
        self._note_end()

    def _befall_node(self, choice: Choice) -> None:
        live = self.processes[choice.node]
        assert isinstance(live, LiveNode)
        if choice.kind is Kind.DISK and choice.node in self._guide.slow_syncs:
            disk = self.disk(choice.node)
            if choice.what == "is quick":
                disk.delays.clear()
            elif choice.what == "is slow" and not disk.delays:
                disk.slow(self._guide.slow_syncs[choice.node])
        # Where its disk cannot be so any more, it crashes or restarts all the same.
        for what in dict.fromkeys([choice.what, ""]):
            with suppress(Impossible):
                NODE_FAULTS[choice.kind](self, live, what)
                return

    def _befall_links(self, choice: Choice) -> None:
        kind, what = choice.kind, choice.what
        if kind in (Kind.PARTITION, Kind.HEAL):
            self._split_by(what)
            self.note(kind, what)
        elif kind in (Kind.CUT, Kind.MEND):
            nodes = [live.name for live in self.nodes]
            pairs = pairs_of(what, nodes, [name for name in self.processes if name not in nodes])
            if kind is Kind.CUT:
                self.cut(pairs, what)
            elif what in self.cluster.cuts:
                self.mend(pairs, what)
        else:
            source, _, rest = what.partition(" -> ")
            target, _, how = rest.partition(" ")
            self._befall_link(choice, source, target, how)

    def _split_by(self, sides: str) -> None:
        """Split the cluster as a search does, where that holds back what it lies across."""
        for route in self._split:
            route.release()
        named = [side.split(" ") for side in sides.split(" | ")] if sides else []
        self._split = [self.route(*pair) for pair in Partition(*named).pairs()]
        for route in self._split:
            route.clog()

    def _befall_link(self, choice: Choice, source: str, target: str, how: str) -> None:
        if choice.kind is Kind.CLOG:
            self.clog(source, target)
        elif choice.kind is Kind.RELEASE:
            if self.route(source, target).clogs:
                self.release(source, target)
        elif how == "is recorded":
            self.echo(source, target)
        elif how == "comes again":
            self.replay(source, target)
        else:
            # How a link behaves shows in how long messages take, and the guide says that.
            self.note(choice.kind, choice.what)
