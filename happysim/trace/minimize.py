"""Shortens a long simulated counterexample whose bug does not need that much time.

The untimed shrinker finds the few steps that matter. `happysim.smt.realise` gives them times within
the run's link delays, and they are then simulated with all other nodes running. The result replaces
the long run only if it violates the property too.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from fractions import Fraction

from happysim.model.choice import Choice
from happysim.search.schedule import first_world, follow
from happysim.search.shrinking.shrink import shrink
from happysim.sim.replay.guide import BEFALLS, Guide
from happysim.sim.runtime.event_queue import NS
from happysim.smt.realise import Realised, realise_schedule
from happysim.smt.timing import Timing
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken, Course
from happysim.trace.timed.guided import again_like, trips_of
from happysim.trace.timed.shrink import shrink_in_time
from happysim.worlds.world import World

# Shorter ones are read as they are.
_LONG = 60
# So many choices are replayed for it at the most.
_EFFORT_MAX = 100_000
# How much work the solver is given, by its own count: a few seconds.
_SOLVER_EFFORT = 20_000_000
# What is broken from one moment on, whatever comes later.
_AT_ONCE = frozenset({Sort.ALWAYS, Sort.STEP_ALWAYS, Sort.MONITOR, Sort.NO_RAISE})


def shortened(broken: Broken, seconds: float | None = None) -> Broken:
    """The verdict with a shorter run in time that breaks the property as well, if one is found."""
    schedule, prop = broken.schedule or (), broken.of
    reads_clocks = any(choice.reading for choice in schedule)
    if len(schedule) <= _LONG or reads_clocks or prop.sort not in _AT_ONCE:
        return broken
    small = shrink(broken, prove_worlds=0, effort_max=_EFFORT_MAX, seconds=seconds).schedule or ()
    has_faults = any(choice.kind in BEFALLS or choice.crashing for choice in small)
    if has_faults and not (broken.course and broken.course.is_free):
        # The scenario says when they come.
        return broken
    world = first_world(prop.scenario, broken.start)
    timing = _timing(world, schedule)
    found = realise_schedule(world, small, timing, reorder=True, effort=_SOLVER_EFFORT)
    if not isinstance(found, Realised):
        return broken
    run = follow(world, found.schedule, prop)
    end = Course(max(choice.at or 0 for choice in run.schedule))
    made = again_like(broken, world, Guide(run.schedule, trips_of(run)), end)
    if made.wrong is None or len(made.schedule) >= len(schedule):
        return broken
    course = Course(broken.course.until, plans=broken.course.plans) if broken.course else end
    return shrink_in_time(
        replace(broken, schedule=made.schedule, reason=made.wrong, course=course), seconds=seconds
    )


def _timing(world: World, schedule: Sequence[Choice]) -> Timing:
    """Messages travel as long as they did."""
    trips = trips_of(follow(world, schedule))
    taken = [trip.came - trip.sent for trip in trips if trip.came is not None] or [0]
    return Timing((Fraction(min(taken), NS), Fraction(max(taken), NS)))
