"""A resource allocator that may grant a request in parts.

After SimpleAllocator in tlaplus/Examples (allocator), by Stephan Merz. Clients eventually return
everything that they hold. No client starves if granting is strongly fair to each.
"""

from collections.abc import Callable, Iterable, Iterator
from itertools import combinations, product
from typing import Any

from happysim import Host, Node, Property, World, action, always, leads_to, strongly_fair, unfair

CLIENTS, RESOURCES = range(3), ("disk", "tape")


def parts_of(resources: Iterable[str]) -> list[set[str]]:
    """Return the subsets of `resources` that are not empty."""
    items = sorted(resources)
    return [{*part} for size in range(len(items)) for part in combinations(items, size + 1)]


class Allocator(Node):
    wanted: list[set[str]] = [set() for _ in CLIENTS]
    held: list[set[str]] = [set() for _ in CLIENTS]

    def grantable(self, client: int) -> set[str]:
        return self.wanted[client].difference(*self.held)

    @action(
        over=product(CLIENTS, parts_of(RESOURCES)),
        when=lambda self, client, part: not (self.wanted[client] or self.held[client]),
    )
    def request(self, host: Host, client: int, part: set[str]) -> None:
        self.wanted[client] = part

    # Fairness applies per client, not per subset of resources.
    @action(over=CLIENTS)
    def grant(self, host: Host, client: int) -> None:
        part = host.choose(parts_of(self.grantable(client)))
        self.wanted[client] -= part
        self.held[client] |= part

    @action(over=CLIENTS)
    def give_back(self, host: Host, client: int) -> None:
        self.held[client] -= host.choose(parts_of(self.held[client]))

    @action(over=CLIENTS)
    def finish(self, host: Host, client: int) -> None:
        self.held[client] = set()


def allocator() -> World:
    return World.of(Allocator("a"))


@always(allocator)
def no_resource_is_shared(world: World) -> bool:
    return not any(one & other for one, other in combinations(world["a"].held, 2))


def progress(scenario: Callable[[], World], fair: Any) -> list[Property]:
    """Return the liveness properties of an allocator."""

    def demand(name: str, when: Callable[..., bool], goal: Any) -> Property:
        goal.__name__ = name
        return leads_to(scenario, when, fair=fair)(goal)

    def of_client(c: int) -> Iterator[Property]:
        def is_served(world: World) -> bool:
            return not world["a"].wanted[c]

        yield demand(f"client_{c}_is_served", lambda world: True, is_served)
        yield demand(f"client_{c}_returns", is_served, lambda world: not world["a"].held[c])
        for r in RESOURCES:
            yield demand(
                f"client_{c}_gets_{r}",
                lambda world, r=r: r in world["a"].wanted[c],
                lambda world, r=r: r in world["a"].held[c],
            )

    return [each for client in CLIENTS for each in of_client(client)]


nobody_starves = progress(allocator, [unfair("request", "give_back"), strongly_fair("grant")])
