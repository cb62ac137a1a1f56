"""An accessor calls each method that it names, and never takes an uncalled one for a value."""

from collections import UserDict
from dataclasses import dataclass
from functools import partialmethod
from typing import Any

import pytest

from happysim import HappysimError, Node, World, adopt
from happysim.invariants import converges, logs_agree, mutual_exclusion, single_leader_per_term
from happysim.invariants.accessors import follow
from tests.support.without_doubts import check


class Core:
    term = 1

    def is_leader(self):
        return False

    def has_role(self, role):
        return role == "follower"

    def status(self):
        return {"leads": False}

    async def ask(self):
        return False

    is_primary = partialmethod(has_role, "primary")
    never = staticmethod(lambda: False)


class Server(Core, Node):
    core: Any = adopt(Core)
    log: Any = None


def pair(logs=(None, None)):
    return World.of(*(Server(name, log=adopt(log)) for name, log in zip("ab", logs, strict=True)))


@pytest.mark.slow
@pytest.mark.parametrize("prefix", ["", "core."])
@pytest.mark.parametrize("path", ["is_leader", "is_primary", "never", "status.leads"])
def test_a_named_method_is_called(prefix, path):
    assert check(single_leader_per_term(pair, term=f"{prefix}term", leads=prefix + path)).holds
    assert check(mutual_exclusion(pair, holds=prefix + path)).holds


@pytest.mark.parametrize(
    ("accessor", "error"),
    [
        (lambda node: node.core.is_leader, "gave a method for a; call it"),
        (lambda node: node.is_primary, "gave a method for a; call it"),
        (lambda node: node.never, "gave a method for a; call it"),
        (lambda node: (1, node.core.is_leader), "gave a tuple with a method in it"),
        (lambda node: (each for each in [False]), "gave an iterator"),
        ("core.ask", "gave a coroutine"),
        ("core.has_role", "raised TypeError"),
    ],
)
def test_a_value_that_was_never_computed_is_an_error(accessor, error):
    for invariant in (mutual_exclusion(pair, holds=accessor), converges(pair, value=accessor)):
        with pytest.raises(HappysimError, match=error):
            check(invariant)


def test_an_accessor_sees_the_class_of_an_adopted_object():
    both_lead = single_leader_per_term(pair, term="term", leads=lambda it: type(it.core) is Core)
    assert check(both_lead).broken
    assert check(logs_agree(lambda: pair([{1: "x"}, {1: "y"}]), committed="log")).broken


def test_a_path_leaves_callable_data_alone_and_finds_the_attributes_of_a_mapping():
    @dataclass
    class Command:
        def __call__(self):
            return "called"

    class Store(UserDict):
        version = 7

    class App(Command, Core):
        pass

    app = App()
    app.lock = object()
    assert follow("app.term", {"app": app}) == 1
    assert follow("last", {"last": Command()}) == Command()
    assert (follow("version", adopt(Store)), follow("x", adopt(Store, x=1))) == (7, 1)
