"""An invariant over programs is vacuous if its condition holds in neither of their searches."""

from __future__ import annotations

import asyncio
import threading

import pytest

from happysim import World, always, check, program, quiescent

pytestmark = pytest.mark.usefixtures("finer_steps")

ORDERS: list[int] = []
COUNT = [0]


async def sell(is_open):
    await asyncio.sleep(0.01)
    if is_open:
        ORDERS.append(3)


def shop(is_open=False):
    return World.of(program("shop", sell, is_open))


def count():
    seen = COUNT[0]
    COUNT[0] = seen + 1


def order_if_count_is(wanted):
    other = threading.Thread(target=count)
    other.start()
    count()
    other.join()
    if COUNT[0] == wanted:
        ORDERS.append(1)


def race(wanted):
    return World.of(program("shop", order_if_count_is, wanted))


def orders_of(world):
    return world["shop"].read(lambda: ORDERS)


def are_positive(world):
    for order in orders_of(world):
        assert order > 0


def at_most_one(world):
    return len(orders_of(world)) <= 1


@pytest.mark.parametrize("kind", [always, quiescent])
@pytest.mark.parametrize("function", [are_positive, at_most_one])
def test_a_list_that_is_always_empty_is_a_doubt(kind, function):
    prop = kind(shop)(function)
    (doubt,) = check(prop).doubts
    assert doubt.waiver == f"vacuous:{prop.name}"
    assert check(prop.over(shop, is_open=True)).holds


@pytest.mark.parametrize("wanted", [1, 2], ids=["needs a preemption", "needs none"])
def test_a_condition_may_hold_in_either_search(wanted):
    assert check(always(race, wanted=wanted)(are_positive)).holds


def test_the_doubt_stays_after_the_second_search():
    assert check(always(race, wanted=3)(are_positive)).doubts
