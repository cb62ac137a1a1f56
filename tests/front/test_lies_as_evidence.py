"""A sample counts the lies of a Byzantine node among its faults."""

from __future__ import annotations

import pytest

from tests.support.tables import slow_case

MODEL = """
from happysim import Node, Timing, World, always, message, on
from happysim.faults import byzantine

@message
class Beat:
    number: int

class Member(Node):
    beats: int = 0

    def on_start(self, host):
        host.set_timer("beat")

    @on.timer("beat")
    def beat(self, host):
        self.beats += 1
        host.broadcast(Beat(self.beats))
        host.set_timer("beat")

    @on(Beat)
    def hear(self, host, sender, beat): ...

def pair():
    return World.of(byzantine(Member, {lies})("a"), Member("b"), timing={timing})

@always(pair)
def counts_up(world):
    return world["b"].beats >= 0
"""
LIED = "faults injected: Byzantine lies"


@pytest.mark.parametrize(
    ("lies", "timing", "expected"),
    [
        slow_case("equivocates=1", None, LIED),
        ("traitor=True", None, LIED),
        slow_case("silent=1", "Timing()", LIED),
        ("equivocates=1, mutate=lambda beat, to: None", None, "no fault was injected"),
    ],
)
def test_a_sample_says_whether_a_node_has_lied(project, lies, timing, expected):
    project.write("p.py", MODEL.format(lies=lies, timing=timing))
    said = project.run("check", "p.py", "--workers", "1", "--budget", "0.03", "-v")
    assert expected in " ".join(said.out.split())
