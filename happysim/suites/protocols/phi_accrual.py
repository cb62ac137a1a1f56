"""The suite of the phi accrual failure detector.

The detector reads no clock, so a scenario reports heartbeats to it, and an invariant asks it about
many later times.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping
from copy import deepcopy
from itertools import pairwise
from statistics import fmean
from typing import Any

from happysim.model.faults import Faults
from happysim.model.host import Host
from happysim.model.message import message
from happysim.model.node import Node, action, on
from happysim.protocols.phi_accrual import PhiAccrualDetector, Time
from happysim.search.strategies.bfs import bfs
from happysim.search.strategies.uniform import uniform
from happysim.spec.property_decorators import always, step_always
from happysim.suites.counters import faults_and_clocks
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.class_under_test import ClassUnderTest, check_options
from happysim.suites.protocols.environment import Environment
from happysim.suites.suite import Case, Effort, Suite
from happysim.worlds.world import World

# The time from the newest heartbeat to the next, as a multiple of `first_interval`: a reordered
# one, a duplicate, a burst, a punctual one, a late one, and the end of an outage.
_GAPS = (-1.5, 0, 0.1, 1, 1.6, 30)
# The times at which invariants query the detector, in standard deviations after the mean.
_LATENESS = (-3, -1, 0, 0.5, 1, 2, 4, 6, 9, 20, 27, 45, 1e3, 1e6)
# The options that the suite varies together. The first set is the class's own defaults.
_PROFILES: Mapping[str, Mapping[str, Time]] = {
    "defaults": {},
    "small_window": {"window": 3, "threshold": 3.0, "acceptable_pause": 0.5},
    "nanoseconds": {"window": 4, "first_interval": 10**9, "min_deviation": 10**7},
}
_DURATIONS = ("first_interval", "min_deviation", "acceptable_pause")
_BEAT_SECONDS = 0.2


class Observer(Node):
    """A node that feeds heartbeats to its `detector`, and records the `newest` timestamp."""

    detector: PhiAccrualDetector
    newest: Time | None = None
    reported: int = 0

    def report(self, timestamp: Time) -> None:
        """Report a heartbeat to the detector."""
        self.detector.heartbeat(timestamp)
        self.newest = timestamp if self.newest is None else max(self.newest, timestamp)
        self.reported += 1

    def scaled(self, intervals: float) -> Time:
        """Return `intervals` times the detector's `first_interval`, rounded if that is an int."""
        unit = self.detector.first_interval
        return round(intervals * unit) if isinstance(unit, int) else intervals * unit


class AnyArrivals(Observer):
    """Feeds its detector heartbeats with every sequence of the gaps in `_GAPS`.

    The first is at time 0, or at a time as large as a Unix timestamp.
    """

    @action
    def hear(self, host: Host) -> None:
        """Report the next heartbeat."""
        if self.newest is None:
            self.report(self.scaled(1) * host.choose((0, 1_700_000_000)))
        else:
            self.report(self.newest + self.scaled(host.choose(_GAPS)))


@message
class Heartbeat:
    """The sender is alive."""


class RingWatcher(Observer):
    """Sends heartbeats to the node `watcher`, and feeds those that it receives to its detector.

    It timestamps them on arrival, by its own clock.
    """

    watcher: str = ""

    def on_start(self, host: Host) -> None:
        host.set_timer("beat", (0.0, _BEAT_SECONDS))

    @on.timer("beat")
    def beat(self, host: Host) -> None:
        """Send a heartbeat."""
        host.send(self.watcher, Heartbeat())
        host.set_timer("beat", _BEAT_SECONDS)

    @on(Heartbeat)
    def hear(self, host: Host, sender: str, beat: Heartbeat) -> None:
        """Feed the heartbeat to the detector, with the local time of its arrival."""
        self.report(self.scaled(host.now_seconds / _BEAT_SECONDS))


# -- guarantees of one detector -------------------------------------------------------------------


def _distribution(detector: PhiAccrualDetector) -> tuple[float, float]:
    """Return the mean and standard deviation that `detector` should use, computed independently."""
    intervals = [float(each) for each in detector.intervals]
    mean = fmean(intervals)
    deviation = math.dist(intervals, [mean] * len(intervals)) / math.sqrt(len(intervals))
    return mean + detector.acceptable_pause, max(deviation, detector.min_deviation)


