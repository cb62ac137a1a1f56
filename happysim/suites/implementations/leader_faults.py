"""A fault of a simulation that hits whichever server leads when it begins."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from happysim.content.prng import Random
from happysim.sim.faults import End, Fault, aimed
from happysim.sim.faults.network import Partition
from happysim.worlds.world import World


@dataclass(frozen=True)
class AtLeader(Fault):
    """Injects `fault` into one of `servers`, with the `probability`. `leaders` names those to hit.

    If it names none, the victim is a guess: the server with the `rank`, from 0, by the messages
    that it has sent so far. A partition with `links` cuts only so many links of the victim.
    """

    fault: Fault
    servers: Sequence[str] = field(repr=False)
    leaders: Callable[[World], Sequence[str]] = field(repr=False, compare=False)
    rank: int = 0
    probability: float = 1.0
    links: int = 0

    def check(self, simulation: Any) -> None:
        """See `Fault`."""
        self.fault.check(simulation)

    def begin(self, simulation: Any) -> End:
        """See `Fault`. A plan begins the fault that `drawn` returns instead."""
        return self.fault.begin(simulation)

    def drawn(self, simulation: Any, random: Random) -> Fault | None:
        """See `Fault`."""
        up = [each.name for each in simulation.nodes if each.is_up]
        victims, sent = [each for each in up if each in self.servers], Counter[str]()
        if not victims or random.unit() >= self.probability:
            return None
        for route in simulation.routes():
            sent[route.source] += route.sent
        guess = sorted(victims, key=lambda each: -sent[each])[self.rank % len(victims)]
        leading = [each for each in self.leaders(simulation.world) if each in victims]
        victim = random.choice(leading or [guess])
        if not self.links:
            return aimed(self.fault, simulation, random, victim)
        peers = [each for each in up if each != victim]
        random.shuffle(peers)
        sides = [[victim], sorted(peers[: self.links])]
        random.shuffle(sides)
        return Partition(*sides, one_way=True)
