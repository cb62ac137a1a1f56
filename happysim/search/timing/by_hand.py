"""Runs under a `Timing` whose steps someone picks one by one: a user, or Hypothesis.

A step is offered at the first and at the last time at which it is possible, and a fault at once.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from fractions import Fraction
from itertools import islice, product
from math import inf

from happysim.content.random_streams import floats
from happysim.model.choice import Choice
from happysim.model.clock import clock_start
from happysim.model.latency import NS_PER_S
from happysim.search.shrinking.deadline import Deadline
from happysim.search.timing.adversary import Adversary
from happysim.search.timing.plans import Follower, Manner, Point
from happysim.search.timing.steps import RESUME, Cause, Moment
from happysim.worlds.tables.rows import DROP, DUPLICATE

# The most random runs from a state. They get longer, so that a short violation is found first.
_RUNS_MAX = 2000


def point_after(follower: Follower, schedule: Sequence[Choice]) -> Point:
    """Return the state after `schedule`, or after the closest run that the timing allows."""
    return follower.run(*follower.plan_for(schedule), Manner(is_patient=True))[-1]


def next_steps(follower: Follower, moment: Moment) -> dict[tuple[Choice, int], Moment]:
    """Return the state after each step that is possible in `moment`, by its choice and its time.

    Before the first step, one may also set a clock to an end of its ranges.
    """
    found = {(e.path.choice, e.now): e for e in _after(follower, moment) if e and e.path}
    steps = follower.steps
    least, most = steps.timing.offsets
    for slot, ahead, drift in product(steps.nodes, (least, most or least), (-1, 0, 1)):
        clock = follower.nearest_clock(slot, ahead, Fraction(drift))
        if moment.path is None and clock != moment.clocks[slot]:
            choice = clock_start(steps.tables.names[slot], Fraction(clock[0], NS_PER_S), clock[1])
            found[choice, 0] = steps.first(
                (*moment.clocks[:slot], clock, *moment.clocks[slot + 1 :])
            )
    return dict(sorted(found.items(), key=lambda each: each[0][1]))


def _after(follower: Follower, moment: Moment) -> Iterator[Moment | None]:
    steps, now = follower.steps, moment.now
    causes: list[tuple[int, Cause, int, float]] = [*steps.timers(moment)]
    causes += [(each.target, each, each.first, each.last) for each in steps.coming(moment)]
    causes += [
        (n, e, now, inf) for n in range(len(moment.states)) for e in steps.actions(moment, n)
    ]
    causes += [(slot, e, now, now) for slot in steps.nodes for e in steps.faults(moment, slot)]
    limit = steps.deadline(moment)[0]
    for slot, cause, first, last in causes:
        begin, end = max(first, now), min(last, limit)
        for at in dict.fromkeys(int(each) for each in (begin, end) if begin <= end and each < inf):
            if cause == RESUME:
                yield steps.resume(moment, slot, at)
                continue
            effects, reading = steps.outcomes(moment, slot, cause, at)
            yield from (steps.take(moment, slot, cause, each, at, reading) for each in effects)
    yield from (steps.pause(moment, n, now) for n in steps.nodes if steps.may_pause(moment, n))
    for state, choice in steps.tables.fault_budgets.network_faults(moment.fault_state):
        yield steps.change_network(moment, (state, choice), now)
    for flight, cost in product(moment.flights, (DROP, DUPLICATE)):
        yield steps.drop_or_duplicate(moment, flight.number, cost, now)


def violation_from(follower: Follower, start: Point, seconds: float) -> tuple[Point | None, int]:
    """Make random runs from `start`. Return the first violation or None, and the number of runs."""
    adversary, deadline = Adversary(follower.steps, floats(1, "by hand")), Deadline(seconds)
    for runs in range(1, _RUNS_MAX + 1):
        point: Point | None = start
        for moment in islice(adversary.run(start.moment, None), 5 + runs // 4):
            if point is None or point.wrong is not None or point.moment.raised is not None:
                break
            point = follower.checked(point, moment)
        if point is not None and (point.wrong is not None or point.moment.raised is not None):
            return point, runs
        if deadline.has_passed():
            break
    return None, runs