def _queries(detector: PhiAccrualDetector) -> list[tuple[Time, float]]:
    """Return the times at which to query `detector`, in increasing order.

    Each is paired with how overdue the next heartbeat is then, in standard deviations. The first
    time is before the last heartbeat, as if the clock had been set back.
    """
    if detector.last_heard is None or not detector.intervals:
        return []
    mean, deviation = _distribution(detector)
    heard = detector.last_heard
    later = [mean + each * deviation for each in _LATENESS]
    waits = [-30 * (mean + deviation), 0.0, *(each for each in later if each >= 0)]
    times = [heard + (round(each) if isinstance(heard, int) else each) for each in waits]
    return [(time, (max(time - heard, 0) - mean) / deviation) for time in times]


def finite(detector: PhiAccrualDetector) -> bool | str:
    """Phi is finite and non-negative, also before the newest heartbeat. It is 0 without one."""
    if detector.last_heard is None:
        return detector.phi(1000) == 0 or f"phi is {detector.phi(1000)} before any heartbeat"
    for time, _ in _queries(detector):
        if not 0 <= (phi := detector.phi(time)) < math.inf:
            return f"phi is {phi} at {time - detector.last_heard} after a heartbeat"
    return True


def accruement(detector: PhiAccrualDetector) -> bool | str:
    """While no heartbeat arrives, phi never decreases, and it grows without bound."""
    queries = _queries(detector)
    phis = [detector.phi(time) for time, _ in queries]
    for (time, _), (earlier, later) in zip(queries[1:], pairwise(phis), strict=True):
        if later < earlier:
            return f"phi falls from {earlier} to {later} at {time}, without a heartbeat"
    return not phis or phis[-1] > max(phis[-2], 1e3) or f"phi stops growing at {phis[-1]}"


def calibration(detector: PhiAccrualDetector) -> bool | str:
    """Phi is -log10 of the probability of a later heartbeat, within 1%, for normal intervals."""
    for time, lateness in _queries(detector):
        if lateness < 30:  # Further out, the probability is too small for a float.
            expected = -math.log10(math.erfc(lateness / math.sqrt(2)) / 2)
            if not math.isclose(phi := detector.phi(time), expected, rel_tol=0.01, abs_tol=1e-3):
                return f"phi is {phi:.4g}, not {expected:.4g}, at {lateness:.1f} deviations late"
    return True


def threshold(detector: PhiAccrualDetector) -> bool | str:
    """A process is available exactly while phi is below the threshold. Asking changes nothing."""
    asked = deepcopy(detector)
    for time, _ in _queries(detector):
        if asked.is_available(time) != ((phi := asked.phi(time)) < detector.threshold):
            return f"is_available is {asked.is_available(time)} at a phi of {phi:.4g}"
    is_same = (asked.last_heard, asked.intervals) == (detector.last_heard, detector.intervals)
    return is_same or f"queries change {detector} to {asked}"


def _of_each(guarantee: Callable[[PhiAccrualDetector], bool | str]) -> Callable[[World], Any]:
    """Return an invariant that the detector of every observer has `guarantee`."""

    def invariant(world: World) -> bool | str:
        results = (guarantee(each.detector) for each in world.nodes(Observer))
        return next((each for each in results if each is not True), True)

    invariant.__name__, invariant.__doc__ = guarantee.__name__, guarantee.__doc__
    return invariant


# -- guarantees of a heartbeat --------------------------------------------------------------------


def _heartbeats(before: World, after: World) -> Iterator[tuple[Any, Any]]:
    """Yield (old state, new state) of the node, if any, whose detector just got a heartbeat."""
    for old in before.nodes(Observer):
        if (new := after[old.name]).reported > old.reported:
            yield old, new


