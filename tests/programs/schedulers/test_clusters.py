"""The shortcuts for clusters of programs lose no outcome, and invent none."""

import asyncio
import random
import time
from dataclasses import replace
from itertools import count, product

import pytest

from happysim import Faults, Node, World, always, bfs, check, explore, program, replay, shrink
from happysim.model.program_runs import PickKind
from happysim.search.programs import rounds
from happysim.spec.scenario import scenario_of
from happysim.step.local_step import Event
from tests.support.programs import arrival


class Bystander(Node):
    pass


async def rolls(sides=3):
    rolled = random.randrange(sides)
    await asyncio.sleep(1)
    return rolled


def dice(*others, sides=(3, 1, 3, 2)):
    return World.of(*(program(f"n{n}", rolls, each) for n, each in enumerate(sides)), *others)


def states_from(world):
    found = {world.numbers: world}
    for each in (waiting := [world]):
        for _, after in each.steps():
            if found.setdefault(after.numbers, after) is after:
                waiting.append(after)
    return waiting


@pytest.mark.slow
@pytest.mark.parametrize("others", [(), (Bystander("node"),)])
def test_programs_that_draw_start_one_by_one_and_every_combination_is_reached(others):
    names, states = ("n0", "n1", "n2", "n3"), states_from(first := dice(*others))
    ends = [each for each in states if all(each[name].is_done for name in names)]

    assert len(first.choices()) == 3
    assert [first.step(first.choices()[0])[name].is_up for name in names[:2]] == [True, True]
    assert {tuple(end[name].result for name in names) for end in ends} == {
        *product(range(3), [0], range(3), range(2))
    }


def test_programs_that_do_not_draw_start_in_one_step():
    world = dice(sides=(1, 3, 1))
    assert all(each.is_up for each in world.step(world.choices()[0]).nodes())


def test_a_first_step_with_the_draws_of_all_programs_still_replays():
    one_by_one = dice().after(*[f"fire programs next choosing {each}" for each in (2, 1, 0)])
    assert dice().step("fire programs next choosing 2, 1, 0").lines() == one_by_one.lines()


async def fails_at_once():
    raise ValueError("at once")


def test_an_error_in_a_later_start_is_reported():
    def scenario():
        return World.of(program("a", rolls), program("b", fails_at_once))

    assert "at once" in check(always(scenario)(lambda world: True)).reason


async def draws_ids():
    first = random.getrandbits(64)
    await asyncio.sleep(1)
    return first, random.getrandbits(64)


@pytest.mark.slow
def test_the_wide_draws_of_different_programs_never_collide():
    for world in states_from(World.of(program("a", draws_ids), program("b", draws_ids))):
        drawn = [each for name in "ab" for each in world[name].result or ()]
        assert len(set(drawn)) == len(drawn)


async def works(rounds=1):
    async def job():
        for _ in range(rounds):
            await arrival()
            await asyncio.sleep(0)

    await asyncio.gather(job(), job())
    return random.randrange(3), time.monotonic()


@pytest.mark.parametrize("folder", [False, True])
def test_a_step_has_the_outcomes_that_its_handler_has(folder, tmp_path):
    options = {"folder": str(tmp_path)} if folder else {}
    programs = program("a", works, **options), program("b", rolls, 2)
    world = World.of(*programs, faults=Faults(crashes=1))
    (process,), event = world.tables.processes, Event("fire", "next")
    for _ in range(8):
        state = world.tables.states[0].values[world.state_number(0)]
        outcomes, wanted, pending = process.run(state, event), [], [()]
        for picks in pending:
            outcome, options, used = process._run_once(state, event, "go_on", picks)
            wanted.append((used, outcome))
            for at in range(len(picks), len(used)):
                pending += [(*used[:at], other) for other in range(1, len(options[at]))]
        assert outcomes == [outcome for _, outcome in sorted(wanted, key=lambda each: each[0])]
        if not outcomes[0].state.timers:
            break
        world = world.step(world.choices()[0])


