"""The diagram of a stall does not blame a message that is still to arrive."""

import pytest

from benchmarks.planted.endless_retries import Ask
from happysim import Node, Timing, World, check, eventual_synchrony, eventually, on, show, shrink


class Counter(Node):
    count: int = 0

    def on_start(self, host):
        self.ask(host)

    @on.timer("ask")
    def ask(self, host):
        host.broadcast(Ask())
        host.set_timer("ask", seconds=1)

    @on(Ask)
    def hear(self, host, sender, ask):
        self.count += 1


@pytest.mark.slow
def test_a_timed_run_without_faults_has_lost_nothing():
    world = World.of(Counter("a"), Counter("b"), timing=Timing(latency=(0, 0.1)))
    prop = eventually(world, fair=eventual_synchrony())(lambda world: world["a"].count < 0)
    assert "still in flight to a, b: Ask()" in show(shrink(check(prop)))
