"""Tiny guided runs, which reach the rules for faults, patient timers and quiescence."""

from __future__ import annotations

import pytest

from happysim import Faults, Node, World, durable, message, on, quiescent
from happysim.kernel.switch import VARIABLE
from happysim.search.guided.episode import Limits, Plan
from happysim.search.guided.model import FLOODING, PLAIN, REDELIVERIES
from happysim.spec.scenario import Bounds
from tests.search.guided.protocols import NETWORKS
from tests.support.kernels import needs_native, one_kernel

pytestmark = [one_kernel, needs_native]


@message
class Level:
    value: int


@message
class Seen:
    value: int


class Gauge(Node):
    """Rises twice, and repeats its level while it `gossips`. A late `Seen` changes it again."""

    gossips: bool = False
    level: int = durable(0)
    confirmed: int = 0

    def on_start(self, host):
        host.set_timer("rise", 1.0)
        if self.gossips:
            host.set_timer("repeat", 1.0)

    @on.timer("rise")
    def rise(self, host):
        self.level, self.confirmed = self.level + 1, 0
        host.broadcast(Level(self.level))
        if self.level < 2:
            host.set_timer("rise", 1.0)

    @on.timer("repeat")
    def repeat(self, host):
        host.broadcast(Level(self.level))
        host.set_timer("repeat", 1.0)

    @on(Level)
    def hear(self, host, sender, level):
        self.level = max(self.level, level.value)
        host.reply(Seen(level.value))

    @on(Seen)
    def confirm(self, host, sender, seen):
        self.confirmed = seen.value


def runs_of(style, network, faults, is_patient):
    def gauges():
        nodes = [Gauge(name, gossips=style != PLAIN and name == "a") for name in "ab"]
        return World.of(*nodes, network=NETWORKS[network](), faults=faults)

    prop = quiescent(gauges)(lambda world: world["a"].level >= 0)
    patience = (lambda timer: True) if is_patient else None
    properties = [prop] if style == PLAIN else []
    plan = Plan(prop.scenario, properties, Bounds(uses_up=True), 1, None, True, patience)
    episode, runs = plan.episode(style, Limits()), []
    for _ in range(6 if network == "duplicating" else 14):
        episode.run()
        runs.append((episode.model.schedule(episode.runs.steps()), episode.runs.counts()))
    return runs, episode.search.starts[""], type(episode.runs)


@pytest.mark.parametrize(
    ("style", "network", "faults", "is_patient"),
    [
        (PLAIN, "unordered", Faults(partitions=1, crashes=1), False),
        (PLAIN, "ordered", Faults(crashes=2, duplicates=1), False),
        (PLAIN, "unordered", Faults(drops=2), True),
        (PLAIN, "duplicating", Faults(drops=2), True),
        (REDELIVERIES, "unordered", Faults(drops=1, duplicates=1), False),
        (FLOODING, "unordered", Faults(), False),
        (FLOODING, "ordered", Faults(drops=1), False),
    ],
)
def test_both_kernels_make_the_same_runs_and_a_world_can_take_them(
    style, network, faults, is_patient, monkeypatch
):
    native, world, native_class = runs_of(style, network, faults, is_patient)
    monkeypatch.setenv(VARIABLE, "reference")
    reference, _, reference_class = runs_of(style, network, faults, is_patient)
    assert native_class is not reference_class
    assert reference == native
    longest = max((schedule for schedule, _ in native), key=len)
    assert world.after(*longest)["a"].level > 0