def test_a_narrowed_search_has_only_steps_of_the_full_one():
    scenario = scenario_of(lambda: World.of(program("p", works)))
    (full,), (narrow,) = scenario.worlds.values(), scenario.with_new_tables().worlds.values()

    def steps(world):
        return {
            (str(each), str(c), str(to)) for each in states_from(world) for c, to in each.steps()
        }

    with full.tables.programs.narrowed() as left_out:
        few = steps(narrow)
    assert left_out == {PickKind.OVERLAP, PickKind.VALUE}
    assert few < steps(full)


async def jitters(fails_for=None):
    drawn = []
    for _ in range(3):
        drawn.append(random.randrange(3))
        await asyncio.sleep(1)
    assert fails_for is None or drawn != [fails_for] * 3


def jittering(fails_for=None):
    return World.of(program("p", jitters, fails_for), program("q", rolls, 1))


def never_raises(fails_for):
    return always(jittering, fails_for=fails_for)(lambda world: True)


@pytest.fixture
def _small_rounds(monkeypatch):
    """Start the narrowed search after four states, with no random run before it."""
    for name in "_SECOND_WORLDS", "_PROOF_WORLDS":
        monkeypatch.setattr(rounds, name, 4)
    monkeypatch.setattr(rounds.ProgramRounds, "_complete_runs", lambda *_: ())
    monkeypatch.setattr(rounds.ProgramRounds, "_adversarial_runs", lambda *_: None)
    monkeypatch.setattr(rounds, "_FIRST_WORLDS", 2)


@pytest.mark.slow
@pytest.mark.usefixtures("_small_rounds")
def test_the_rounds_find_a_bug_of_the_simplest_runs_first():
    prop = never_raises(1)
    verdict = check(prop)

    assert (verdict.broken, verdict.shortest) == (True, False)
    assert "one value" in verdict.notes[0]
    assert explore(prop.scenario, prop).worlds < 20
    assert check(prop, by=replay(shrink(verdict).schedule)).broken
    assert len(next(iter(verdict.of.scenario.worlds.values())).choices()) == 3


@pytest.mark.usefixtures("_small_rounds")
def test_the_rounds_also_decide_a_scenario_that_collects_errors_as_commands_do():
    prop = always(jittering)(lambda world: not world["p"].is_done)
    assert "one value" in explore(replace(prop.scenario, errors={}), prop)[prop].notes[0]


@pytest.mark.slow
def test_timed_runs_wait_for_the_first_rounds_of_the_narrowed_search(monkeypatch):
    async def ticks():
        for _ in count():
            await asyncio.sleep(random.uniform(1, 2))

    asked = []
    monkeypatch.setattr(rounds.AdversarialRuns, "advance", lambda _, steps, __: asked.append(steps))
    monkeypatch.setattr(rounds, "_NARROWED_FACTORS", {True: 1})
    monkeypatch.setattr(rounds.ProgramRounds, "_restrictions", [rounds._ONE_VALUE])
    prop = always(lambda: World.of(program("p", ticks), program("q", ticks)))(lambda world: True)
    assert check(prop, max_worlds=200, samples=0).unknown
    assert asked == [rounds._EARLY_TIMED_STEPS, rounds._EARLY_TIMED_STEPS, 16 * 200]


@pytest.mark.slow
@pytest.mark.usefixtures("_small_rounds")
def test_only_the_full_search_gives_holds():
    prop = never_raises(None)
    assert check(never_raises(2)).broken
    assert check(prop).holds
    assert explore(prop.scenario, prop).worlds == explore(prop.scenario, prop, by=bfs()).worlds
    assert check(prop, max_worlds=15).unknown


async def polls_the_clock():
    began = time.monotonic()
    while time.monotonic() < began + 0.2:
        pass
    return time.monotonic() - began, time.clock_gettime(time.CLOCK_MONOTONIC_RAW)


@pytest.mark.slow
@pytest.mark.skipif(not hasattr(time, "CLOCK_MONOTONIC_RAW"), reason="there is no such clock")
def test_time_passes_for_a_loop_that_polls_the_clock(monkeypatch):
    monkeypatch.setattr("happysim.programs.clock._SPIN_READS", 200)
    waited, uptime = states_from(World.of(program("p", polls_the_clock)))[-1]["p"].result
    assert waited == pytest.approx(0.2)
    assert uptime > 3600
