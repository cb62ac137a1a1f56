"""Clients request resources, receive them in parts and return them, all by messages.

**Source**: the scheduling allocator of the TLA+ examples, and its implementation there.
"""

from __future__ import annotations

from itertools import combinations, permutations

from happysim import Host, Node, World, action, always, message, on

RESOURCES = frozenset({"r1", "r2"})
Some = frozenset[str]


@message
class Ask:
    wanted: Some


@message
class Grant:
    granted: Some


@message
class Return:
    returned: Some


def parts(whole: Some) -> list[Some]:
    """Return the non-empty subsets of `whole`."""
    sizes = range(1, len(whole) + 1)
    return [frozenset(part) for size in sizes for part in combinations(sorted(whole), size)]


class Allocator(Node):
    """Grants a resource only if no client earlier in the schedule still wants it."""

    wanted: dict[str, Some]
    held: dict[str, Some]
    schedule: list[str] = []

    @on(Ask)
    def note(self, host: Host, sender: str, ask: Ask) -> None:
        if not self.held[sender]:  # otherwise its returned resources are still in flight
            self.wanted[sender] = ask.wanted

    @on(Return)
    def take_back(self, host: Host, sender: str, back: Return) -> None:
        self.held[sender] -= back.returned

    def _unscheduled(self) -> list[str]:
        return [name for name, some in self.wanted.items() if some and name not in self.schedule]

    @action(when=lambda self: bool(self._unscheduled()))
    def plan(self, host: Host) -> None:
        self.schedule += host.choose(list(permutations(self._unscheduled())))

    def _grants(self) -> list[tuple[str, Some]]:
        free, found = RESOURCES.difference(*self.held.values()), []
        for name in self.schedule:
            found += [(name, part) for part in parts(free & self.wanted[name])]
            free -= self.wanted[name]
        return found

    @action(when=lambda self: bool(self._grants()))
    def grant(self, host: Host) -> None:
        name, granted = host.choose(self._grants())
        self.held[name] |= granted
        self.wanted[name] -= granted
        if not self.wanted[name]:
            self.schedule.remove(name)
        host.send(name, Grant(granted))


class Client(Node):
    """Requests more only after it has received and returned its whole previous request."""

    wanted: Some = frozenset()
    held: Some = frozenset()

    @action(when=lambda self: not self.wanted and not self.held)
    def ask(self, host: Host) -> None:
        self.wanted = host.choose(parts(RESOURCES))
        host.send("allocator", Ask(self.wanted))

    @on(Grant)
    def take(self, host: Host, sender: str, grant: Grant) -> None:
        self.held |= grant.granted
        self.wanted -= grant.granted

    @action(when=lambda self: bool(self.held))
    def give_back(self, host: Host) -> None:
        returned = host.choose(parts(self.held))
        self.held -= returned
        host.send("allocator", Return(returned))


def allocator(clients: int = 2) -> World:
    names = [f"c{i}" for i in range(clients)]
    nothing = dict.fromkeys(names, frozenset[str]())
    return World.of(Allocator("allocator", nothing, dict(nothing)), *map(Client, names))


@always(allocator)
def no_two_hold_one_resource(world: World) -> bool:
    held = [each.held for each in world.nodes(Client)]
    return sum(map(len, held)) == len(frozenset().union(*held))
