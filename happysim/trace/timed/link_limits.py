"""Decides which delays, losses and duplicates a shrunk run may have on each link."""

from __future__ import annotations

from functools import cached_property

from happysim.model import fault_steps as steps
from happysim.model.choice import Kind
from happysim.model.latency import Latency
from happysim.model.link import Link
from happysim.search.schedule import follow_under
from happysim.sim.faults.network import Degrade
from happysim.sim.replay.guide import without_stalls
from happysim.sim.replay.windows import LinkLimits
from happysim.spec.run_rules import SIMULATED
from happysim.spec.verdict import Broken, Course
from happysim.trace.timed.guided import trips_of, with_arrivals
from happysim.worlds.world import World

# The longest delay of a distribution with a tail, as a quantile.
_USUAL = 0.999
# The declared link, the name of the link that degrades it or "", and whether faults have stopped.
_Class = tuple[int, str, bool]


class Links:
    """The limits of the links in the counterexample `broken`, which starts in `world`.

    They are those of the run's links. A saved trace does not name these, so its limits are what its
    messages went through. With `has_tails`, rare delays are allowed too.
    """

    def __init__(self, broken: Broken, world: World, course: Course, has_tails: bool) -> None:
        self._broken, self._world, self._course, self._has_tails = broken, world, course, has_tails
        self._known: dict[tuple[str, str, str, bool], LinkLimits] = {}
        drops = (e for e in broken.schedule if e.kind is Kind.DROP and self._is_calm(e.at or 0))
        self._stay_lossy = {(each.source, each.node) for each in drops}

    def limits(self, source: str, target: str, degraded: str, now: int) -> LinkLimits:
        """Return the limits for a message that is sent at `now`.

        `degraded` is the name of the link that a fault has put in place, or "".
        """
        key = source, target, degraded, self._is_calm(now)
        if key not in self._known:
            link = self._link(*key)
            seen = None if link else self._seen.get(self._class(source, target, degraded, now))
            link = link or self._world.tables.topology.link(source, target)
            assert link is not None
            declared = self._world.tables.declared
            link = declared.resending(link) if degraded else declared.bounded(link, source, target)
            found = seen or self._limits_of(link)
            if not degraded:
                low, high = declared.latency_ns(source, target)
                least, most = (int(min(max(each, low), high)) for each in found[:2])
                found = found._replace(low=least, high=most)
            if key[3] and (source, target) not in self._stay_lossy:
                found = found._replace(loses=False, duplicates=False)
            is_dead = 1 in (link.loss, link.corrupt) and (seen is None or seen.is_dead)
            self._known[key] = found._replace(is_dead=is_dead)
        return self._known[key]

    def _is_calm(self, now: int) -> bool:
        calm = self._course.healed_at if self._course.calm is None else self._course.calm
        return calm is not None and now >= calm

    def _link(self, source: str, target: str, degraded: str, is_calm: bool) -> Link | None:
        """Return the link that the run used, or None if it is not known."""
        declared = self._world.tables.topology.link(source, target)
        if degraded:
            faults = (plan.fault for plan in self._course.plans or ())
            named = {e.link for e in faults if isinstance(e, Degrade) and e.link.name == degraded}
            return named.pop() if len(named) == 1 else None
        if is_calm or source == target:
            return declared
        if self._course.links is None:
            return None
        return next((used for given, used in self._course.links if given == declared), declared)

    def _limits_of(self, link: Link) -> LinkLimits:
        parts = [each for each in (link.latency, link.jitter) if each is not None]
        held_back = [link.reorder_by or link.latency] if link.reorder else []
        low, high = sum(each.min_ns for each in parts), sum(map(self._most, parts + held_back))
        loses = bool(link.loss or link.corrupt)
        return LinkLimits(low, high, loses, bool(link.duplicate), bool(link.occupied_ns))

    def _most(self, latency: Latency) -> int:
        return latency.max_ns if self._has_tails or latency.line else latency.ns_at(_USUAL)

    def _class(self, source: str, target: str, degraded: str, now: int) -> _Class:
        return id(self._world.tables.topology.link(source, target)), degraded, self._is_calm(now)

    @cached_property
    def _seen(self) -> dict[_Class, LinkLimits]:
        """The range of the delays in the run, and whether it has losses and duplicates."""
        schedule = self._broken.schedule
        changes = [
            (choice.at or 0, fault.nodes, fault.name)
            for choice in schedule
            if isinstance(fault := choice.fault, steps.Degrade)
        ]

        def class_at(source: str, target: str, now: int) -> _Class:
            names = [e for at, ends, e in changes if at <= now and ends == (source, target)]
            name = names[-1] if names else ""
            return self._class(source, target, name, now)

        delays: dict[_Class, list[int | None]] = {}
        run = follow_under(SIMULATED, self._world, schedule, self._broken.of)
        trips = with_arrivals(trips_of(run, self._course.ends), self._course)
        if self._world.tables.network.has_connections:
            trips = list(without_stalls(trips, schedule))
        for trip in trips:
            delay = None if trip.came is None else trip.came - trip.sent
            delays.setdefault(class_at(trip.source, trip.target, trip.sent), []).append(delay)
        copies = (each for each in schedule if each.kind is Kind.DUPLICATE)
        copied = {class_at(each.source, each.node, each.at or 0) for each in copies}
        found = {}
        for key, seen in delays.items():
            taken = [each for each in seen if each is not None] or [1]
            limits = LinkLimits(min(taken), max(taken), None in seen, key in copied)
            found[key] = limits._replace(is_dead=set(seen) == {None})
        return found
