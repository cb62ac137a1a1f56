"""Reads the accessors of a suite while a run is followed, so that its diagram needs no replay."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from happysim.model.choice import Choice
from happysim.search.run_checker import RunChecker
from happysim.worlds.world import World

_Read = Callable[[Any], dict[str, str]]


def server_texts(read: _Read, world: World, name: str) -> dict[str, str]:
    """Return what `read` gives for the program `name`, cached by its state. A node has no texts."""
    program: Any = world[name] if name in world.node_classes else None
    if not hasattr(program, "happysim_local"):
        return {}
    results = program.happysim_local().results
    if read not in results:
        results[read] = read(program)
    texts: dict[str, str] = results[read]
    return texts


@dataclass
class ReadingServers(RunChecker):
    """Checks a run with `checker`, and calls `server_texts` after each step."""

    checker: RunChecker
    read: _Read

    def first(self, world: World) -> str | None:
        return self.checker.first(world)

    def step(self, before: World, choice: Choice, after: World) -> str | None:
        wrong = self.checker.step(before, choice, after)
        server_texts(self.read, after, choice.node)
        return wrong

    def last(self, world: World) -> str | None:
        return self.checker.last(world)
