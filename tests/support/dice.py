"""A die whose rare rolls a few runs miss, and the jobs of a long check find."""

from happysim import Node, World, always, bounded, on, simulated


class Die(Node):
    rolls: tuple = ()

    def on_start(self, host):
        host.set_timer("roll", seconds=1)

    @on.timer("roll")
    def roll(self, host):
        self.rolls += (host.choose(range(6)),)
        host.set_timer("roll", seconds=1)


@bounded(by=simulated(runs=1, until=3.5), unknown_passes=True)
def three_rolls():
    return World.of(Die("die"))


@always(three_rolls)
def no_triple_five(world):
    return world["die"].rolls != (5, 5, 5)


@always(three_rolls)
def no_straight(world):
    return world["die"].rolls != (1, 2, 3)


@bounded(by=simulated(runs=1, until=1.5), unknown_passes=True)
def one_roll():
    return World.of(Die("die"))


@always(one_roll)
def in_range(world):
    return max(world["die"].rolls, default=0) < 6
