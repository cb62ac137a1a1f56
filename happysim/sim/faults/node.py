"""Node faults: crashes, pauses, slowness, clock skew and drift, and upgrades.

An omitted node is drawn at random. An amount may be a range, `(low, high)`, drawn each time.

A search is untimed, so it has no clock faults or slowness. There any timer may fire at any moment,
which covers the worst clock and the slowest node.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from happysim.content.prng import Random
from happysim.errors import ScenarioError
from happysim.model.node import Node
from happysim.sim.faults import Amount, End, Fault, FaultTarget, OfNode, exactly, grip
from happysim.sim.runtime.event_queue import NS
from happysim.sim.runtime.node import LiveNode

# -- being down, and standing still ---------------------------------------------------------------


@dataclass(frozen=True)
class Crash(OfNode):
    """A node goes down and loses what is not durable; the end restarts it.

    It is not injected if `down_max` nodes are down already. With `at` it falls between
    handlers. With `randomly` it may also come early and fall inside one, if that has a new outcome.
    """

    node: str = ""
    down_max: float = float("inf")
    interrupts: ClassVar[bool] = True

    def check(self, simulation: FaultTarget) -> None:
        super().check(simulation)
        if not isinstance(self.down_max, int | float):
            raise ScenarioError(
                f"Crash(down_max={self.down_max!r}): give a number of nodes; "
                "for several to crash, write a Crash for each"
            )

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        down = sum(not each.is_up for each in simulation.nodes)
        return super().drawn(simulation, random) if down < self.down_max else None

    def fits(self, node: LiveNode) -> bool:
        return node.is_up

    def begin(self, simulation: FaultTarget) -> End:
        simulation.crash(self.node)
        live = simulation.node(self.node, str(self))
        return grip(live, lambda: simulation.restart(self.node), is_plain=True)


@dataclass(frozen=True)
class Pause(OfNode):
    """A node stands still: what arrives waits, and timers ring late; the end lets it go on."""

    node: str = ""

    def fits(self, node: LiveNode) -> bool:
        return node.is_up and not node.is_held

    def begin(self, simulation: FaultTarget) -> End:
        simulation.pause(self.node)
        live = simulation.node(self.node, str(self))
        # One that is down does not stand still once it is up again: that is another process.
        nothing: End = lambda: None  # noqa: E731
        return grip(live, lambda: simulation.resume(self.node)) if live.is_held else nothing


# -- clocks --------------------------------------------------------------------------------------


def _turn(simulation: FaultTarget, node: str, jump_ns: int, wall: bool) -> None:
    """Let the clock of a node jump, or its wall clock alone."""
    if wall:
        simulation.set_wall_clock(node, jump_ns)
    else:
        simulation.turn_clock(node, jump_ns=jump_ns)


@dataclass(frozen=True)
class Skew(OfNode):
    """A node's clock is off by `offset` seconds; the end sets it right again.

    With `wall` that is its wall clock, `host.wall_time`, alone: `host.now` and its timers go on.
    """

    node: str = ""
    offset: Amount = (-1.0, 1.0)
    wall: bool = False
    amount: ClassVar[str] = "offset"

    def begin(self, simulation: FaultTarget) -> End:
        jump = round(exactly(self.offset) * NS)
        _turn(simulation, self.node, jump, self.wall)
        return lambda: _turn(simulation, self.node, -jump, self.wall)


@dataclass(frozen=True)
class Drift(OfNode):
    """A node's clock gains `rate` seconds a second (loses, where negative); the end stops that.

    What it has gained by then stays.
    """

    node: str = ""
    rate: Amount = (-0.01, 0.01)
    amount: ClassVar[str] = "rate"

    def check(self, simulation: FaultTarget) -> None:
        super().check(simulation)
        lowest = self.rate[0] if isinstance(self.rate, tuple) else self.rate
        if lowest <= -1:
            raise ScenarioError(
                f"Drift(rate={self.rate!r}): a clock loses less than a second a second; "
                "FreezeClock lets it stand still"
            )

    def begin(self, simulation: FaultTarget) -> End:
        rate = exactly(self.rate)
        simulation.turn_clock(self.node, drift_more=rate)
        return lambda: simulation.turn_clock(self.node, drift_more=-rate)


@dataclass(frozen=True)
class Jump(OfNode):
    """A node's clock jumps by `seconds`, forwards or back. Nothing takes that back.

    With `wall` that is its wall clock, `host.wall_time`, alone: somebody has set it.
    """

    node: str = ""
    seconds: Amount = (-1.0, 1.0)
    wall: bool = False
    amount: ClassVar[str] = "seconds"

    def begin(self, simulation: FaultTarget) -> End:
        _turn(simulation, self.node, round(exactly(self.seconds) * NS), self.wall)
        return lambda: None


@dataclass(frozen=True)
class FreezeClock(OfNode):
    """A node's clock stands still, and its timers with it; the end lets it go on from there."""

    node: str = ""

    def begin(self, simulation: FaultTarget) -> End:
        simulation.turn_clock(self.node, stops=1)
        return lambda: simulation.turn_clock(self.node, stops=-1)


# -- slowness ------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Slow(OfNode):
    """Every handler of a node takes `seconds` longer.

    What arrives meanwhile waits in a queue, what a handler sends leaves when it ends, and timers
    ring late but ring. Two of these add up.
    """

    node: str = ""
    seconds: Amount = (0.01, 0.1)
    amount: ClassVar[str] = "seconds"
    least: ClassVar[float | None] = 0

    def begin(self, simulation: FaultTarget) -> End:
        lag = round(exactly(self.seconds) * NS)
        simulation.slow(self.node, lag)
        return lambda: simulation.slow(self.node, -lag)


# -- rolling upgrades ----------------------------------------------------------------------------


@dataclass(frozen=True)
class Upgrade(OfNode):
    """A node goes down; the end restarts it as a node of the class `to`, with its durable fields.

    The world says which upgrades there may be: `Faults(crashes=1, upgrades=(("n1", RaftV2),))`.
    """

    node: str = ""
    to: type[Node] = Node

    def check(self, simulation: FaultTarget) -> None:
        super().check(simulation)
        nodes = [simulation.node(self.node, "Upgrade")] if self.node else simulation.nodes
        if not any(self.fits(node) for node in nodes):
            raise ScenarioError(
                f"Upgrade(to={self.to.__name__}): give the world of this run "
                f"Faults(crashes=1, upgrades=(({nodes[0].name!r}, {self.to.__name__}),))"
            )

    def fits(self, node: LiveNode) -> bool:
        """True where this upgrade still lies before the node."""
        return node.is_up and any(each.kind is self.to for each in node.upgrades_left)

    def begin(self, simulation: FaultTarget) -> End:
        simulation.crash(self.node)
        live = simulation.node(self.node, "Upgrade")

        def restart() -> None:
            if any(each.kind is self.to for each in live.upgrades_left):
                simulation.upgrade(self.node, self.to)
            else:
                simulation.restart(self.node)

        return grip(live, restart)
