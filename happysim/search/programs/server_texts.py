"""Reads the accessors of a suite while a run is followed, so that its diagram needs no replay."""

from __future__ import annotations

from dataclasses import dataclass

from happysim.model.choice import Choice
from happysim.search.run_checker import RunChecker
from happysim.spec.server_texts import Read, server_texts
from happysim.worlds.world import World


@dataclass
class ReadingServers(RunChecker):
    """Checks a run with `checker`, and calls `server_texts` after each step."""

    checker: RunChecker
    read: Read

    def first(self, world: World) -> str | None:
        return self.checker.first(world)

    def step(self, before: World, choice: Choice, after: World) -> str | None:
        wrong = self.checker.step(before, choice, after)
        server_texts(self.read, after, choice.node)
        return wrong

    def last(self, world: World) -> str | None:
        return self.checker.last(world)
