"""Faults that target the leader of a simulated cluster. Random ones mostly hit followers.

Most bugs of a replicated log need several leaders in a row, each of which is cut off before its
entries have reached everyone.
"""

from __future__ import annotations

from collections.abc import Container
from dataclasses import dataclass
from typing import Any

from happysim.content.prng import Random
from happysim.errors import ScenarioError
from happysim.sim.faults import End, Fault, FaultTarget
from happysim.sim.faults.network import Clog, Echo, Partition
from happysim.sim.faults.node import Crash
from happysim.sim.runtime.event_queue import ns_of

CUT, ONE_WAY, DELAY, CRASH = "cut", "one-way cut", "delay", "crash"


def leaders(simulation: FaultTarget) -> list[str]:
    """Return the names of the nodes that believe that they are the leader."""
    return [each.name for each in simulation.nodes if each.values.get("leader") == each.name]


def _sides(simulation: FaultTarget, random: Random, name: str) -> tuple[list[str], list[str]]:
    """Return two sides of a partition: the node `name` with a random few others, and the rest."""
    others = [each.name for each in simulation.nodes if each.name != name]
    random.shuffle(others)
    friends = random.below(len(others) // 2 + 1) if len(others) > 2 and random.below(2) else 0
    return sorted([name, *others[:friends]]), sorted(others[friends:])


class TargetedFault(Fault):
    """A fault whose victims depend on the state at injection time, such as the current leader.

    Its method `drawn` picks them, and may return a fault of another class.
    """

    def check(self, simulation: FaultTarget) -> None:
        """Accept every simulation, because the fault names no node."""
        return

    def begin(self, simulation: FaultTarget) -> End:
        raise ScenarioError(f"{self} has to be drawn first; inject it with `at` or `randomly`")


@dataclass(frozen=True)
class IsolateLeader(TargetedFault):
    """Cut a leader off, perhaps with some followers. Without a leader, cut any node off."""

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        names = [each.name for each in simulation.nodes]
        if len(names) < 2:
            return None
        return Partition(*_sides(simulation, random, random.choice(leaders(simulation) or names)))


@dataclass(frozen=True)
class LastingPartition(TargetedFault):
    """Cut a minority off, often with the leader. The fault-free period does not heal it."""

    cut: Partition | None = None
    may_be_one_way: bool = True

    def drawn(self, simulation: FaultTarget, random: Random) -> Fault | None:
        names = [each.name for each in simulation.nodes]
        random.shuffle(names)
        if random.below(3):
            names.sort(key=lambda name: name not in leaders(simulation))
        count = (len(names) - 1) // 2
        sides = [sorted(names[:count]), sorted(names[count:])]
        random.shuffle(sides)
        return LastingPartition(
            Partition(*sides, one_way=bool(random.below(2)) and self.may_be_one_way)
        )

    def begin(self, simulation: FaultTarget) -> End:
        assert self.cut is not None
        return self.cut.begin(simulation)

    def spares(self, simulation: FaultTarget, names: Container[str]) -> bool:
        return True


@dataclass(frozen=True)
class DeposeLeaders(TargetedFault):
    """Depose one leader after another, each soon after its election.

    Attributes:
        seed: Seeds its draws.
        means: How it may depose a leader: `CUT`, `ONE_WAY`, `DELAY` or `CRASH`.
        latency: The mean latency of a message, in seconds.
        pace: The longest election timeout, in seconds.
        replays: Whether a re-elected leader gets duplicates of the messages that one peer has sent
            it since its last election.
    """

    seed: int
    means: tuple[str, ...]
    latency: float
    pace: float
    replays: bool = False
    # Its faults come at random times, so shrinking may move them.
    draws_times = True

    def begin(self, simulation: FaultTarget) -> End:
        churn = _Churn(self, simulation)
        if len(simulation.nodes) > 1:
            churn.watch()
        return churn.stop


class _Churn:
    """A running `DeposeLeaders` fault, which waits for each new leader and deposes it."""

    def __init__(self, plan: DeposeLeaders, simulation: FaultTarget) -> None:
        self.plan, self.simulation = plan, simulation
        self.random = Random(plan.seed, "churn")
        self.victim = ""
        self.ends: list[End] = []
        self.echoes: dict[str, End] = {}
        self.deadline = 0
        self.is_stopped = False

    def later(self, seconds: float, action: End) -> None:
        def unless_stopped(*_: Any) -> None:
            if not self.is_stopped:
                action()

        event_queue = self.simulation.event_queue
        event_queue.at(event_queue.now + ns_of(seconds), unless_stopped)

    def watch(self) -> None:
        """Poll for a new leader, and schedule its removal.

        Polling is frequent enough to catch the leader's first messages in flight.
        """
        plan, random = self.plan, self.random
        if self.simulation.event_queue.now >= self.deadline:
            self.heal()  # The other nodes are not a quorum.
        elected = [name for name in leaders(self.simulation) if name != self.victim]
        if not elected:
            self.later(plan.latency / 2, self.watch)
            return
        if plan.replays:
            for name in elected:
                self.replay_to(name)
        # Its time as the leader: too short for any message, enough for some, or for a few commits.
        spans = (0.0, 0.0, 2 * plan.latency, 5 * plan.latency, plan.pace, 2 * plan.pace)
        tenure = random.choice(spans) * (0.25 + 0.75 * random.unit())
        if random.below(4):
            self.later(tenure * random.unit(), self.heal)
        self.later(tenure, lambda: self.depose(random.choice(elected)))

    def replay_to(self, name: str) -> None:
        if name in self.echoes:
            self.echoes[name]()
        peers = [each.name for each in self.simulation.nodes if each.name != name]
        self.echoes[name] = Echo(self.random.choice(peers), name).begin(self.simulation)

    def depose(self, name: str) -> None:
        random, simulation = self.random, self.simulation
        self.heal()
        means = random.choice(self.plan.means)
        side, rest = _sides(simulation, random, name)
        faults: list[Fault]
        if means == DELAY:
            links = [(one, other) for one in side for other in rest]
            faults = [Clog(*pair) for link in links for pair in (link, link[::-1])]
        elif means == CRASH:
            faults = [Crash(name)] if simulation.node(name, CRASH).is_up else []
        else:
            faults = [Partition(side, rest, one_way=means == ONE_WAY)]
        self.victim, self.ends = name, [each.begin(simulation) for each in faults]
        self.deadline = simulation.event_queue.now + ns_of(self.plan.pace * (1.5 + random.unit()))
        self.watch()

    def heal(self) -> None:
        ends, self.ends, self.victim = self.ends, [], ""
        for end in ends:
            end()

    def stop(self) -> None:
        self.is_stopped = True
        self.heal()
        while self.echoes:
            self.echoes.popitem()[1]()
