"""A search proves a counterexample shortest, or replaces it by a shorter one of the same kind."""

from __future__ import annotations

import pytest

from happysim import Broken, Choice, always, dfs
from happysim.search.schedule import follow
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.same_failure import SameFailure
from happysim.search.shrinking.shortest import measure, shortest
from tests.support.nodes import ring

FORTH, BACK = "act n forth", "act n back"


def avoids(place):
    return always(ring)(lambda world: world["n"].place != place)


@pytest.mark.parametrize(
    ("place", "worlds", "by", "steps", "is_shortest"),
    [
        (1, 0, None, [FORTH], True),
        (2, 99, None, [FORTH] * 2, True),
        (4, 99, None, [BACK] * 2, True),
        (4, 0, None, [FORTH] * 4, False),
        (4, 2, None, [FORTH] * 4, False),
        (3, 2, dfs(), [FORTH] * 3, True),
    ],
)
def test_only_a_complete_search_below_a_run_proves_it_shortest(
    place, worlds, by, steps, is_shortest
):
    prop = avoids(place)
    run = follow(prop.scenario.worlds[""], [FORTH] * place, prop)
    broken = Broken(prop, schedule=run.schedule)
    best = shortest(broken, None, worlds, by, Deadline(None), SameFailure(broken))
    assert ([*map(str, best.schedule)], best.shortest) == (steps, is_shortest)


def test_faults_count_first_then_steps_then_switches_between_nodes():
    texts = "fire a x", "partition a | b", "fire a x", "crash b", "fire a x"
    assert measure(tuple(map(Choice.parse, texts))) == (2, 5, 2)
