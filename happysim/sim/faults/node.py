"""Node faults: crashes, pauses, slowness, clock skew and drift, and upgrades.

An omitted node is drawn at random. An amount may be a range, `(low, high)`, drawn each time.

A search is untimed, so it has no clock faults or slowness. There any timer may fire at any moment,
which covers the worst clock and the slowest node.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from happysim.content.prng import Random
from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.model.node import Node
from happysim.sim.faults import Amount, End, Fault, FaultTarget, OfNode, exactly, hold_node
from happysim.sim.runtime.event_queue import NS
from happysim.sim.runtime.node import LiveNode

# -- crashes and pauses --------------------------------------------------------------------------


@explained
@dataclass(frozen=True)
class Crash(OfNode):
    """Crash a node, which loses all fields that are not durable. It restarts when the fault ends.

    With `at`, the crash falls between handlers. With `randomly`, every other crash may come early
    and fall inside a handler, if that has a different outcome. In a run without simulated disks,
    only the next 32 handler calls are considered for that.

    In a search this fault is `Faults(crashes=..., restarts=..., partial_sends=...)`.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
        down_max: The crash is skipped if this many nodes are already down.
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
        return hold_node(live, lambda: simulation.restart(self.node), is_plain=True)


@explained
@dataclass(frozen=True)
class Pause(OfNode):
    """Pause a node until the fault ends, as a GC pause or a suspended virtual machine does.

    Messages wait and timers fire late, but none is lost. A search needs no budget for this, because
    it can delay any step.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
    """

    node: str = ""

    def fits(self, node: LiveNode) -> bool:
        return node.is_up and not node.is_paused

    def begin(self, simulation: FaultTarget) -> End:
        simulation.pause(self.node)
        live = simulation.node(self.node, str(self))
        # Pausing a crashed node has no effect: it restarts as a new process.
        nothing: End = lambda: None  # noqa: E731
        return hold_node(live, lambda: simulation.resume(self.node)) if live.is_paused else nothing


# -- clocks --------------------------------------------------------------------------------------


def _shift_clock(simulation: FaultTarget, node: str, jump_ns: int, wall: bool) -> None:
    """Move the clock of `node` by `jump_ns`; with `wall`, only its wall clock."""
    if wall:
        simulation.set_wall_clock(node, jump_ns)
    else:
        simulation.turn_clock(node, jump_ns=jump_ns)


@explained
@dataclass(frozen=True)
class Skew(OfNode):
    """Clock skew: offset a node's clock until the fault ends.

    A search has no clock faults, because there any timer may fire at any moment.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
        offset: The offset in seconds, or a `(low, high)` range to draw it from.
        wall: If true, only `host.wall_seconds` changes, not `host.now_seconds` or the timers.
    """

    node: str = ""
    offset: Amount = (-1.0, 1.0)
    wall: bool = False
    amount: ClassVar[str] = "offset"

    def begin(self, simulation: FaultTarget) -> End:
        jump = round(exactly(self.offset) * NS)
        _shift_clock(simulation, self.node, jump, self.wall)
        return lambda: _shift_clock(simulation, self.node, -jump, self.wall)


@explained
@dataclass(frozen=True)
class Drift(OfNode):
    """Clock drift: make a node's clock, and so its timers, run fast or slow until the fault ends.

    The offset that has built up by then remains.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
        rate: The seconds gained per second, or a `(low, high)` range to draw from. It is negative
            for a slow clock, and must be above -1.
    """

    node: str = ""
    rate: Amount = (-0.01, 0.01)
    amount: ClassVar[str] = "rate"

    def check(self, simulation: FaultTarget) -> None:
        super().check(simulation)
        lowest = self.rate[0] if isinstance(self.rate, tuple) else self.rate
        if lowest <= -1:
            raise ScenarioError(
                f"Drift(rate={self.rate!r}): the rate must be above -1; "
                "use FreezeClock to stop a clock"
            )

    def begin(self, simulation: FaultTarget) -> End:
        rate = exactly(self.rate)
        simulation.turn_clock(self.node, drift_more=rate)
        return lambda: simulation.turn_clock(self.node, drift_more=-rate)


@dataclass(frozen=True)
class Jump(OfNode):
    """Make a node's clock jump forwards or backwards. The end of the fault does not undo it.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
        seconds: The size of the jump, or a `(low, high)` range to draw it from.
        wall: If true, only `host.wall_seconds` changes, not `host.now_seconds` or the timers.
    """

    node: str = ""
    seconds: Amount = (-1.0, 1.0)
    wall: bool = False
    amount: ClassVar[str] = "seconds"

    def begin(self, simulation: FaultTarget) -> End:
        _shift_clock(simulation, self.node, round(exactly(self.seconds) * NS), self.wall)
        return lambda: None


@dataclass(frozen=True)
class FreezeClock(OfNode):
    """Stop a node's clock, and so its timers. When the fault ends, it continues from that reading.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
    """

    node: str = ""

    def begin(self, simulation: FaultTarget) -> End:
        simulation.turn_clock(self.node, stops=1)
        return lambda: simulation.turn_clock(self.node, stops=-1)


# -- slowness ------------------------------------------------------------------------------------


@explained
@dataclass(frozen=True)
class Slow(OfNode):
    """Make every handler of a node take longer, until the fault ends.

    Messages queue while the node is busy, a handler's messages leave when it finishes, and timers
    fire late. The delays of overlapping faults add up.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
        seconds: The extra time per handler, or a `(low, high)` range to draw it from once.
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
    """Rolling upgrade: crash a node, and restart it as another class when the fault ends.

    It keeps its durable fields. The world must declare the upgrade: `Faults(crashes=1,
    upgrades=(("n1", RaftV2),))`.

    Attributes:
        node: The name of the node. If empty, one is drawn each time.
        to: The new node class.
    """

    node: str = ""
    to: type[Node] = Node

    def check(self, simulation: FaultTarget) -> None:
        super().check(simulation)
        nodes = [simulation.node(self.node, "Upgrade")] if self.node else simulation.nodes
        if not any(self._is_declared(node) for node in nodes):
            raise ScenarioError(
                f"Upgrade(to={self.to.__name__}): give the world of this run "
                f"Faults(crashes=1, upgrades=(({nodes[0].name!r}, {self.to.__name__}),))"
            )

    def fits(self, node: LiveNode) -> bool:
        """Return whether `node` is up and can still be upgraded to this class."""
        return node.is_up and self._is_declared(node)

    def _is_declared(self, node: LiveNode) -> bool:
        return any(upgrade.kind is self.to for upgrade in node.upgrades_left)

    def begin(self, simulation: FaultTarget) -> End:
        simulation.crash(self.node)
        live = simulation.node(self.node, "Upgrade")

        def restart() -> None:
            if self._is_declared(live):
                simulation.upgrade(self.node, self.to)
            else:
                simulation.restart(self.node)

        return hold_node(live, restart)
