"""The path from `explore` to a kernel: its depth, and the lists of searchers that take turns."""

from __future__ import annotations

import inspect
import sys
import traceback
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from happysim import Host, Node, World, action, always, bfs, check, eventually, explore
from happysim.search.exhaustive.traversal import Traversal
from happysim.search.interleaved.interleaving import Entry, Interleaving
from happysim.search.liveness import graph_search

FRAMES_MAX = 9


class Counter(Node):
    count: int = 0

    @action
    def add(self, host: Host) -> None:
        self.count += 1


def counters() -> World:
    return World.of(Counter("a"), Counter("b"))


@always(counters)
def is_never_negative(world: World) -> bool:
    return bool(world["a"].count >= 0)


@eventually(counters)
def becomes_negative(world: World) -> bool:
    return bool(world["a"].count < 0)


def recording(function: Callable[..., Any], stacks: list[list[str]]) -> Callable[..., Any]:
    """Wrap `function`, to add the names of the frames from `explore` to its own to `stacks`."""

    def recorded(*arguments: Any) -> Any:
        codes = [frame.f_code for frame, _ in traceback.walk_stack(sys._getframe())]
        stacks.append(
            [each.co_name for each in codes[codes.index(inspect.unwrap(explore).__code__) :: -1]]
        )
        return function(*arguments)

    return recorded


@pytest.mark.parametrize("by", [None, bfs()], ids=["default", "bfs"])
@pytest.mark.parametrize("properties", [[], [is_never_negative]], ids=["counting", "invariant"])
def test_the_kernel_is_at_most_nine_frames_deep(monkeypatch, by, properties) -> None:
    stacks: list[list[str]] = []
    monkeypatch.setattr(Traversal, "advance", recording(Traversal.advance, stacks))
    explore(counters, *properties, by=by, max_worlds=20)
    assert len(deepest := max(stacks, key=len)) <= FRAMES_MAX, deepest


@pytest.mark.parametrize("by", [None, bfs()], ids=["default", "bfs"])
def test_the_liveness_explorer_is_at_most_nine_frames_deep(monkeypatch, by) -> None:
    stacks: list[list[str]] = []

    def explorer_of(*arguments: Any) -> Any:
        explorer = real(*arguments)
        explorer.expand = recording(explorer.expand, stacks)
        return explorer

    real = graph_search.explorer_of
    monkeypatch.setattr(graph_search, "explorer_of", explorer_of)
    explore(counters, becomes_negative, by=by, max_worlds=20)
    assert len(deepest := max(stacks, key=len)) <= FRAMES_MAX, deepest


class Idle:
    """A `Sampler` that finds nothing, and records the work that it is given."""

    runs, budget_work, summary, outlook, notes = 0, 0, "", "", ()

    def __init__(self) -> None:
        self.found, self.handlers, self.given = {}, {}, []

    def advance(self, work: int) -> Iterator[None]:
        self.given.append(work)
        yield


def test_one_more_entry_of_the_portfolio_gets_a_turn_at_each_pause(monkeypatch) -> None:
    idle = Idle()
    monkeypatch.setattr(Interleaving, "entries", [Entry(lambda: idle, lambda at: at.expanded)])
    assert check(is_never_negative, max_worlds=21).unknown
    assert idle.given == [2, 3, 4, 5, 7, 9, 12, 15]
