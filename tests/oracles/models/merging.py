"""Replicas that merge by a random table, and a brute-force answer to whether they can agree.

The answer uses nothing of happysim. It works on tuples of values, with None for a dead replica.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Iterator
from functools import cache
from typing import Any

from happysim import Faults, Node, World, action, durable, message, on
from happysim.networks import causal, duplicating, ordered, tcp, unordered

NETWORKS = (unordered, ordered, duplicating, tcp, causal)
# Their number has no factor in common with that of the networks, so seeds cover all pairs.
STYLES = ("push", "once", "pull", "random peer", "ring", "counting")
NAMES = "abc"
VALUES = range(3)

Values = tuple[Any, ...]
# The sender, the receiver, and the value, which is None in a request.
Packet = tuple[int, int, int | None]


@message
class Share:
    value: int | None


class Merging(Node):
    table: tuple[tuple[int, ...], ...]
    style: str
    targets: tuple[str, ...]
    to_write: int = durable(0)
    value: int = durable(0)
    rounds: int = 0

    def on_start(self, host):
        if self.style != "once":
            host.set_timer("gossip")

    @action(when=lambda self: self.to_write > 0)
    def write(self, host):
        self.value = self.to_write
        self.to_write = 0
        if self.style == "once":
            host.broadcast(Share(self.value))

    @on.timer("gossip")
    def gossip(self, host):
        self.rounds += self.style == "counting"
        targets = [host.choose(self.targets)] if self.style == "random peer" else self.targets
        for target in targets:
            host.send(target, Share(None if self.style == "pull" else self.value))
        host.set_timer("gossip")

    @on(Share)
    def merge(self, host, sender, share):
        if share.value is None:
            host.send(sender, Share(self.value))
        else:
            self.value = self.table[self.value][share.value]


def reachable(first: Any, successors: Callable[[Any], Iterable[Any]]) -> list[Any]:
    states = [first]
    seen = {first}
    for state in states:
        new = [after for after in dict.fromkeys(successors(state)) if after not in seen]
        seen.update(new)
        states += new
    return states


def _with(values: Values, index: int, value: Any) -> Values:
    return (*values[:index], value, *values[index + 1 :])


class Design:
    """The model with this `seed`: its network, style of gossip, size, faults and merge."""

    def __init__(self, seed: int) -> None:
        draw = random.Random(seed)
        self.network = NETWORKS[seed % len(NETWORKS)]
        self.style = STYLES[seed % len(STYLES)]
        self.size = 3 if self.style in ("ring", "random peer") else draw.choice([2, 2, 3])
        table = [[max(own, other) for other in VALUES] for own in VALUES]
        for _ in range(draw.randrange(5)):
            table[draw.choice(VALUES)][draw.choice(VALUES[1:])] = draw.choice(VALUES)
        self.table = tuple(map(tuple, table))
        faults = [Faults(), Faults(crashes=1), Faults(crashes=1, restarts=0), Faults(partitions=1)]
        if self.network not in (tcp, causal):
            faults.append(Faults(drops=1))
        self.faults = draw.choice(faults)
        self.writes = (1, 2, 0)[: self.size]
        self.can_agree = cache(self._can_agree)
        self.drained = cache(self._drained)

    def __str__(self) -> str:
        return f"{self.size} by {self.style} on {self.network.__name__}, {self.table}"

    def world(self) -> World:
        nodes = []
        for index, write in enumerate(self.writes):
            targets = tuple(NAMES[target] for target in self._targets(index))
            nodes.append(Merging(NAMES[index], self.table, self.style, targets, write))
        return World.of(*nodes, faults=self.faults, network=self.network())

    def prompt_states(self) -> set[Values]:
        """Return the values that writes, prompt messages and a permanent crash can lead to."""

        def successors(state: tuple[Values, Values]) -> Iterator[tuple[Values, Values]]:
            values, writes = state
            yield from ((after, writes) for after in self._after_gossip(values))
            for index, write in enumerate(writes):
                if write and values[index] is not None:
                    targets = self._targets(index) if self.style == "once" else []
                    packets = tuple((index, target, write) for target in targets)
                    for after in self.drained(_with(values, index, write), packets):
                        yield after, _with(writes, index, 0)
                if self.faults.crashes > self.faults.restarts and None not in values:
                    yield _with(values, index, None), writes

        return {values for values, _ in reachable(((0,) * self.size, self.writes), successors)}

    def _targets(self, index: int) -> list[int]:
        if self.style == "ring":
            return [(index + 1) % self.size]
        return [other for other in range(self.size) if other != index]

    def _drained(self, values: Values, packets: tuple[Packet, ...]) -> set[Values]:
        """Return the possible values once `packets` and their replies have arrived."""
        if not packets:
            return {values}
        ends = set()
        for index, (source, target, value) in enumerate(packets):
            rest = packets[:index] + packets[index + 1 :]
            own = values[target]
            if own is None:
                ends |= self.drained(values, rest)
            elif value is None:
                ends |= self.drained(values, (*rest, (target, source, own)))
            else:
                ends |= self.drained(_with(values, target, self.table[own][value]), rest)
        return ends

    def _after_gossip(self, values: Values) -> Iterator[Values]:
        for index, own in enumerate(values):
            if own is None or self.style == "once":
                continue
            value = None if self.style == "pull" else own
            packets = tuple((index, target, value) for target in self._targets(index))
            for sent in zip(packets) if self.style == "random peer" else [packets]:
                yield from self.drained(values, sent)

    def _can_agree(self, values: Values) -> bool:
        """Return whether prompt gossip can lead to equal values that no gossip changes."""
        for later in reachable(values, self._after_gossip):
            [value, *others] = set(later) - {None}
            is_silent = self.style == "once" or len(later) - later.count(None) == 1
            if not others and (is_silent or self.table[value][value] == value):
                return True
        return False

    def is_hopeless(self, values: Values) -> bool:
        """Return whether no agreement lasts, even if messages come late, twice or never."""
        if self.style == "once":
            return not self.can_agree(values)
        live = [index for index, value in enumerate(values) if value is not None]

        def successors(state: tuple[Values, Values]) -> Iterator[tuple[Values, Values]]:
            now, earlier = state
            for source in live:
                for target in set(self._targets(source)).intersection(live):
                    for sent in earlier[source]:
                        new = self.table[now[target]][sent]
                        had = earlier[target] | {new}
                        yield _with(now, target, new), _with(earlier, target, had)

        first = values, tuple(frozenset([value]) for value in values)
        return not any(self.can_agree(now) for now, _ in reachable(first, successors))
