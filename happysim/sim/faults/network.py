"""Network faults: partitions, clogged links, reset connections, echoes and degraded links.

A partition drops the messages that are crossing it and those sent across it later. If several cut
one link, it works again once the last has healed. An ordered link without `drops` holds them back.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from happysim.content.prng import Random
from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.model.fault_steps import links_across, links_across_ring, links_text
from happysim.model.link import Link
from happysim.sim.faults import End, Fault, FaultTarget
from happysim.sim.runtime.event_queue import ns_of

Pairs = list[tuple[str, str]]


def _shuffled(simulation: FaultTarget, random: Random) -> list[str]:
    names = [each.name for each in simulation.nodes]
    random.shuffle(names)
    return names


@dataclass(frozen=True)
class OfRoute:
    """The base class of faults that affect the messages from one process to another."""

    source: str = ""
    target: str = ""

    def check(self, simulation: FaultTarget) -> None:
        if self.source or self.target:
            simulation.check_names([self.source, self.target], str(self))

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        if self.source:
            return self
        names = [each.name for each in simulation.nodes]
        return self.aimed(simulation, random, random.choice(names)) if names else None

    def aimed(self, simulation: FaultTarget, random: Random, name: str) -> Fault | None:
        if self.source:
            return self
        others = [each.name for each in simulation.nodes if each.name != name]
        if not others:
            return None
        ends = name, random.choice(others)
        source, target = ends if random.below(2) else ends[::-1]
        return replace(self, source=source, target=target)

    def begin(self, simulation: FaultTarget) -> End:
        raise NotImplementedError

    def spares(self, simulation: FaultTarget, names: Container[str]) -> bool:
        return not (self.source in names and self.target in names)


@explained
@dataclass(frozen=True)
class Clog(OfRoute):
    """Delay the messages on one link until the fault ends, and then release them in order.

    For many protocols a late message is worse than a lost one. A search needs no budget for this,
    because it can delay any message.

    Attributes:
        source: The sender. If both names are empty, two nodes are drawn each time.
        target: The receiver.
    """

    def begin(self, simulation: FaultTarget) -> End:
        simulation.clog(self.source, self.target)
        return lambda: simulation.release(self.source, self.target)


@dataclass(frozen=True)
class Echo(OfRoute):
    """Record the messages on one link, and deliver duplicates of them all when the fault ends.

    This tests how a receiver handles old messages. It does nothing on an ordered network. In a
    search this fault is `Faults(duplicates=...)`.

    Attributes:
        source: The sender. If both names are empty, two nodes are drawn each time.
        target: The receiver.
    """

    def begin(self, simulation: FaultTarget) -> End:
        simulation.echo(self.source, self.target)
        return lambda: simulation.replay(self.source, self.target)


@dataclass(frozen=True)
class Reset:
    """Reset the connection of two processes on a `tcp()` network, as in `Reset("c1", "lock")`.

    A prefix of its messages still arrives, perhaps late, and each end learns of the loss in its own
    time. The next send after that opens a new connection, so `lasting` has no effect. Nothing
    happens if the two have no connection. In a search this fault is `Faults(resets=...)`.

    Attributes:
        node: One end, a node or a client script. If empty, a connection is drawn each time.
        peer: The other end. If empty, one of the connections of `node` is drawn.
        among: If given, only connections between these names are drawn.
    """

    node: str = ""
    peer: str = ""
    among: tuple[str, ...] = field(default=(), kw_only=True)

    def check(self, simulation: FaultTarget) -> None:
        simulation.check_connections(str(self))
        if isinstance(self.among, str):
            raise ScenarioError(f"Reset(among={self.among!r}): give the names in a tuple")
        simulation.check_names([*self._ends, *self.among], str(self))
        nodes = [live.name for live in simulation.nodes]
        has_node = self.node in nodes or self.peer in nodes
        if len(self._ends) == 2 and (self.node == self.peer or not has_node):
            raise ScenarioError(f"{self}: a connection joins a node with another node or a client")

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        return self.aimed(simulation, random, "")

    def aimed(self, simulation: FaultTarget, random: Random, name: str) -> Fault | None:
        """For the engine: return the reset of a covered connection; if possible, of `name`."""
        covered = [step.nodes for step in simulation.possible_resets() if self.covers(step.nodes)]
        near = [ends for ends in covered if name in ends]
        return Reset(*random.choice(near or covered)) if covered else None

    def covers(self, ends: Sequence[str]) -> bool:
        """For the engine: return whether it may hit the connection between the two `ends`."""
        return set(self._ends) <= set(ends) <= set(self.among or ends)

    def begin(self, simulation: FaultTarget) -> End:
        simulation.reset(self.node, self.peer)
        return lambda: None

    def spares(self, simulation: FaultTarget, names: Container[str]) -> bool:
        return True  # It is over at once.

    @property
    def _ends(self) -> list[str]:
        return [name for name in (self.node, self.peer) if name]

    def __str__(self) -> str:
        return f"Reset({', '.join(map(repr, self._ends))})"


class Cut:
    """The base class of partitions, which are defined by the pairs of processes they separate."""

    def begin(self, simulation: FaultTarget) -> End:
        pairs, text = self.pairs(), str(self)
        simulation.cut(pairs, text)
        return lambda: simulation.mend(pairs, text)

    def spares(self, simulation: FaultTarget, names: Container[str]) -> bool:
        return not any(one in names and two in names for one, two in self.pairs())

    def pairs(self) -> Pairs:
        """Return the (sender, receiver) pairs whose messages are dropped."""
        raise NotImplementedError

    def __str__(self) -> str:
        return links_text(self.pairs())


@explained
@dataclass(frozen=True)
class Partition(Cut):
    """Network partition: drop the messages between sides, as in `Partition(["n1"], ["n2", "n3"])`.

    Messages in flight across it are lost too. On `tcp()`, and on `ordered()` without
    `drops`, nothing is lost: the messages that are sent across it wait until it heals. So do
    the bytes on a connection between programs.

    Processes that no side names can reach everyone. If several partitions cut a link, it works
    again when the last one heals. In a search this fault is `Faults(partitions=..., heals=...,
    splits=...)`, or `Faults(cuts=..., mends=...)` if one-way.

    Args:
        sides: Two or more lists of names. If omitted, the nodes are split in two at random each
            time.
        one_way: If true, the partition is asymmetric: only the messages from the first side to the
            others are lost.

    Raises:
        ScenarioError: If there is only one side, a side is empty, or a name is on two sides.
    """

    sides: tuple[tuple[str, ...], ...] = ()
    one_way: bool = False

    def __init__(self, *sides: Iterable[str], one_way: bool = False) -> None:
        for side in sides:
            if isinstance(side, str):
                raise ScenarioError(
                    f"Partition({side!r}): a side is a list of names; write Partition([{side!r}], "
                    "[...])"
                )
        object.__setattr__(self, "sides", tuple(tuple(side) for side in sides))
        object.__setattr__(self, "one_way", one_way)
        named = [name for side in self.sides for name in side]
        given = f"Partition({', '.join(str(list(side)) for side in self.sides)})"
        if self.sides and (len(self.sides) < 2 or not all(self.sides)):
            raise ScenarioError(
                f"{given}: a partition names at least two sides, none of them empty"
            )
        for name in named:
            if named.count(name) > 1:
                raise ScenarioError(f"{given}: {name!r} is on two sides")

    def check(self, simulation: FaultTarget) -> None:
        simulation.check_names([name for side in self.sides for name in side], str(self))

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        if self.sides:
            return self
        names = _shuffled(simulation, random)
        if len(names) < 2:
            return None
        at = 1 + random.below(len(names) - 1)
        return Partition(sorted(names[:at]), sorted(names[at:]), one_way=self.one_way)

    def aimed(self, simulation: FaultTarget, random: Random, name: str) -> Fault | None:
        """For the engine: return a partition that isolates `name`; any direction is drawn."""
        others = [each.name for each in simulation.nodes if each.name != name]
        if self.sides or not others:
            return self if self.sides else None
        sides = [name], others
        first, second = sides if random.below(2) else sides[::-1]
        return Partition(first, second, one_way=self.one_way)

    def outlast(self, simulation: FaultTarget, core: Sequence[str]) -> None:
        """For the engine: cut its links again, except among the healed `core` and the clients."""
        nodes = {each.name for each in simulation.nodes}
        healthy = {*core, *(name for name in simulation.processes if name not in nodes)}
        others = [pair for pair in self.pairs() if not healthy.issuperset(pair)]
        simulation.cut(others, f"{self}, but for {' '.join(core)}")

    def pairs(self) -> Pairs:
        """Return the (sender, receiver) pairs whose messages are dropped."""
        return links_across(self.sides, self.one_way)

    def __str__(self) -> str:
        arrow = " -> " if self.one_way else " | "
        return arrow.join(" ".join(side) for side in self.sides)


@dataclass(frozen=True)
class Bridge(Cut):
    """Partial partition: two sides can reach one bridge node, but not each other.

    For example, `Bridge("n3", ["n1"], ["n2"])`. Both sides may then see a majority.

    Args:
        bridge: The node that both sides reach. If no names are given, the bridge and the sides are
            drawn each time, which needs three nodes.
        sides: The lists of names that are cut off from each other.
    """

    bridge: str = ""
    sides: tuple[tuple[str, ...], ...] = ()

    def __init__(self, bridge: str = "", *sides: Iterable[str]) -> None:
        object.__setattr__(self, "bridge", bridge)
        object.__setattr__(self, "sides", Partition(*sides).sides)
        if bool(bridge) != bool(self.sides) or any(bridge in side for side in self.sides):
            raise ScenarioError(f"{self}: name the bridge, and two sides that it is not part of")

    def check(self, simulation: FaultTarget) -> None:
        names = [name for side in self.sides for name in side]
        simulation.check_names([*names, *([self.bridge] if self.bridge else [])], str(self))

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        if self.bridge:
            return self
        names = _shuffled(simulation, random)
        if len(names) < 3:
            return None
        half = (len(names) + 1) // 2
        return Bridge(names[0], sorted(names[1:half]), sorted(names[half:]))

    def pairs(self) -> Pairs:
        """Return the (sender, receiver) pairs whose messages are dropped."""
        return Partition(*self.sides).pairs()

    def __str__(self) -> str:
        return f"{' | '.join(' '.join(side) for side in self.sides)} but for {self.bridge}"


@dataclass(frozen=True)
class Ring(Cut):
    """Jepsen's majorities-ring partition: every node reaches a majority, but a different one.

    The nodes form a ring, and each reaches only its nearest neighbours on both sides. This needs at
    least four nodes.

    Attributes:
        order: The names in ring order. If empty, an order of all nodes is drawn each time.
    """

    order: tuple[str, ...] = ()

    def check(self, simulation: FaultTarget) -> None:
        if isinstance(self.order, str) or len(set(self.order)) < len(self.order):
            raise ScenarioError(f"Ring(order={self.order!r}): give the names in a tuple, each once")
        if 0 < len(self.order) < 4:
            raise ScenarioError(f"Ring(order={self.order!r}): a ring needs at least four nodes")
        simulation.check_names(self.order, str(self))

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        order = self.order or tuple(_shuffled(simulation, random))
        # With fewer than four nodes, every pair are neighbours.
        return Ring(order) if len(order) > 3 else None

    def pairs(self) -> Pairs:
        """Return the (sender, receiver) pairs whose messages are dropped."""
        return links_across_ring(self.order)

    def __str__(self) -> str:
        return f"ring {' '.join(self.order)}".strip()


@dataclass(frozen=True)
class Swizzle:
    """FoundationDB's swizzle-clogging: clog nodes one by one, then unclog them in another order.

    All links of a clogged node hold back their messages. The end of the fault releases any that are
    still clogged.

    Attributes:
        nodes: The nodes to clog. If empty, a subset is drawn each time.
        every: The seconds between one clog or release and the next.
    """

    nodes: tuple[str, ...] = ()
    every: float = 0.5

    def check(self, simulation: FaultTarget) -> None:
        if isinstance(self.nodes, str):
            raise ScenarioError(f"Swizzle({self.nodes!r}): give the names in a tuple")
        if not 0 < self.every < float("inf"):
            raise ScenarioError(f"Swizzle(every={self.every!r}): give seconds, more than 0")
        simulation.check_names(self.nodes, "Swizzle")

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        names = list(self.nodes) or _shuffled(simulation, random)
        if not self.nodes:
            names = names[: 1 + random.below(len(names))]
        random.shuffle(names)
        return Swizzle(tuple(names), self.every)

    def begin(self, simulation: FaultTarget) -> End:
        state = _ActiveSwizzle(simulation, self.nodes)
        state.schedule_next(ns_of(self.every))
        return state.end

    def spares(self, simulation: FaultTarget, names: Container[str]) -> bool:
        return not any(name in names for name in self.nodes)


class _ActiveSwizzle:
    """The state of an active `Swizzle`."""

    def __init__(self, simulation: FaultTarget, nodes: Sequence[str]) -> None:
        self.simulation = simulation
        self.to_clog = list(nodes)
        # Unclog in a different order: every second node first.
        self.to_open = [*nodes[1::2], *nodes[::2]]
        self.clogged: set[str] = set()

    def schedule_next(self, every: int, *_: Any) -> None:
        """Clog or unclog the next node, and schedule the following step."""
        if self.to_clog:
            name = self.to_clog.pop(0)
            self.clogged.add(name)
            for source, target in self._links(name):
                self.simulation.clog(source, target)
        elif self.to_open:
            self._open(self.to_open.pop(0))
        if self.to_clog or self.to_open:
            event_queue = self.simulation.event_queue
            event_queue.at(event_queue.now + every, self.schedule_next, every)

    def _links(self, name: str) -> Pairs:
        others = [each for each in self.simulation.processes if each != name]
        return [pair for other in others for pair in ((name, other), (other, name))]

    def _open(self, name: str) -> None:
        if name in self.clogged:
            self.clogged.remove(name)
            for source, target in self._links(name):
                self.simulation.release(source, target)

    def end(self) -> None:
        """Unclog all nodes."""
        self.to_clog, self.to_open = [], []
        for name in sorted(self.clogged):
            self._open(name)


@explained
@dataclass(frozen=True)
class Degrade:
    """Give one link other latency, loss, duplication, reordering or bandwidth until the fault ends.

    If several overlap, the latest applies. A message that is sent meanwhile keeps its delay after
    the fault ends, and on an ordered network later messages wait for it. In a search, loss and
    duplication are `Faults(drops=..., duplicates=...)`.

    Attributes:
        link: How the link behaves, such as `lossy_network(0.5)`.
        source: The sender. If both names are empty, two nodes are drawn each time.
        target: The receiver.
    """

    link: Link
    source: str = ""
    target: str = ""

    def check(self, simulation: FaultTarget) -> None:
        if not isinstance(self.link, Link):
            raise ScenarioError(f"Degrade({self.link!r}): give a Link, such as lossy_network(0.5)")
        if self.source or self.target:
            simulation.check_names([self.source, self.target], f"Degrade({self.link.name})")

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        names = _shuffled(simulation, random)
        if not self.source and len(names) < 2:
            return None
        return self if self.source else Degrade(self.link, names[0], names[1])

    def begin(self, simulation: FaultTarget) -> End:
        simulation.degrade(self.source, self.target, self.link)
        return lambda: simulation.restore(self.source, self.target, self.link)

    def spares(self, simulation: FaultTarget, names: Container[str]) -> bool:
        return not (self.source in names and self.target in names)
