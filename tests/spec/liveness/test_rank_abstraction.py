"""`by_rank` merges two states exactly if their counters have the same order and small gaps."""

from __future__ import annotations

import pickle
from dataclasses import dataclass
from itertools import product
from typing import Any, NamedTuple

import pytest

from happysim import Faults, Node, World, action, by_rank, message, on, ordered, unordered
from happysim.errors import ScenarioError


@message
class Vote:
    term: int
    weight: int = 0


class Entry(NamedTuple):
    term: int
    value: int


@dataclass(frozen=True)
class Ballot:
    term: Any
    value: int


class Setter(Node):
    values: tuple = ()
    other: Any = None

    @action
    def put(self, host):
        self.other = self.values[host.choose(range(len(self.values)))]
        self.values = ()


class Voter(Node):
    @action(over=[(term, weight) for term in range(9, 13) for weight in (0, 1)])
    def vote(self, host, term, weight):
        host.send(self.name, Vote(term, weight))

    @on(Vote)
    def count(self, host, sender, vote): ...


class Counter(Node):
    term: int = 0

    @action(over=(-2, -1, 1, 2, 3, 4, 6))
    def put(self, host, term):
        self.term = term


def test_two_counters_are_merged_if_no_comparison_with_a_successor_tells_them_apart():
    def facts(a, b):
        below_zero = min(a, 0), min(b, 0)
        values = 0, max(a, 0), max(b, 0)
        return below_zero, [(x < y, x + 1 == y) for x, y in product(values, repeat=2)]

    view, world = by_rank("term"), World.of(Counter("a"), Counter("b"))
    pairs = [*product((-2, -1, 1, 2, 3, 4, 6), repeat=2)]
    views = {(a, b): view(world.after(f"act a put({a})", f"act b put({b})")) for a, b in pairs}
    known = {pair: facts(*pair) for pair in pairs}
    for one, other in product(pairs, repeat=2):
        assert (views[one] == views[other]) == (known[one] == known[other]), (one, other)
    assert views[2, 4] == views[3, 6]


@pytest.mark.parametrize(
    ("one", "other", "is_merged"),
    [
        (5, 7, False),
        (Entry(5, 1), Entry(7, 1), True),
        (Entry(5, 5), Entry(5, 7), False),
        (Entry(0, 1), Entry(7, 1), False),
        (Ballot((5, "a"), 1), Ballot((7, "a"), 1), True),
        (Ballot((5, "a"), 1), Ballot((5, "b"), 1), False),
        ((Entry(5, 1), Entry(6, 1)), (Entry(8, 1), Entry(9, 1)), True),
        ((Entry(5, 1), Entry(6, 1)), (Entry(6, 1), Entry(5, 1)), False),
    ],
)
def test_only_integers_inside_the_named_fields_are_counters(one, other, is_merged):
    world = World.of(Setter("n", (one, other)))
    view = pickle.loads(pickle.dumps(by_rank("term")))
    first, second = (view(after) for _, after in world.steps())
    assert (first == second) == is_merged


@pytest.mark.parametrize("network", [unordered, ordered])
def test_messages_count_with_their_copies_and_on_an_ordered_link_with_their_order(network):
    view, world = by_rank("term"), World.of(Voter("n"), network=network())
    nine, ten, eleven, twelve = (f"act n vote({term}, 0)" for term in range(9, 13))
    heavy = "act n vote(9, 1)"

    def sent(*choices):
        return view(world.after(*choices))

    assert sent(nine, ten) == sent(eleven, twelve) != sent(nine, eleven)
    assert sent(nine) == sent(ten) != sent(nine, nine)
    assert sent(nine) != sent(heavy)
    assert (sent(nine, ten) == sent(ten, nine)) == (network is unordered)


def test_the_fault_budgets_are_not_abstracted():
    view, world = by_rank("term"), World.of(Counter("a"), faults=Faults(crashes=1))
    assert view(world) != view(world.after("crash a", "restart a"))


@pytest.mark.parametrize("fields", [(), (["term"],), ("term", 1)])
def test_anything_but_names_is_rejected(fields):
    with pytest.raises(ScenarioError, match="takes the names of fields"):
        by_rank(*fields)
