"""A simulation doubts a monitor that keeps live state, where a search would give it a copy."""

from __future__ import annotations

import copy

import pytest

from happysim import Node, World, check, monitor, on, simulated


class Log(Node):
    entries: list[int] = []

    def on_start(self, host):
        self.entries.append(1)
        host.set_timer("cut")

    @on.timer("cut")
    def cut(self, host):
        self.entries.clear()


@pytest.mark.parametrize("part", [lambda node: node, lambda node: node.entries])
@pytest.mark.parametrize("copies", [False, True])
def test_a_monitor_finds_the_violation_or_has_a_doubt(part, copies):
    @monitor(World.of(Log("a")))
    class OnlyGrows:
        def __init__(self):
            self.last = {}

        def __call__(self, world, name):
            before = self.last.get(name, [])
            self.last[name] = copy.deepcopy(part(world[name])) if copies else part(world[name])
            return len(world[name].entries) >= len(getattr(before, "entries", before))

    verdict = check(OnlyGrows, by=simulated(until=5))
    assert verdict.broken == copies
    assert any("keep copy.deepcopy" in note.answer for note in verdict.notes) != copies
