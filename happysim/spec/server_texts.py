"""The values of a suite's accessors as texts, which are cached with each state of a program."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from happysim.spec.evidence import RunObserver
from happysim.worlds.world import World

Read = Callable[[Any], dict[str, str]]


def server_texts(read: Read, world: World, name: str) -> dict[str, str]:
    """Return what `read` gives for the program `name`, cached by its state. A node has no texts."""
    program: Any = world[name] if name in world.node_classes else None
    if not hasattr(program, "happysim_local"):
        return {}
    results = program.happysim_local().results
    if read not in results:
        results[read] = read(program)
    texts: dict[str, str] = results[read]
    return texts


class ServerReader(RunObserver):
    """Calls `server_texts` for each program after each step of a simulation."""

    def __init__(self, read: Read) -> None:
        super().__init__(())
        self._read = read

    def step(self, world: Any) -> None:
        for name in world.names:
            server_texts(self._read, world, name)
