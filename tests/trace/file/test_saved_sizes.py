"""The sizes that are read from a trace are those of its run, and never larger."""

from __future__ import annotations

from collections import defaultdict, deque
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import pytest

from happysim import Node, World, action, always, check
from happysim.proofs import bounded_proof_of, state_sets
from happysim.sans_io import connect
from happysim.spec.bounded_proof import ITEMS, VALUES, Limit
from happysim.trace.file.format import Step, Trace
from happysim.trace.file.record import trace_of
from happysim.trace.file.saved_sizes import largest_size
from properties.support.sizes import sized


class Entry(NamedTuple):
    value: str
    term: int


@dataclass(frozen=True)
class Ballot:
    owner: str
    round: int


# Each has one quantity that grows with `size`, and equals it.
SHAPES = {
    "integer": lambda size: size,
    "negative": lambda size: -size,
    "list": lambda size: ["<self> & 'x'"] * size,
    "deque": lambda size: deque(["x"] * size, maxlen=99),
    "frozenset": lambda size: frozenset("vwxyz"[:size]),
    "dict": lambda size: {"key": size},
    "defaultdict": lambda size: defaultdict(int, key=size),
    "named tuple": lambda size: [Entry("x", size)],
    "dataclass": lambda size: Ballot("x", size),
}


class Holder(Node):
    shape: str
    held: Any
    marks: str = ""

    @action
    def grow(self, host):
        self.marks += "."
        self.held = SHAPES[self.shape](len(self.marks))


class Clock:
    def __init__(self):
        self.outbox = []
        self.ticks = 0

    def receive(self, sender, sent): ...

    def tick(self):
        self.ticks += 1


def _sizes_in_saved_run(scenario, is_early):
    proof = bounded_proof_of(
        check(always(scenario)(lambda world: True), by=state_sets(), max_worlds=9)
    )
    trace = trace_of(check(always(scenario)(is_early)))
    return [largest_size(trace, limit) for limit in proof.limits]


@pytest.mark.parametrize("shape", sized(["negative", "defaultdict", "dataclass"], SHAPES))
def test_a_size_is_read_from_a_saved_run(shape):
    def scenario():
        return World.of(Holder("a", shape, SHAPES[shape](0)))

    assert _sizes_in_saved_run(scenario, lambda world: len(world["a"].marks) < 5) == [5]


def test_a_size_is_read_from_a_connected_object():
    server = connect(lambda name, peers: Clock(), receive="receive", outbox="outbox", tick="tick")
    sizes = _sizes_in_saved_run(lambda: World.of(server("a")), lambda w: w["a"].impl.ticks < 5)
    assert sizes == [5]


@pytest.mark.parametrize(
    ("text", "path", "is_length", "size"),
    [
        ("[1, 7, <unchanged>, 3]", (ITEMS,), False, 7),
        ("[1, 7, <unchanged>, 3]", (), True, 3),
        ("{'a': 1, <unchanged>, 'z': 4}", (VALUES,), False, 4),
        ("[[1, 1, <unchanged>, 1, 1]]", (ITEMS,), True, 0),  # These may be two lists.
        ("[['a<unchanged>, b', 'c']]", (ITEMS,), True, 0),
        ("[&[1, 2], <self.log>]", (ITEMS,), True, 2),
        ("[True, Kind.A, Flags(9), '8', 7.5, -6]", (ITEMS,), False, 0),
        ("Entry(9, 9, 9)", ("term",), False, 0),  # The class has changed.
        ("[1, 2", (), True, 0),
        pytest.param("[" * 500 + "]" * 500, (), True, 0, id="too deep"),
    ],
)
def test_a_text_gives_only_the_sizes_that_are_certain(text, path, is_length, size):
    first = Step("world", "?", (("a.held", text),))
    trace = Trace("m:p", "m:s", (), "", "", "", first, ())
    limit = Limit("a", ("held", *path), "`held`", 1, is_length)
    limit = limit._replace(named_tuples=(("Entry", Entry._fields),))
    assert largest_size(trace, limit) == size
    assert largest_size(replace(trace, first=Step("world", "?", (("b.held", text),))), limit) == 0
