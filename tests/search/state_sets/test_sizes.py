"""The sizes of a node's fields, the bound on their growth, and the words and code for it."""

from __future__ import annotations

from dataclasses import dataclass
from decimal import Decimal
from types import SimpleNamespace
from typing import Any, NamedTuple

import pytest

from happysim import Node, World
from happysim.search.state_sets.chosen_bound import bounded_proof
from happysim.search.state_sets.growth import Growth
from happysim.search.state_sets.sizes import ITEMS, VALUES, Quantity, Sizes
from happysim.spec.scenario import scenario_of
from tests.support.kernels import one_kernel

pytestmark = one_kernel


class Box(Node):
    held: Any = None


class Entry(NamedTuple):
    term: int


@dataclass(frozen=True)
class Lease:
    until: int


class Tally:
    def __init__(self, count):
        self.count = count

    def __freeze__(self):
        return self.count

    @classmethod
    def __thaw__(cls, count):
        return cls(count)


def measured(*values):
    """Return a scenario and the `Sizes` of a node whose local state n holds the n-th value."""
    scenario = scenario_of(lambda: World.of(Box("n")), {})
    worlds = [World.of(Box("n", value)) for value in values]
    graph = SimpleNamespace(
        tables=scenario.tables, work=0, world_with=lambda slot, state: worlds[state]
    )
    sizes = Sizes(graph)
    for state in range(len(values)):
        sizes._of_fields.clear()  # The marks of fields in different tables do not compare.
        found = dict(sizes.of(0, state))
    return scenario, sizes, found


def number(*path):
    return Quantity(Box, ("held", *path), is_length=False)


def length(*path):
    return Quantity(Box, ("held", *path), is_length=True)


@pytest.mark.parametrize(
    ("value", "sizes"),
    [
        *((value, {}) for value in (None, True, 1.5, "text", b"text")),
        (0, {number(): 0}),
        (-3, {number(): 3}),
        ([5, -7, 2], {length(): 3, number(ITEMS): 7}),
        ({"x": (1, 1)}, {length(): 1, length(VALUES): 2, number(VALUES, ITEMS): 1}),
        ({"n": 4}, {number(VALUES): 4}),
        ({"n"}, {}),
        ({"n", "x"}, {length(): 2}),
        (["n"], {length(): 1}),
        (Entry(2), {number("term"): 2}),
        (Tally(2), {number("count"): 2}),
        (Decimal(7), {}),
        ((Lease(9),), {length(): 1, number(ITEMS, "until"): 9}),
        ([[[[[7]]]]], {length(*[ITEMS] * depth): 1 for depth in range(5)}),
    ],
)
def test_integers_and_lengths_are_measured_unless_the_names_of_nodes_bound_them(value, sizes):
    assert [*measured(value)[2].items()] == [*sizes.items()]


def test_measuring_costs_work_for_each_value():
    assert [measured([0] * count)[1]._graph.work for count in range(3)] == [4, 7, 10]


@pytest.mark.parametrize(
    ("values", "cut", "text", "condition"),
    [
        ([0], number(), "every `held` is at most 1", "each.held <= 1 EACH"),
        ([-1], number(), "every `held` is between -1 and 1", "abs(each.held) <= 1 EACH"),
        (
            [None, 0],
            number(),
            "every `held` is at most 1",
            "each.held <= 1 EACH if isinstance(each.held, int)",
        ),
        ([[0], {0: 0}], length(), "every `held` has at most 1 item", "len(each.held) <= 1 EACH"),
        (
            ["text", [0]],
            length(),
            "every `held` has at most 1 item",
            "len(each.held) <= 1 EACH if hasattr(each.held, '__len__') "
            "and not isinstance(each.held, str)",
        ),
        (
            [{0: [Entry(0)]}],
            number(VALUES, ITEMS, "term"),
            "every `held[...][...].term` is at most 2",
            "item2.term <= 2 EACH for item in each.held.values() for item2 in item",
        ),
        (
            [None, {0: [Entry(0)]}],
            number(VALUES, ITEMS, "term"),
            "every `held[...][...].term` is at most 2",
            "item2.term <= 2 EACH if hasattr(each.held, 'values') for item in each.held.values() "
            "if hasattr(item, '__iter__') for item2 in item if hasattr(item2, 'term') "
            "if isinstance(item2.term, int)",
        ),
    ],
)
def test_a_bound_has_words_and_code_that_skips_other_types(values, cut, text, condition):
    scenario, sizes, _ = measured(*values)
    proof = bounded_proof(scenario, Growth(sizes, {}, level=1), [cut])
    assert proof.text == text
    assert proof.condition == f"all({condition.replace('EACH', 'for each in world.nodes(Box)')})"


COUNT, NESTED = number(), number(ITEMS)


def growth_of(*starts):
    """Return the first bound for nodes whose local state is the size of both quantities."""
    sizes = SimpleNamespace(of=lambda slot, state: [(COUNT, state), (NESTED, state)])
    return Growth.uniform(sizes, starts)


def test_the_first_larger_size_is_allowed_and_a_nested_one_gets_one_more():
    growth = growth_of((1, 3), (2, 0))
    assert (growth.limit(COUNT), growth.limit(NESTED)) == (3, 4)
    assert [growth.excess(0, size) for size in (3, 42, 43, 4)] == [None, None, (COUNT, 43), None]


def test_a_raised_bound_keeps_the_other_cuts_and_gives_room_to_a_follower():
    growth = growth_of((3,))
    growth.excess(0, 4)
    assert growth.raised({COUNT: 5}, cuts=[COUNT, NESTED]).limit(NESTED) == 4
    assert growth.raised({COUNT: 5}, cuts=[COUNT]).limit(NESTED) == 5
    assert growth.limit(COUNT) == 4


def test_quantities_that_only_grow_together_are_raised_together():
    growth = growth_of((3,))
    growth.excess(0, 4)
    growth.excess(0, 5)
    assert growth.groups([COUNT, NESTED]) == [{COUNT, NESTED}]
