"""Hidden state is also found under a private name, and inside the objects that hold it."""

import functools
import itertools
import types
from dataclasses import dataclass

import pytest

from happysim import DeterminismError, Node, World, action, always, check


def verdict_with(step):
    class Stepping(Node):
        _seen = []

        @action
        def go(self, host):
            step(self)

    return check(always(lambda: World.of(Stepping("a")))(lambda world: True))


def makes_a_global(node):
    global made_late  # noqa: PLW0603 - what this is about
    made_late = 1


class Tally:
    count = 0

    def add(self, node):
        self.count += 1


class TalliesInItsClass:
    def __call__(self, node):
        Tally.count += 1


def calling(function):
    return lambda node: function()


def by_a_table():
    seen = []
    table = {"go": lambda: seen.append(1)}
    return lambda node: table["go"]()


def in_a_namespace():
    space = types.SimpleNamespace(seen=[])
    return lambda node: space.seen.append(1)


STEPS = {
    "a private attribute": lambda node: node._seen.append(1),
    "a new private attribute": lambda node: setattr(type(node), "_count", 1),
    "a new global": makes_a_global,
    "a partial": calling(functools.partial(list.append, [], 1)),
    "a bound method": Tally().add,
    "a bound method of a list": [].append,
    "a bound method of a counter": calling(itertools.count().__next__),
    "an iterator": calling(functools.partial(next, iter(range(99)))),
    "the class of an object": TalliesInItsClass(),
    "a table of functions": by_a_table(),
    "a namespace": in_a_namespace(),
}


@pytest.mark.parametrize("where", STEPS)
def test_changing_such_state_is_rejected(where):
    with pytest.raises(DeterminismError, match="Stepping changes"):
        verdict_with(STEPS[where])


def test_reading_such_state_is_allowed():
    table = {"get": {1: 2}.get, "space": types.SimpleNamespace(most=functools.partial(max, 1))}
    table["itself"] = table
    assert verdict_with(lambda node: table["space"].most(table["get"](1), *node._seen)).holds


def test_a_handler_may_define_a_dataclass():
    class Definer(Node):
        @action
        def define(self, host):
            @dataclass
            class Pair:
                first: int

    assert check(always(lambda: World.of(Definer("a")))(lambda world: True)).holds
