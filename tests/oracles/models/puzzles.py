"""Textbook systems without a network, each as one node: jugs and a self-stabilizing ring."""

from __future__ import annotations

from itertools import product

from happysim import Host, Node, World, action, step_always


class Jugs(Node):
    """A 3-gallon jug, a 5-gallon jug, a tap and a drain. Filling a full jug counts as a step."""

    small: int = 0
    big: int = 0

    @action
    def fill_small(self, host: Host) -> None:
        self.small = 3

    @action
    def fill_big(self, host: Host) -> None:
        self.big = 5

    @action
    def empty_small(self, host: Host) -> None:
        self.small = 0

    @action
    def empty_big(self, host: Host) -> None:
        self.big = 0

    @action
    def pour_into_big(self, host: Host) -> None:
        self.big, self.small = min(5, self.big + self.small), max(0, self.big + self.small - 5)

    @action
    def pour_into_small(self, host: Host) -> None:
        self.small, self.big = min(3, self.big + self.small), max(0, self.big + self.small - 3)


def die_hard() -> World:
    return World.of(Jugs("jugs"))


class Ring(Node):
    """A self-stabilizing token ring: privileges circulate from any initial state.

    **Source**: Dijkstra, "Self-stabilizing systems in spite of distributed control", 1974: the
    solution with K-state machines.
    """

    states: list[int]

    def privileged(self) -> list[int]:
        """Return the machines that may move. There is always at least one."""
        return [i for i, each in enumerate(self.states) if (i == 0) == (each == self.states[i - 1])]

    @action
    def move(self, host: Host) -> None:
        i = host.choose(self.privileged())
        before = self.states[i - 1]
        self.states[i] = before if i else (before + 1) % len(self.states)


def token_ring(machines: int = 4) -> dict[str, World]:
    """Return every initial state of a ring in which K equals the number of machines."""
    starts = product(range(machines), repeat=machines)
    return {f"states {states}": World.of(Ring("ring", list(states))) for states in starts}


@step_always(token_ring)
def privileges_never_grow(before: World, after: World) -> bool:
    return len(after["ring"].privileged()) <= len(before["ring"].privileged())
