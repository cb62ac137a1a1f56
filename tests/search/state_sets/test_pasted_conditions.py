"""The condition of a note "proved while ..." works as `within=`, whatever else the nodes hold."""

from __future__ import annotations

from enum import IntEnum
from typing import Any, NamedTuple

import pytest

from happysim import Host, Node, World, action, always, bfs, check
from happysim.proofs import bounded_proof_of, state_sets


class Entry(NamedTuple):
    index: int


class Counter(Node):
    value: Any = 0

    @action(when=lambda self: self.value is not None)
    def count(self, host: Host) -> None:
        self.value += 1


class Idle(Counter):
    value: Any = None


class Alternating(Node):
    """Holds a growing number in every other state, and `other` in between."""

    other: Any
    is_listed: bool
    marks: str = ""
    value: Any = None

    @action
    def step(self, host: Host) -> None:
        self.marks += "."
        size = len(self.marks)
        grown = [size] if self.is_listed else Entry(size)
        self.value = grown if size % 2 else self.other


class Status(IntEnum):
    OK = 200


class Tagged(Node):
    value: tuple = (Status.OK, 0)

    @action
    def count(self, host: Host) -> None:
        self.value = (Status.OK, self.value[1] + 1)


WORLDS = {
    "an IntEnum beside a number": lambda: World.of(Tagged("a")),
    "a subclass with another type": lambda: World.of(Counter("a"), Idle("b")),
    "a subclass with a larger value": lambda: World.of(Counter("a"), Idle("b", 10_000)),
    "text in place of a list": lambda: World.of(Alternating("a", "text", is_listed=True)),
    "a method in place of a field": lambda: World.of(Alternating("a", (), is_listed=False)),
}


@pytest.mark.parametrize("name", WORLDS)
def test_the_condition_admits_the_initial_state_and_does_not_raise(name: str) -> None:
    @always(WORLDS[name])
    def is_up(world: World) -> bool:
        return world["a"].is_up

    proof = bounded_proof_of(check(is_up, by=state_sets(), max_worlds=30))
    assert proof is not None
    within = eval(f"lambda world: {proof.condition}")
    assert within(WORLDS[name]())
    assert check(is_up, by=bfs(), within=within).holds
