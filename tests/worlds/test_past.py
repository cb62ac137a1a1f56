"""A `Past` updates its value by its rules, is recognized in a copy, and rejects misuse."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from happysim import Node, always
from happysim.content.freeze import freeze, thaw
from happysim.errors import ScenarioError
from happysim.worlds.past import Past, index_of, pasts_of
from tests.support.nodes import Counter, Fork, chain


def highest(value, node):
    return max(value, node.count)


def at(count):
    return SimpleNamespace(name="n", count=count)


@pytest.mark.parametrize(
    ("past", "text"),
    [
        (
            Past(0, lambda value, node: value + 1, name="it"),
            "it gives another value each time it sees the same state of n; a Past must be "
            "idempotent, so count steps in a `ghost` field instead",
        ),
        (
            Past([], lambda value, node: None, name="it"),
            "it returned None; return the next value of the Past",
        ),
        (Past(0, lambda value, node: {}[1], of=Counter, name="it"), "it raised KeyError on n: 1"),
        (
            Past(0, lambda value, node: {}[1], name="it"),
            "it raised KeyError on n: 1; to skip this class, pass of=",
        ),
    ],
)
def test_a_wrong_update_is_explained(past, text):
    with pytest.raises(ScenarioError) as caught:
        past.after(past.initial, at(1))
    assert str(caught.value) == text


def test_a_value_that_is_no_container_may_become_none():
    assert Past(0, lambda value, node: None).after(0, at(1)) is None


def test_a_state_inside_a_handler_counts_only_if_the_last_state_covers_it():
    past = Past(0, highest)
    assert past.after_announcing(0, [at(2), at("unreadable"), at(9), at(1)], at(5)) == 2
    counts = Past(frozenset(), lambda value, node: value | {node.count})
    assert thaw(counts.after_announcing(freeze(frozenset()), [at(1), at(2)], at(2))) == {2}


def test_it_covers_the_classes_that_it_is_given():
    kinds = Node, Counter, Fork
    assert [*map(Past(0, highest).covers, kinds)] == [True, True, True]
    assert [*map(Past(0, highest, of=Counter).covers, kinds)] == [False, True, False]
    assert [*map(Past(0, highest, of=lambda kind: kind is Fork).covers, kinds)] == [0, 0, 1]


def test_a_copy_is_recognized_only_if_nothing_else_could_be_meant():
    def adding(amount):
        return Past(0, lambda value, node: node.count + amount)

    past, other = Past(0, highest), Past(0, lambda value, node: 0)
    assert index_of(past, [Past(0, highest), past]) == 1
    assert index_of(past, [other, Past(1, highest), Past(0, highest)]) == 2
    assert index_of(past, [Past(0, highest), Past(0, highest)]) is None
    assert index_of(adding(1), [adding(2)]) is None


def test_readers_are_declared_below_the_property():
    first, second = Past(0, highest), Past(1, highest)
    function = second.reader(first.reader(lambda world: True))
    assert pasts_of(function) == (first, second)
    with pytest.raises(ScenarioError, match=r"^<Past highest>: put `reader` below"):
        first.reader(always(chain)(function))
    with pytest.raises(ScenarioError, match="`update` is a function"):
        Past(highest, 0)
