"""Quorum systems: which sets of nodes are quorums, and whether any two of them intersect.

A quorum system is a monotone expression over names of nodes: `majority("a", "b", "c")`, weights,
grids, hierarchies, quorums listed one by one, and `&`, `|` of these. A set is a quorum if it
satisfies the expression, so every superset of a quorum is a quorum.

**Source**: Gifford, *Weighted voting for replicated data*, 1979; Cheung, Ammar and Ahamad, *The
grid protocol*, 1992; Kumar, *Hierarchical quorum consensus*, 1991; Howard, Malkhi and Spiegelman,
*Flexible Paxos*, 2016; Whittaker et al., *Read-write quorum systems made practical*, 2021
(expressions).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from happysim.errors import HappysimError


class QuorumError(HappysimError):
    """A quorum system is invalid."""


@dataclass(frozen=True)
class Quorums:
    """A quorum system: the weights of the satisfied `parts` must add up to at least `needed`.

    Each part is a node's name or a nested system, with its weight.

    Create one with the functions of this module, and combine them with `&` (both) and `|` (either).
    """

    needed: int
    parts: tuple[tuple[str | Quorums, int], ...]

    def __post_init__(self) -> None:
        if not isinstance(self.needed, int):
            raise QuorumError(f"needed={self.needed!r}: give a whole number of votes")
        for part, vote in self.parts:
            if not isinstance(part, str | Quorums):
                raise QuorumError(f"{part!r} is not a node; give node names or quorum systems")
            if not isinstance(vote, int) or vote < 0:
                raise QuorumError(f"{part} has {vote!r} votes; give a whole number of at least 0")

    def __and__(self, other: str | Quorums) -> Quorums:
        return Quorums(2, ((self, 1), (other, 1)))

    def __or__(self, other: str | Quorums) -> Quorums:
        return Quorums(1, ((self, 1), (other, 1)))

    @property
    def nodes(self) -> tuple[str, ...]:
        """The names in the expression, each once, in order of mention."""
        found: dict[str, None] = {}
        for part, _ in self.parts:
            found.update(dict.fromkeys(part.nodes if isinstance(part, Quorums) else (part,)))
        return tuple(found)

    def holds(self, alive: Iterable[str]) -> bool:
        """Return whether the nodes `alive` contain a quorum."""
        here = frozenset(alive)
        return self.needed <= sum(
            weight
            for part, weight in self.parts
            if (part.holds(here) if isinstance(part, Quorums) else part in here)
        )


def sizes(nodes: Sequence[str], needed: int) -> Quorums:
    """Return the quorums of any `needed` of `nodes`. Raises `QuorumError` if out of range."""
    return weights(dict.fromkeys(_names(nodes), 1), needed)


def majority(*nodes: str) -> Quorums:
    """Return the quorums of more than half of `nodes`."""
    return sizes(nodes, len(nodes) // 2 + 1)


def weights(votes: Mapping[str, int], needed: int) -> Quorums:
    """Return the quorums whose `votes` add up to at least `needed` (Gifford 1979)."""
    system = Quorums(needed, tuple(votes.items()))
    if not 1 <= needed <= sum(votes.values()):
        raise QuorumError(f"needed={needed} of {sum(votes.values())} votes; give 1 to all of them")
    return system


def grid(rows: Sequence[Sequence[str]]) -> tuple[Quorums, Quorums]:
    """Return two systems that always intersect: a full row, and one node from each of `rows`."""
    _names([name for row in rows for name in row])
    full = tuple((sizes(row, len(row)), 1) for row in rows)
    cover = tuple((sizes(row, 1), 1) for row in rows)
    return Quorums(1, full), Quorums(len(rows), cover)


def hierarchy(groups: Sequence[str | Quorums], needed: int) -> Quorums:
    """Return the system that needs a quorum in `needed` of `groups` (Kumar 1991)."""
    system = Quorums(needed, tuple((group, 1) for group in groups))
    if not 1 <= needed <= len(groups):
        raise QuorumError(f"needed={needed} of {len(groups)} groups; give 1 to {len(groups)}")
    return system


def _names(nodes: Sequence[str]) -> Sequence[str]:
    one_each = not isinstance(nodes, str) and all(isinstance(name, str) for name in nodes)
    if not one_each or len(set(nodes)) < len(nodes) or not nodes:
        raise QuorumError(f"{nodes!r}: give one or more node names, without duplicates")
    return nodes


def listed(*quorums: Sequence[str]) -> Quorums:
    """Return the system of the given `quorums` and their supersets."""
    if not quorums:
        raise QuorumError("listed() has no quorum; give at least one, as a list of node names")
    return Quorums(1, tuple((sizes(quorum, len(quorum)), 1) for quorum in quorums))


def disjoint(one: Quorums, other: Quorums) -> tuple[tuple[str, ...], tuple[str, ...]] | None:
    """Return disjoint minimal quorums of `one` and `other`, or None if all pairs intersect.

    The result is exact. With equal votes it only counts. Otherwise it tries the ways to split the
    nodes in two, which is exponential at worst. Beyond about twenty nodes, use
    `happysim.smt.quorums.intersect`.
    """
    nodes = tuple(dict.fromkeys((*one.nodes, *other.nodes)))
    if _is_threshold(one) and _is_threshold(other) and set(one.nodes) == set(other.nodes):
        meets = one.needed + other.needed > len(nodes)
        sides = None if meets else (nodes[: one.needed], nodes[one.needed :])
    else:
        sides = next(_splits(one, other, nodes, ((), ())), None)
    return None if sides is None else (least(one, sides[0]), least(other, sides[1]))


def least(system: Quorums, quorum: Sequence[str]) -> tuple[str, ...]:
    """Return a minimal subset of `quorum` that is still a quorum of `system`."""
    left = tuple(quorum)
    for name in quorum:
        without = tuple(other for other in left if other != name)
        if system.holds(without):
            left = without
    return left


def _is_threshold(system: Quorums) -> bool:
    """Return whether `system` is a plain threshold over nodes with one vote each."""
    names = [part for part, vote in system.parts if isinstance(part, str) and vote == 1]
    return len(names) == len(system.parts) == len(set(names))


Sides = tuple[tuple[str, ...], tuple[str, ...]]


def _splits(one: Quorums, other: Quorums, nodes: Sequence[str], sides: Sides) -> Iterator[Sides]:
    """Yield each way to split `nodes` between the two `sides` so that both contain a quorum.

    The first side needs one of the system `one`, and the second of `other`. Quorums are monotone,
    so a side that has none even with all remaining nodes is pruned.
    """
    here, there = sides
    if not one.holds((*here, *nodes)) or not other.holds((*there, *nodes)):
        return
    if not nodes:
        yield sides
        return
    yield from _splits(one, other, nodes[1:], ((*here, nodes[0]), there))
    yield from _splits(one, other, nodes[1:], (here, (*there, nodes[0])))
