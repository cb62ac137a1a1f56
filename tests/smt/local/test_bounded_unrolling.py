"""Bounded unrolling is sound: no run within the step limit takes a step that was pruned."""

from __future__ import annotations

import operator
import sys
from typing import NamedTuple

import pytest

from happysim import Choice, Host, Node, Random, World, action, on
from happysim.model.choice import Kind
from happysim.smt.local.bounded_unrolling import edges_within_reach, steps_min, unroll_bounded
from happysim.smt.local.closure import RAISED, Closure, build_closure
from happysim.smt.local.step_bounds import EndVertices, LowerBound
from happysim.smt.local.unrolling import UnrolledGraph
from properties.support.sizes import sized
from tests.smt.random_protocols import lively, walk
from tests.support.nodes import Ping

SEEDS = range(10)


class LocalStep(NamedTuple):
    """A step of process `slot` between two local states, given by number."""

    slot: int
    source: int
    target: int


def ends_at(closure: Closure, states: list[int]) -> EndVertices:
    return tuple(
        frozenset(v for v, vertex in enumerate(graph.vertices) if vertex.state == state)
        for graph, state in zip(closure.graphs, states, strict=True)
    )


def local_steps(world: World, schedule: list[Choice]) -> tuple[list[LocalStep], World]:
    """Return the local step of each choice in `schedule`, and the final world."""
    made = []
    for choice in schedule:
        world, before = world.step(choice), world
        if choice.kind in (Kind.DROP, Kind.DUPLICATE):
            continue
        slot = world.tables.names.index(choice.node)
        made.append(LocalStep(slot, before.state_number(slot), world.state_number(slot)))
    return made, world


def is_there(closure: Closure, slot: int, unrolled: UnrolledGraph, taken: list[LocalStep]) -> bool:
    """Return whether the steps of process `slot` are a path whose floors do not exceed `taken`.

    A step that changes no state may be missing from the closure.
    """
    counts = [sum(step.slot == each for step in taken) for each in range(len(closure.graphs))]
    states = [closure.graphs[slot].vertices[vertex].state for vertex in unrolled.vertex]
    leaving: dict[int, list[int]] = {}
    for arc, floor in zip(unrolled.arcs, unrolled.floors, strict=True):
        if arc.target != RAISED and all(map(operator.le, floor, counts)):
            leaving.setdefault(arc.source, []).append(arc.target)
    at = {0}
    for step in taken:
        if step.slot == slot:
            reached = {there for here in at for there in leaving.get(here, ())}
            stayed = at if step.source == step.target else set()
            at = stayed | {copy for copy in reached if states[copy] == step.target}
    return bool(at)


@pytest.mark.slow
@pytest.mark.parametrize("vectors", [1, 6])
def test_bounded_unrolling_keeps_every_random_run(
    vectors: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This also holds if the run's end is one of several, and if bounds are merged."""
    monkeypatch.setattr(sys.modules["happysim.smt.local.step_bounds"], "_VECTORS_MAX", vectors)
    steps_seen = left_out = 0
    for seed in [*SEEDS][:: sized(2, 1)]:
        start = lively(seed, "unordered")
        slots = range(len(start.cells))
        closure = build_closure(start)
        schedule, _ = walk(start, seed, 9)
        taken, world = local_steps(start, schedule)
        most = len(schedule)
        states = [world.state_number(slot) for slot in slots]
        random = Random(seed)
        # One process has the same end in both, so that its bounds must cover both.
        other = [random.choice(list(space)) for space in closure.space]
        other[seed % len(other)] = states[seed % len(other)]
        ends = [ends_at(closure, other), ends_at(closure, states)]
        assert steps_min(closure, ends[1:]) <= most
        kept = edges_within_reach(closure, ends, most)
        unrolled = unroll_bounded(closure, ends, most)
        assert kept is not None, seed
        assert unrolled is not None, seed
        for slot in slots:
            vertices = closure.graphs[slot].vertices
            pairs = {
                (vertices[edge.source].state, vertices[edge.target].state)
                for edge in kept[slot]
                if edge.target != RAISED
            }
            changes = {step[1:] for step in taken if step.slot == slot}
            assert {pair for pair in changes if pair[0] != pair[1]} <= pairs, seed
            assert is_there(closure, slot, unrolled[slot], taken), seed
            left_out += len(kept[slot]) < len(closure.graphs[slot].edges)
        steps_seen += len(taken)
    assert steps_seen > sized(20, 40)
    assert left_out > sized(3, 6)


class Walker(Node):
    """Reaches place 5 in one jump, or by a long way on which it sends a ping."""

    place: int = 0

    @action(when=lambda self: self.place == 0)
    def jump(self, host: Host) -> None:
        self.place = 5

    @action(when=lambda self: self.place < 6)
    def go(self, host: Host) -> None:
        self.place += 1
        if self.place == 4:
            host.send("ear", Ping())


SAID = "Ping(value=0)"


class Ear(Node):
    heard: bool = False

    @on(Ping)
    def hear(self, host: Host, sender: str, ping: Ping) -> None:
        self.heard = True


def test_a_step_is_kept_at_depths_beyond_its_minimum() -> None:
    """The shortest path to the last place has two steps, but the one that sends has six."""
    start = World.of(Walker("walker"), Ear("ear"))
    act, hear = Choice(Kind.ACT, "walker", what="go"), Choice(Kind.DELIVER, "ear", "walker", SAID)
    schedule = [*[act] * 6, hear]
    taken, world = local_steps(start, schedule)
    closure = build_closure(start)
    ends = [ends_at(closure, [world.state_number(slot) for slot in range(2)])]
    assert unroll_bounded(closure, ends, 6) is None
    unrolled = unroll_bounded(closure, ends, 7)
    assert unrolled is not None
    assert all(is_there(closure, slot, unrolled[slot], taken) for slot in range(2))


def test_a_lower_bound_stays_below_every_added_vector() -> None:
    random = Random(1)
    for _ in range(100):
        bound, added = LowerBound(), []
        for _ in range(30):
            vector = tuple(random.below(5) for _ in range(4))
            added.append(vector)
            bound.add(vector)
        for vector in added:
            assert any(
                all(a <= b for a, b in zip(each, vector, strict=True)) for each in bound.vectors
            )
        assert len(bound.vectors) <= 6
