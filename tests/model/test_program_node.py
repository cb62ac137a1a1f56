"""The engine asks only `ProgramNode`s about programs."""

from __future__ import annotations

from happysim import Node, World
from happysim.trace.render.program_steps import columns_of


class Delegating(Node):
    settings: dict[str, int] = {"size": 3}

    def __getattr__(self, name):
        if name.startswith("_"):
            raise AttributeError(name)
        return self.settings[name]


def test_a_node_with_its_own_getattr_is_not_asked_for_its_programs():
    assert columns_of(World.of(Delegating("a"))) == ("a",)