def stale_heartbeats_are_ignored(before: World, after: World) -> bool | str:
    """`last_heard` is the newest timestamp, and a duplicated or reordered one changes nothing."""
    for old, new in _heartbeats(before, after):
        if new.detector.last_heard != new.newest:
            return f"last_heard is {new.detector.last_heard} after a heartbeat at {new.newest}"
        if new.newest == old.newest and new.detector.intervals != old.detector.intervals:
            return f"a stale heartbeat changes the intervals to {new.detector.intervals[-5:]}"
    return True


def sliding_window(before: World, after: World) -> bool | str:
    """The window has the latest heartbeat intervals, with an outage capped at twice the mean."""
    for old, new in _heartbeats(before, after):
        detector, intervals = old.detector, list(new.detector.intervals)
        if old.newest is None:
            if not intervals or not math.isclose(fmean(intervals), detector.first_interval):
                return f"the first heartbeat gives the intervals {intervals}"
        elif new.newest > old.newest:
            low = high = new.newest - old.newest
            if not detector.is_available(new.newest):
                most = 2 * fmean(detector.intervals)
                low = min(low, most)
                high = min(high, math.ceil(most) if type(high) is int else most)
            kept = list(detector.intervals)[-(detector.window - 1) :]
            if intervals[:-1] != kept or not low * 0.999 <= intervals[-1] <= high * 1.001:
                return (
                    f"after a gap of {new.newest - old.newest}, the window of {len(intervals)} "
                    f"ends with {intervals[-3:]}; it should have {len(kept) + 1}, up to {high}"
                )
    return True


# -- the suite ------------------------------------------------------------------------------------


def phi_accrual(
    kind: type[PhiAccrualDetector] = PhiAccrualDetector,
    *,
    nodes: int | None = None,
    faults: Faults | None = None,
    effort: Effort = "quick",
    seed: int = 1,
    **options: Any,
) -> Suite:
    """Return the suite of the phi accrual failure detector.

    For a subclass that assumes another distribution of intervals, use `.without("calibration")`.

    Args:
        kind: `PhiAccrualDetector` or a subclass.
        nodes: The number of nodes that monitor each other in simulations, at least two.
        faults: The faults of those simulations. By default: crashes, partitions, pauses, clock
            faults, and lost, duplicated and reordered messages.
        effort: `"quick"` or `"thorough"`.
        seed: Another seed gives other random runs.
        options: Options of the class, such as `threshold=3.0`. The suite varies those that are not
            given, and derives its times from `first_interval`.

    Raises:
        ScenarioError: If the class, an option or another argument is not valid here.
    """
    environment = Environment("phi_accrual", nodes, faults, effort, seed, nodes_min=2)
    role = ClassUnderTest(environment, PhiAccrualDetector, kind, options)
    check_options(options, ("last_heard", "intervals"), role)
    # A duration that the caller has fixed also fixes the unit of the others.
    fixed = {*role.fixed, *(_DURATIONS if role.fixed.keys() & _DURATIONS else ())}

    def detector(profile: str) -> PhiAccrualDetector:
        return role.make(**{k: v for k, v in _PROFILES[profile].items() if k not in fixed})

    def any_arrivals(*profiles: str) -> dict[str, World]:
        return {each: World.of(AnyArrivals("observer", detector(each))) for each in profiles}

    size = environment.sizes(2)[0]

    def ring(profile: str = "defaults") -> World:
        watchers = [
            RingWatcher(f"n{at + 1}", detector(profile), watcher=f"n{(at + 1) % size + 1}")
            for at in range(size)
        ]
        return World.of(*watchers, faults=Faults(crashes=1))

    checks = checks_of(always, *map(_of_each, (finite, accruement, calibration, threshold)))
    checks |= checks_of(step_always, stale_heartbeats_are_ignored, sliding_window)
    long = uniform(1, environment.runs(1), steps=min(2 * detector("defaults").window, 1000) + 50)
    swarm = environment.swarm(6, 8.0, 1.0, faults_and_clocks(), {"profile": tuple(_PROFILES)})
    depth = environment.depth(5)
    return environment.suite_of(
        [
            Case("any_arrivals", lambda: any_arrivals(*_PROFILES), checks, bfs(), max_depth=depth),
            Case("full_window", lambda: any_arrivals("defaults"), checks, long),
            Case(f"{size}_nodes_random_faults", ring, checks, swarm),
        ],
    )
