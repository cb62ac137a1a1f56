"""A property's reads are cached, and neither change nor restart the program."""

import asyncio
import re
from collections import defaultdict, deque

import pytest

from happysim import World, always, bfs, check, program, simulate
from happysim.programs.states import transition_cache
from happysim.programs.states.instance import Instance
from happysim.programs.states.views import program_view

beats = 0
counts = defaultdict(int)
log = []


def opaque():
    return re.compile("a").scanner("a")


async def beat(times, held=None):
    global beats  # noqa: PLW0603
    held = held and held()
    for _ in range(times):
        await asyncio.sleep(1)
        beats += 1
        log.append(beats)
    assert not counts


def after_beats(times):
    return World.of(program("p", beat, 5)).after(*["fire p next"] * (times + 1))["p"]


def test_a_read_runs_once_for_each_local_state(monkeypatch):
    looks, seen = [], program_view.read_inside
    monkeypatch.setattr(
        program_view, "read_inside", lambda *given: looks.append(given) or seen(*given)
    )

    def three():
        return World.of(*(program(name, beat, 2) for name in "abc"))

    prop = always(three)(lambda world: all(world[n].read(lambda: beats) <= 2 for n in "abc"))
    assert check(prop, by=bfs()).holds
    assert len(looks) == 3 * 4  # Not started, and after 0, 1 and 2 beats.


def test_functions_that_refer_to_other_values_are_not_confused(monkeypatch):
    shown = after_beats(2)

    def plus(more):
        return shown.read(lambda: (beats, more))

    assert [repr(plus(each)[1]) for each in (1, True, 1.0, 0.0, -0.0)] == [
        *("1", "True", "1.0", "0.0", "-0.0")
    ]
    assert [shown.read(lambda at=at: log[at]) for at in (0, 1)] == [1, 2]
    wanted = [0]
    for wanted[0] in 0, 1:
        assert shown.read(lambda: log[wanted[0]]) == wanted[0] + 1


def test_a_cached_deque_keeps_its_maxlen():
    shown = after_beats(2)
    for _ in range(2):
        (recent,) = shown.read(lambda: [deque(log, maxlen=2)])
        assert (list(recent), recent.maxlen) == ([1, 2], 2)


def test_a_cached_result_is_a_fresh_copy():
    shown = after_beats(1)
    for _ in range(3):
        found = shown.read(lambda: [log])
        assert found == [[1]]
        found[0].clear()


@pytest.mark.parametrize("held", [None, opaque])
def test_a_look_that_changes_a_program_does_not_change_its_runs(held):
    def scenario():
        return World.of(program("p", beat, 4, held))

    @always(scenario)
    def is_untouched(world):
        state = world["p"].read(lambda: (beats, counts[beats], [*counts]))
        return state[2] == [state[0]]

    verdict = check(is_untouched, by=bfs())
    assert verdict.holds
    assert ("cannot be hashed" in str(verdict.notes)) == (held is opaque)


def test_a_proxy_keeps_showing_its_state():
    world = World.of(program("p", beat, 5)).after("fire p next", "fire p next")
    kept = world["p"].globals
    assert world.step("fire p next")["p"].globals.beats == 2
    assert kept.beats == 1


@pytest.mark.slow
@pytest.mark.parametrize("held", [None, opaque])
def test_a_watched_simulation_does_not_replay_its_run_at_each_step(monkeypatch, held):
    steps, happen = [], Instance.happen
    monkeypatch.setattr(Instance, "happen", lambda *given: steps.append(0) or happen(*given))
    monkeypatch.setattr(transition_cache, "_CHECKED_EVERY", 1000)

    def scenario():
        return World.of(program("p", beat, 99, held), program("q", beat, 99))

    prop = always(scenario)(lambda world: world["p"].globals.beats + world["q"].globals.beats < 99)
    assert simulate(scenario, prop, until=40).broken is None
    assert len(steps) < 5 * 2 * 40
