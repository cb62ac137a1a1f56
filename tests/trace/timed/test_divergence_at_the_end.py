"""A guided replay checks `converges` where the recorded run ends, before updates hide it."""

from __future__ import annotations

from happysim import Node, World, action, check, simulated
from happysim.invariants import converges
from happysim.trace.file.record import trace_of
from happysim.trace.timed.guided import guide_of, guided_replay
from happysim.trace.timed.shrink import shrink_in_time


class Loner(Node):
    value: int = 0

    @action(when=lambda self: self.value < 3)
    def add(self, host):
        self.value += 1


def loners():
    return World.of(Loner("a"), Loner("b"))


_agree = converges(loners, value="value", updates="add")


def test_a_shrunk_run_fails_at_its_last_step() -> None:
    shrunk = shrink_in_time(check(_agree, by=simulated(until=5, runs=1, workers=1)))
    assert len(shrunk.schedule) == 1
    world = shrunk.of.scenario.worlds[""]
    replayed = guided_replay(world, shrunk.of, guide_of(trace_of(shrunk), world), shrunk.course)
    assert replayed.wrong is not None
    assert replayed.schedule == shrunk.schedule
