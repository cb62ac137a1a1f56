"""A simulation that starts in mid-run gives each pending timer the delay that it was set with."""

import pytest

from happysim import Node, Simulation, Timing, World, action, always, check, on

NS = 10**9


class Alarm(Node):
    """Rings 2 s after it is armed, and once more after another 50 s."""

    is_armed: bool = False
    rings: int = 0

    @action(when=lambda self: not self.is_armed)
    def arm(self, host):
        self.is_armed = True
        host.set_timer("ring", seconds=2)

    @on.timer("ring")
    def ring(self, host):
        self.rings += 1
        if self.rings == 1:
            host.set_timer("ring", seconds=50)


def armed(timing=None):
    return World.of(Alarm("a"), timing=timing).after("act a arm")


def seconds_of_rings(world):
    return [step.at / NS for step in Simulation(world, trace=True).run(200).schedule]


def test_under_a_timing_a_later_step_does_not_change_the_timers_of_a_world():
    world = armed(Timing())
    after_first_ring = world.step("fire a ring")
    assert seconds_of_rings(world) == [2, 52]
    assert seconds_of_rings(after_first_ring) == [50]


@pytest.mark.parametrize("is_searched_first", [False, True])
def test_an_earlier_search_does_not_change_the_timers_of_a_scenario(is_searched_first):
    prop = always(armed)(lambda world: world["a"].rings < 9)
    if is_searched_first:
        assert check(prop).holds
    assert seconds_of_rings(prop.scenario.worlds[""]) == [2, 52]
