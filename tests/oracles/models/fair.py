"""Five models whose properties need fairness. Each is a raw system with a buggy variant.

`tests/oracles/promela` has the same models for SPIN, with one process for each action here.
"""

from __future__ import annotations

from itertools import product
from typing import Any

from happysim import Host, Node, World, action
from tests.oracles.models.rings import Ewd840


def process(number: int) -> Any:
    """Return the action of process `number`, for a class that defines `can` and `step`."""

    @action(when=lambda self: self.can(number))
    def moves(self: Any, host: Host) -> None:
        self.step(number)

    return moves


class Peterson(Node):
    backs_off: bool
    at: list[int] = [0, 0]
    turn: int = 0

    p0, p1 = process(0), process(1)

    def can(self, i: int) -> bool:
        return self.at[i] != 2 or not self.at[1 - i] or self.turn == i or self.backs_off

    def step(self, i: int) -> None:
        if self.at[i] == 1:
            self.turn = 1 - i
        retreats = self.backs_off and self.at[i] == 2 and self.at[1 - i]
        self.at[i] = 0 if retreats else (self.at[i] + 1) % 4


def peterson(variant: bool = False) -> World:
    return World.of(Peterson("system", variant))


class Philosophers(Node):
    forks: tuple[tuple[int, int], ...]
    held: list[int] = [0, 0, 0]

    p0, p1, p2 = process(0), process(1), process(2)

    def can(self, i: int) -> bool:
        taken = [fork for at, held in enumerate(self.held) for fork in self.forks[at][:held]]
        return self.held[i] == 2 or self.forks[i][self.held[i]] not in taken

    def step(self, i: int) -> None:
        self.held[i] = (self.held[i] + 1) % 3


def philosophers(variant: bool = False) -> World:
    return World.of(Philosophers("system", ((0, 1), (1, 2), (2, 0) if variant else (0, 2))))


class TokenRing(Node):
    values: int
    counters: list[int]

    p0, p1, p2, p3 = process(0), process(1), process(2), process(3)

    def can(self, i: int) -> bool:
        return (self.counters[i] == self.counters[i - 1]) == (i == 0)

    def step(self, i: int) -> None:
        self.counters[i] = (self.counters[i - 1] + (i == 0)) % self.values


def token_ring(variant: bool = False) -> dict[str, World]:
    values = 2 if variant else 4
    starts = product(range(values), repeat=4)
    return {str(each): World.of(TokenRing("system", values, list(each))) for each in starts}


class StaysBlack(Ewd840):
    def passes_token(self, host: Host) -> None:
        black = list(self.black)
        super().passes_token(host)
        self.black = black


def ewd840(variant: bool = False) -> dict[str, World]:
    kind, flags = StaysBlack if variant else Ewd840, list(product([False, True], repeat=3))
    return {
        f"{active} {black} {at}": World.of(kind("system", list(active), list(black), at))
        for active, black, at in product(flags, flags, range(3))
    }


class AlternatingBit(Node):
    ignores_copies: bool
    data: int | None = None
    ack: int | None = None
    acked: int = 0
    wanted: int = 0

    @action(when=lambda self: self.acked < 2 and self.data is None)
    def sends(self, host: Host) -> None:
        self.data = self.acked % 2

    @action(when=lambda self: self.data is not None)
    def receives(self, host: Host) -> None:
        if self.data == self.wanted or not self.ignores_copies:
            self.ack = self.data
        self.wanted, self.data = int(not self.data), None

    @action(when=lambda self: self.ack is not None)
    def hears(self, host: Host) -> None:
        self.acked += self.acked < 2 and self.ack == self.acked % 2
        self.ack = None

    @action()
    def loses(self, host: Host) -> None:
        setattr(self, host.choose(["data", "ack"]), None)


def alternating_bit(variant: bool = False) -> World:
    return World.of(AlternatingBit("system", variant))
