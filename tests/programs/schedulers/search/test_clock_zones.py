"""Zones give the same orders as enumerating all integer delays."""

from __future__ import annotations

import random
from itertools import permutations, product

import pytest

from happysim.programs.schedulers.search import clock_zones as zone


def by_zones(events, now=zone.NOW, waiting=(), done=(-1,)):
    """Yield the orders of `events`. Each is its cause, and its minimum and maximum delay."""
    for number, (cause, least, most) in enumerate(events):
        if cause == done[-1]:
            now, waiting = zone.with_time(now, least, most), (*waiting, number)
    if not waiting:
        yield done[1:]
    places = range(1, len(now))
    for at in places:
        if zone.may_be_first(now, at, places):
            rest = [each for each in places if each != at]
            then = zone.only(zone.as_first(now, at, tuple(places)), (at, *rest))
            yield from by_zones(
                events, then, [waiting[n - 1] for n in rest], (*done, waiting[at - 1])
            )


def by_numbers(events):
    orders = [
        order
        for order in permutations(range(len(events)))
        if all(events[each][0] in (-1, *order[:at]) for at, each in enumerate(order))
    ]
    for delays in product(*(range(least, most + 1) for _, least, most in events)):
        times = {-1: 0}
        for number, delay in enumerate(delays):
            times[number] = times[events[number][0]] + delay
        yield from (each for each in orders if list(each) == sorted(each, key=times.get))


@pytest.mark.parametrize("seed", range(20))
def test_exactly_the_orders_that_delays_allow_are_visited(seed) -> None:
    draw = random.Random(seed).randrange
    events = [(draw(-1, n), least := draw(3), least + draw(3)) for n in range(5)]
    assert set(by_zones(events)) == set(by_numbers(events))


def test_a_clock_reading_constrains_later_events() -> None:
    both = zone.with_time(zone.with_time(zone.NOW, 0, 4), 10, 10)
    after_first = zone.only(zone.as_first(both, 1, (1, 2)), (1, 0, 2))
    read = zone.with_limit(zone.with_limit(after_first, 0, 1, 3), 1, 0, -3)
    assert (-read[0][2], read[2][0]) == (7, 7)
