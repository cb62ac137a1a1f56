"""Properties and models that mutate, copy or cache their input cannot corrupt a verdict."""

from __future__ import annotations

import copy
from collections.abc import Callable
from functools import lru_cache
from typing import Any

import pytest

from happysim import (
    Host,
    Node,
    PropertyError,
    Read,
    SequentialObject,
    World,
    Write,
    action,
    always,
    check,
    linearize,
    on,
    simulated,
    smt,
    step_always,
)
from happysim.spec.objects import ObjectError
from happysim.spec.policy import Policy
from happysim.worlds.client_history.history import History
from tests.support.nodes import Ping


class Bag(SequentialObject):
    """Its state is a dict of lists, which it changes in place, one level down."""

    initial: Any = {"written": []}

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        if isinstance(operation, Write):
            state["written"].append(operation.value)
        return state, len(state["written"])


class SelfKeeper(SequentialObject):
    """Keeps its value in itself, and its state empty."""

    initial: Any = None

    def __init__(self) -> None:
        self.value = 0

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        if isinstance(operation, Write):
            self.value = operation.value
        return None, self.value


def history(*results: int) -> History:
    return History.timed([(f"c{at}", Write(at), 0, 9, each) for at, each in enumerate(results)])


def test_a_model_may_change_its_state_in_place() -> None:
    assert linearize(history(1, 2, 3), Bag()).holds
    assert linearize(history(3, 3, 3), Bag()).broken


def test_the_initial_state_is_the_same_for_the_next_check() -> None:
    bag = Bag()
    assert [linearize(history(1, 2), bag).holds for _ in range(3)] == [True] * 3
    assert Bag.initial == {"written": []}


def test_an_object_that_keeps_its_state_in_itself_is_named() -> None:
    calls = [("a", Read(), 0, 1, 0), ("a", Write(1), 2, 3, 1), ("b", Read(), 4, 5, 0)]
    with pytest.raises(ObjectError, match=r"SelfKeeper\.apply\(\) gives .* when asked again"):
        linearize(History.timed(calls), SelfKeeper())


class Counter(Node):
    count: int = 0

    @on(Ping)
    def ping(self, host: Host, sender: str, ping: Ping) -> None:
        pass

    @action(when=lambda self: self.count < 3)
    def add(self, host: Host) -> None:
        self.count += 1


class Greeter(Node):
    def on_start(self, host: Host) -> None:
        host.send("b", Ping())


def two() -> World:
    return World.of(Counter("a"), Counter("b"))


COPIES: list[Callable[[Any], Any]] = [
    copy.copy,
    copy.deepcopy,
    lambda world: {"a": copy.copy(world["a"])},
    lambda world: copy.deepcopy({"kept": [world]})["kept"][0],
]


@pytest.mark.parametrize("copied", COPIES)
@pytest.mark.parametrize("by", [None, smt(search=False)])
def test_reads_of_a_copy_are_tracked(copied: Callable[[World], World], by: Policy | None) -> None:
    prop = always(two)(lambda world: copied(world)["a"].count < 3)
    assert check(prop, by=by).broken


@pytest.mark.parametrize("by", [None, smt(search=False), simulated()])
def test_two_views_of_one_node_are_one(by: Policy | None) -> None:
    for judge in (
        lambda world: world["a"] is not world["a"],
        lambda world: world["a"] != world["a"],
        lambda world: len({world["a"], *world.nodes()}) == 3,
    ):
        assert check(always(two)(judge), by=by).broken


@pytest.mark.parametrize("by", [None, smt(search=False), simulated()])
def test_views_before_and_after_a_step_are_equal_if_nothing_changed(by: Policy | None) -> None:
    moves = step_always(two)(lambda before, after: before["a"] != after["a"])
    assert not check(moves, by=by).holds  # b moves, too
    rests = step_always(two)(lambda before, after: before["a"] == after["a"])
    assert check(rests, by=by).broken


def test_messages_are_compared_by_value() -> None:
    kept, other = (set(World.of(Greeter("a"), Counter("b")).in_flight) for _ in range(2))
    assert kept
    assert kept == other


@pytest.mark.parametrize("by", [None, simulated()])
def test_a_cache_of_views_stays_allowed(by: Policy | None) -> None:
    @lru_cache
    def doubled(node: Any) -> int:
        return 2 * int(node.count)

    prop = always(two)(lambda world: doubled(world["a"]) + doubled(world["b"]) < 12)
    assert check(prop, by=by).broken


def test_a_property_that_counts_its_calls_is_named() -> None:
    calls: list[int] = []

    @always(two)
    def patient(world: World) -> bool:
        calls.append(1)
        return len(calls) < 7

    with pytest.raises(PropertyError, match=r"patient passed and later failed.* keep state"):
        check(patient)


def test_a_property_that_keeps_earlier_values_is_named() -> None:
    @always(two)
    def grows(world: World, seen: list[int] = []) -> bool:  # noqa: B006
        seen.append(world["a"].count)
        return seen == sorted(seen)

    with pytest.raises(PropertyError, match="grows passed and later failed"):
        check(grows)


@pytest.mark.parametrize("by", [None, smt(search=False)])
def test_a_property_that_keeps_its_worlds_is_named(by: Policy | None) -> None:
    kept: list[World] = []

    @always(two)
    def late(world: World) -> bool:
        kept.append(world)
        return len(kept) < 2 or kept[-2]["a"].count < 3

    with pytest.raises(PropertyError, match="late reads a world that it was given in an earlier"):
        check(late, by=by)


class Queue(Node):
    jobs: list[int] = []

    @action(when=lambda self: len(self.jobs) < 3)
    def add(self, host: Host) -> None:
        self.jobs.append(len(self.jobs))


def test_a_property_that_changes_a_node_in_a_simulation_is_named() -> None:
    @always(lambda: World.of(Queue("q")))
    def tidies(world: World) -> bool:
        while world["q"].jobs:
            world["q"].jobs.pop()
        return True

    with pytest.raises(PropertyError, match=r"tidies changes q\.jobs"):
        check(tidies, by=simulated(until=10))
