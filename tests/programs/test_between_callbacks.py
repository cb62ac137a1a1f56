"""A property sees the state at each `await`, also if no time passes there."""

import asyncio
import contextlib

import pytest

from happysim import (
    Node,
    World,
    always,
    bfs,
    check,
    eventually,
    explore,
    no_deadlock,
    program,
    quiescent,
    reachable,
    replay,
    step_always,
    uniform,
)
from happysim.programs.between_callbacks import STOPS_MAX
from happysim.spec.finer_scenario import finer_options

pytestmark = pytest.mark.usefixtures("finer_steps")

inside = set()
flags = {"is_set": False}


async def enter(name, lock, turns_before=0):
    for _ in range(turns_before):
        await asyncio.sleep(0)
    async with lock:
        inside.add(name)
        await asyncio.sleep(0)
        inside.discard(name)


def lock_if(is_locked):
    return asyncio.Lock() if is_locked else contextlib.nullcontext()


async def together(is_locked):
    lock = lock_if(is_locked)
    await asyncio.gather(enter("a", lock), enter("b", lock))


async def within_one_turn(is_locked):
    """`a` enters in the turn in which `b` leaves, so the end of no turn has both inside."""
    lock = lock_if(is_locked)
    await asyncio.gather(enter("a", lock, turns_before=1), enter("b", lock))


async def with_plain_callbacks(is_locked):
    def add(name):
        if not (is_locked and inside):
            inside.add(name)

    loop = asyncio.get_running_loop()
    loop.call_soon(add, "a")
    loop.call_soon(add, "b")
    loop.call_soon(inside.clear)
    await asyncio.sleep(1)


async def after_a_cancellation(is_locked):
    async def cleans_up():
        try:
            await asyncio.sleep(5)
        finally:
            inside.update("a" if is_locked else "ab")

    task = asyncio.create_task(cleans_up())
    await asyncio.sleep(1)
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task
    inside.clear()


async def with_methods_of_a_set(is_locked):
    loop = asyncio.get_running_loop()
    loop.call_soon(inside.add, "a")
    loop.call_soon(inside.add, "a" if is_locked else "b")
    loop.call_soon(inside.clear)
    await asyncio.sleep(1)


def from_a_plain_function(is_locked):
    asyncio.run(within_one_turn(is_locked))


async def sleeps():
    await asyncio.sleep(1)


class Bystander(Node):
    pass


def alone(main, is_locked=False, **options):
    return lambda: World.of(program("p", main, is_locked, **options))


def beside_a_program(main, is_locked):
    return lambda: World.of(program("q", sleeps), program("p", main, is_locked))


def beside_a_node(main, is_locked):
    return lambda: World.of(Bystander("q"), program("p", main, is_locked))


def count_in(world):
    return world["p"].read(lambda: len(inside))


def exclusion(scenario):
    return always(scenario)(lambda world: count_in(world) <= 1)


MAINS = [
    together,
    within_one_turn,
    with_plain_callbacks,
    with_methods_of_a_set,
    after_a_cancellation,
    from_a_plain_function,
]


@pytest.mark.parametrize("scenario", [alone, beside_a_program, beside_a_node])
@pytest.mark.parametrize("main", MAINS)
def test_an_overlap_that_takes_no_time_is_found_and_its_fix_is_proved(main, scenario):
    verdict = check(exclusion(scenario(main, False)))
    assert verdict.broken
    assert any("between_callbacks=False" in note for note in verdict.notes)
    assert check(verdict.of, by=replay(verdict.schedule)).broken
    assert check(exclusion(scenario(main, True))).holds


@pytest.mark.parametrize("by", [bfs(), uniform(runs=8)], ids=["bfs", "uniform"])
def test_other_strategies_find_it(by):
    assert check(exclusion(alone(within_one_turn)), by=by).broken


def test_the_written_option_holds_for_every_run():
    assert check(exclusion(alone(together, between_callbacks=False))).holds
    written = alone(together, between_callbacks=True)
    verdict = check(exclusion(written))
    assert verdict.broken
    assert not finer_options(verdict.of.scenario)


def test_a_goal_is_reached_there():
    assert check(reachable(alone(together))(lambda world: count_in(world) == 2)).holds


def test_a_property_of_steps_sees_it():
    @step_always(alone(together, is_locked=True))
    def nobody_enters(before, after):
        return count_in(after) <= count_in(before)

    assert check(nobody_enters).broken


def test_properties_of_the_end_need_no_second_search():
    def report_of(**options):
        scenario = alone(together, **options)
        is_empty = quiescent(scenario)(lambda world: count_in(world) == 0)
        return explore(scenario, is_empty, no_deadlock(scenario))

    report = report_of()
    written = report_of(between_callbacks=False)
    assert (report.worlds, report.notes) == (written.worlds, written.notes)


async def polls(_):
    asyncio.get_running_loop().call_later(0.01, flags.__setitem__, "is_set", True)
    while not flags["is_set"]:
        await asyncio.sleep(0)
    await within_one_turn(is_locked=False)


def test_time_still_passes_for_a_task_that_polls():
    assert check(exclusion(alone(polls))).broken


async def takes_turns(count):
    lock = asyncio.Lock()
    for _ in range(count):
        await enter("a", lock)


@pytest.mark.parametrize(("count", "is_proof"), [(STOPS_MAX, True), (STOPS_MAX + 1, False)])
def test_too_many_callbacks_at_once_make_a_sample(count, is_proof):
    verdict = check(exclusion(alone(takes_turns, count)))
    assert not verdict.broken
    assert verdict.holds == is_proof


def test_only_a_property_that_sees_such_states_loses_its_proof_to_them():
    scenario = alone(takes_turns, STOPS_MAX + 1)
    ends = no_deadlock(scenario)
    assert explore(scenario, exclusion(scenario), ends)[ends].holds


def test_a_goal_of_liveness_that_is_met_only_there_needs_the_option_that_its_failure_names():
    def both_enter(**options):
        return eventually(alone(together, **options))(lambda world: count_in(world) == 2)

    verdict = check(both_enter())
    assert verdict.broken
    assert any("between_callbacks=True" in note for note in verdict.notes)
    assert check(both_enter(between_callbacks=True)).holds


def test_a_property_of_the_tasks_sees_it():
    def is_inside(world):
        return any("enter" in task for task in world["p"].tasks)

    assert check(reachable(alone(together))(is_inside)).holds


async def loses_an_update_after_many_callbacks(_):
    def add():
        count = len(inside)
        inside.add(count)

    for _ in range(3):
        await takes_turns(40)
        await asyncio.sleep(1)
    await asyncio.gather(asyncio.to_thread(add), asyncio.to_thread(add))
    assert len(inside) == 2


def test_such_states_leave_the_steps_of_a_random_run_to_preemptions():
    scenario = alone(loses_an_update_after_many_callbacks)
    has_room = always(scenario)(lambda world: count_in(world) <= 2)
    assert check(has_room, by=uniform(runs=200)).broken
