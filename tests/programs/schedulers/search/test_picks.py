"""Draws that are too large to enumerate are sampled, and their values replay."""

import asyncio
import random

import pytest

from happysim import (
    Node,
    World,
    always,
    bfs,
    check,
    eventually,
    explore,
    program,
    replay,
    shrink,
    uniform,
)
from happysim.runner.turns import TurnLimits, take_turn
from happysim.runner.worker_searches import Search
from happysim.spec.property import no_handler_raises
from happysim.spec.scenario import scenario_of
from tests.support.tables import slow_case


class Bystander(Node):
    pass


def never_raises(main, *others):
    return no_handler_raises(scenario_of(lambda: World.of(program("p", main), *others)))


async def fails_in_a_tenth():
    await asyncio.sleep(1)
    assert not 200 <= random.randrange(1000) < 300


async def fails_for_some_floats():
    await asyncio.sleep(1)
    assert not 0.2 < random.random() < 0.3


async def fails_in_its_fifth_draw():
    assert not 200 <= [random.randrange(1000) for _ in range(5)][-1] < 300


async def fails_for_some_seeds():
    assert random.Random().random() > 0.1


@pytest.mark.parametrize("others", [(), (Bystander("n"),)])
@pytest.mark.parametrize(
    "main",
    [
        slow_case(fails_in_a_tenth),
        slow_case(fails_for_some_floats),
        slow_case(fails_in_its_fifth_draw),
        fails_for_some_seeds,
    ],
)
def test_a_sampled_value_is_found_and_replays(main, others):
    verdict = check(never_raises(main, *others))
    assert verdict.broken, verdict
    assert not verdict.shortest
    texts = [str(each) for each in shrink(verdict).schedule]
    assert check(never_raises(main, *others), by=replay(texts)).broken


def test_a_trace_holds_the_value():
    last = check(never_raises(fails_in_a_tenth)).schedule[-1]
    assert 200 <= int(last.choosing) < 300


def test_random_runs_sample_values_too():
    assert check(never_raises(fails_in_a_tenth), by=uniform(1, runs=3)).broken


async def jitters():
    await asyncio.sleep(random.uniform(0.01, 0.02))


@pytest.mark.slow
def test_the_verdict_says_that_draws_were_sampled():
    verdict = check(never_raises(jitters), samples=5)
    assert verdict.is_sampled
    assert "5 random samples" in str(verdict)
    assert not check(never_raises(jitters), max_worlds=2).is_sampled


@pytest.mark.slow
def test_sampling_goes_on_while_the_budget_lasts():
    prop = never_raises(jitters)
    assert 58 <= explore(prop.scenario, prop, max_worlds=60).worlds <= 60
    assert check(never_raises(fails_in_a_tenth), samples=0).is_sampled


def test_a_turn_is_not_a_budget_to_use_up(monkeypatch):
    monkeypatch.setattr("happysim.search.programs.sampling._SAMPLES", 3)
    prop = never_raises(jitters)
    report = take_turn(Search(prop.scenario, [prop], None, {}), TurnLimits(30))
    assert "3 random samples" in str(report[prop])


async def retries_with_jitter():
    while random.random() < 0.7:
        await asyncio.sleep(random.uniform(0, 1))


@pytest.mark.slow
def test_a_loop_with_jitter_has_an_end():
    assert check(never_raises(retries_with_jitter), samples=2).is_sampled


async def expects_distinct_floats():
    first = random.random()
    await asyncio.sleep(1)
    assert first != random.random()


def test_two_floats_never_collide():
    assert check(never_raises(expects_distinct_floats), samples=2).is_sampled


async def rolls_three():
    return [random.randint(1, 50) for _ in range(3)]


@pytest.mark.slow
def test_medium_draws_do_not_multiply_and_any_of_their_values_replays():
    def scenario():
        return World.of(program("p", rolls_three))

    assert len(scenario().choices()) <= 1024
    assert scenario().step("fire p next choosing 3, 17, 42")["p"].result == [4, 18, 43]


async def draws_twice():
    return random.random(), random.random()


def test_the_named_picks_of_earlier_traces_keep_their_values():
    world = World.of(program("p", draws_twice))
    assert world.step("fire p next choosing 'least', 'least'")["p"].result == (0, 0)
    assert world.step("fire p next choosing 'least', 'middle'")["p"].result == (0, 0.5)


async def rolls_two_dice():
    return random.randint(1, 6) + random.randint(1, 6)


def test_small_draws_are_exhaustive():
    prop = always(lambda: World.of(program("p", rolls_two_dice)))(lambda world: True)
    assert str(check(prop, by=bfs())) == "Holds (exhaustive)"


def test_liveness_does_not_hold_if_draws_were_sampled():
    prop = eventually(lambda: World.of(program("p", jitters)))(lambda world: world["p"].is_done)
    assert check(prop).unknown
