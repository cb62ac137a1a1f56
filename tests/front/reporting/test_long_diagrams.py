"""What a diagram leaves out of a long run, and what it never cuts off."""

from __future__ import annotations

import re

from happysim import Node, World, always, at, check, on, show, simulated
from happysim.faults import Crash


class Ticker(Node):
    ticks: int = 0

    def on_start(self, host):
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host):
        self.ticks += 1
        host.set_timer("tick", seconds=1)


def ticking() -> World:
    return World.of(Ticker("a"))


@always(ticking)
def stays_up(world):
    return world["a"].is_up


def numbers_in(diagram: str) -> list[int]:
    return [int(each) for each in re.findall(r"^[ x] +(\d+) ", diagram, re.MULTILINE)]


def test_a_long_stretch_before_a_fault_is_folded_unless_lines_stand_below_a_step() -> None:
    verdict = check(stays_up, by=simulated(faults=[at(30.5, Crash("a"))]))
    assert numbers_in(show(verdict, ascii=True)) == [*range(5), *range(25, 32)]
    assert numbers_in(show(verdict, ascii=True, fold=False)) == [*range(32)]
    drawn = show(verdict, ascii=True, width=40, below={10: ["Z" * 100]})
    assert (10 in numbers_in(drawn), drawn.count("Z")) == (True, 100)
