"""Dijkstra's self-stabilising token ring (EWD 426).

After TokenRing in tlaplus/Examples (ewd426), by Markus Kuppe and Murat Demirbas. The counters start
with any values. Eventually exactly one machine can move, and that stays true.
"""

from itertools import product

from happysim import Host, Node, World, action, eventually_always


class Ring(Node):
    modulus: int
    counters: list[int]

    def can_move(self) -> list[int]:
        counters = self.counters
        others = [i for i in range(1, len(counters)) if counters[i] != counters[i - 1]]
        return [0, *others] if counters[0] == counters[-1] else others

    # One action, so that fairness only says that some machine moves.
    @action
    def move(self, host: Host) -> None:
        i = host.choose(self.can_move())
        self.counters[i] = (self.counters[i - 1] + (i == 0)) % self.modulus


def ring(machines: int = 6, modulus: int = 6) -> dict[str, World]:
    starts = product(range(modulus), repeat=machines)
    return {str(each): World.of(Ring("ring", modulus, [*each])) for each in starts}


@eventually_always(ring)
def stabilises(world: World) -> bool:
    """The counters are some copies of a value, followed by copies of the value before it."""
    counters, modulus = world["ring"].counters, world["ring"].modulus
    behind = [(counters[0] - each) % modulus for each in counters]
    return behind == sorted(behind) and behind[-1] <= 1
