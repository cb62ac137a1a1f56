"""The decision tree of a memoized property: its walk in Python, and which reads include others."""

import pytest

from happysim import Node, World
from happysim.spec.memoization import memoized_property
from happysim.spec.memoization.memoized_property import MemoizedProperty, _covers, _descend
from happysim.spec.scenario import scenario_of


class Lamp(Node):
    lit: bool = False
    uses: int = 0


def test_the_walk_in_python_runs_a_property_once_for_each_combination_that_it_reads(monkeypatch):
    monkeypatch.setattr(memoized_property, "_find", _descend)
    states = [(lit, uses) for lit in (False, True) for uses in (0, 1)]
    worlds = scenario_of(
        lambda: {str(state): World.of(Lamp("a", lit=state[0], uses=state[1])) for state in states}
    ).worlds

    def is_worn(*given):
        return "worn" if given[0]["a"].lit and given[-1]["a"].uses else None

    for arguments in (
        [(world,) for world in worlds.values()],
        [(world, world) for world in worlds.values()],
    ):
        memoized = MemoizedProperty("is_worn", is_worn)
        results = [memoized(*given) for given in arguments * 2]
        assert [result.wrong for result in results] == [None, None, None, "worn"] * 2
        assert [len(result.reads) for result in results] == [1, 1, 2, 2] * 2
        assert memoized.evaluations == 3


FIELD, INBOX = (0, "field", 2, 5), (0, "inbox", 2)


@pytest.mark.parametrize(
    ("reads", "earlier", "is_covered"),
    [
        ([(0, "state", 2)], [FIELD], True),
        ([(0, "state", 3)], [FIELD], False),
        ([(1, "state", 2)], [FIELD], False),
        ([(0, "state", 2)], [INBOX], False),
        ([(0, "state", 2), INBOX], [INBOX, FIELD], True),
        ([(0, "all")], [INBOX, FIELD], True),
        ([(1, "all")], [FIELD], False),
        ([INBOX, FIELD], [FIELD], False),
    ],
)
def test_a_read_of_a_whole_node_or_world_includes_its_parts(reads, earlier, is_covered):
    assert _covers(tuple(reads), tuple(earlier)) is is_covered
