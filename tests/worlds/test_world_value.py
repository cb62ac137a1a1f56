"""Worlds are values, and a comparison or a copy hides no read from the cache of a property."""

from __future__ import annotations

import copy

import pytest

from happysim import World
from happysim.errors import ScenarioError
from tests.support.nodes import chain


def test_worlds_are_equal_by_content_also_with_other_tables():
    first, other = chain(), chain()
    later = first.step("act n up")
    assert first == other
    assert hash(first) == hash(other)
    assert later == first.step("act n up") == other.step("act n up")
    assert later != first
    assert later != other
    assert first != str(first)
    assert first != World(first.tables, first.cells, first.ledger, -1)
    assert repr(first) == f"<World {first.digest()[:8]} of n>"
    assert copy.copy(first) is copy.deepcopy(first) is first


@pytest.mark.parametrize(
    ("use", "reads_history"),
    [
        (str, False),
        (lambda world: world.numbers, False),
        (lambda world: world.choices(), False),
        (lambda world: world.is_quiescent, False),
        (lambda world: world.is_terminal, False),
        (lambda world: world.state_number(0), False),
        (lambda world: [*world.arriving("n")], False),
        (lambda world: [*world.waiting()], False),
        (lambda world: world == chain(), True),
        (lambda world: world.step("act n up"), True),
        (lambda world: [*world.steps()], True),
        (lambda world: world.__reduce__(), True),
    ],
)
def test_a_use_of_the_whole_world_is_logged(use, reads_history):
    log = []
    use(chain().watched(log))
    assert ("all",) in log
    assert reads_history or ("history",) not in log


def test_a_world_is_no_collection_but_knows_its_names():
    world = chain()
    assert ("n" in world, "m" in world, bool(world)) == (True, False, True)
    for use, text in (iter, "not iterable"), (len, "no length"), (lambda w: 1 in w, "not a int"):
        with pytest.raises(TypeError, match=text):
            use(world)
    with pytest.raises(ScenarioError, match=r"^no messages go to 'm'; this world has n$"):
        world.in_flight_to("m")
    assert [*world.arriving("m")] == []
