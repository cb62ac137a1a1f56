"""Three missionaries and three cannibals cross a river, in a boat for two.

After MissionariesAndCannibals in tlaplus/Examples, by Leslie Lamport. Missionaries must never be
outnumbered on a bank. The shortest counterexample to "somebody is left behind" is the solution.
"""

from itertools import combinations

from happysim import Host, Node, World, action, always, must_break

MISSIONARIES, CANNIBALS = {"m1", "m2", "m3"}, {"c1", "c2", "c3"}
EVERYONE = MISSIONARIES | CANNIBALS


def is_safe(people: set[str]) -> bool:
    return not people & MISSIONARIES or len(people & MISSIONARIES) >= len(people & CANNIBALS)


class River(Node):
    across: set[str] = set()
    boat_is_across: bool = False

    def crews(self) -> list[set[str]]:
        bank = sorted(self.across if self.boat_is_across else EVERYONE - self.across)
        return [{*crew} for size in (1, 2) for crew in combinations(bank, size)]

    def is_allowed(self, crew: set[str]) -> bool:
        return is_safe(self.across ^ crew) and is_safe(EVERYONE - (self.across ^ crew))

    @action(over=crews, when=is_allowed)
    def row(self, host: Host, crew: set[str]) -> None:
        self.across ^= crew
        self.boat_is_across = not self.boat_is_across


def river() -> World:
    return World.of(River("river"))


@must_break
@always(river)
def somebody_is_left_behind(world: World) -> bool:
    return world["river"].across != EVERYONE
