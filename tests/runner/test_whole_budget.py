"""The work that follows a sample's search is taken from the same budget."""

import asyncio

import pytest

from happysim import Node, World, action, always, explore, portfolio, program, quiescent
from happysim.runner.bound_trial import reserve_for_trial
from happysim.runner.worker_searches import Search
from happysim.spec.budget import SECOND, Budget


class Counter(Node):
    count: int = 0

    @action
    def add(self, host):
        self.count += 1


def counters():
    return World.of(Counter("a"), Counter("b"), Counter("c"))


@always(counters)
def is_ordered(world):
    return world["a"].count + world["b"].count != world["c"].count + 0.5


def part_for_search(prop, budget):
    explore(prop.scenario, prop, by=portfolio(workers=1), budget=budget)
    return budget.limit / (budget.seconds * SECOND)


def test_the_runs_that_name_a_growing_field_are_paid_by_the_search():
    budget = Budget(0.2)
    assert part_for_search(is_ordered, budget) <= 15 / 16
    assert "count" in budget.growing.text


async def add_in_threads():
    done = []

    def add(number):
        done.append(number)

    await asyncio.gather(*(asyncio.to_thread(add, number) for number in range(9)))


async def sleep_in_tasks():
    done = []

    async def sleep(number):
        await asyncio.sleep(1)
        done.append(number)

    await asyncio.gather(*map(sleep, range(9)))


@pytest.mark.usefixtures("finer_steps")
@pytest.mark.parametrize(("main", "part"), [(add_in_threads, 0.8), (sleep_in_tasks, 1)])
def test_the_first_search_of_programs_pays_for_the_second_if_there_is_one(main, part):
    prop = always(lambda: World.of(program("app", main)))(lambda world: True)
    assert part_for_search(prop, Budget(0.2)) == pytest.approx(part)


def test_a_search_for_a_quiescent_property_pays_for_the_trial_of_a_bound():
    def reserves_for(prop):
        budget = Budget()
        reserve_for_trial(Search(prop.scenario, [prop], None, {}), budget)
        return [reserve.part for reserve in budget.reserves.values() if reserve.is_needed([prop])]

    assert reserves_for(quiescent(counters)(lambda world: True)) == [1 / 8]
    assert reserves_for(is_ordered) == []
