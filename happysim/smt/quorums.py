"""Proofs about quorum systems with z3: intersection, fault tolerance and reconfiguration.

This module also exports the constructors of quorum systems, such as `majority` and `grid`.

**Source**: Howard, Malkhi and Spiegelman, *Flexible Paxos*, 2016; Malkhi and Reiter, *Byzantine
quorum systems*, 1998.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import product
from typing import Any

from happysim.model.quorums import (
    QuorumError,
    Quorums,
    grid,
    hierarchy,
    least,
    listed,
    majority,
    sizes,
    weights,
)
from happysim.smt.solver import Effort, fresh_z3

__all__ = [
    "Intersection",
    "QuorumError",
    "Quorums",
    "Reconfiguration",
    "Tolerance",
    "dissemination",
    "grid",
    "hierarchy",
    "intersect",
    "listed",
    "majority",
    "masking",
    "reconfigure",
    "sizes",
    "tolerance",
    "weights",
]


class _SetSolver:
    """Encodes sets of nodes for z3, with one 0/1 integer per node and per nested quorum system.

    With sums, the intersection of two majorities follows by addition. With clauses it is the
    pigeonhole principle, which takes exponential time.
    """

    def __init__(self) -> None:
        self.z3 = fresh_z3()
        self.solver = self.z3.SimpleSolver()
        self._made = 0

    def number(self) -> Any:
        """Return a new integer variable that is 0 or 1."""
        self._made += 1
        made = self.z3.Int(f"i{self._made}")
        self.solver.add(made >= 0, made <= 1)
        return made

    def of(self, nodes: Sequence[str]) -> dict[str, Any]:
        """Return an unknown subset of `nodes`, as a 0/1 z3 variable for each name."""
        return {name: self.number() for name in nodes}

    def is_quorum(self, system: Quorums, members: Mapping[str, Any]) -> None:
        """Constrain `members` to contain a quorum of `system`."""
        self.solver.add(self._votes(system, members) >= system.needed)

    def _votes(self, system: Quorums, members: Mapping[str, Any]) -> Any:
        return self.z3.Sum([self._part(part, members) * vote for part, vote in system.parts])

    def _part(self, part: str | Quorums, members: Mapping[str, Any]) -> Any:
        if isinstance(part, str):
            return members[part]
        # The variable may be 0 even if the part has a quorum, which only loses votes.
        made = self.number()
        self.solver.add(self._votes(part, members) >= made * part.needed)
        return made

    def solve(self, *sets: Mapping[str, Any]) -> list[tuple[str, ...]] | None:
        """Return values of `sets` that satisfy all constraints, or None if there are none."""
        found = Effort().check(self.solver, math.inf)
        if isinstance(found, str):
            raise QuorumError(f"not decided: {found}")
        if not found:
            return None
        model = self.solver.model()
        return [
            tuple(name for name, member in each.items() if model.eval(member).as_long())
            for each in sets
        ]


def _nodes(*systems: Quorums) -> tuple[str, ...]:
    for system in systems:
        if not isinstance(system, Quorums):
            raise QuorumError(
                f"{system!r} is not a quorum system; pass one such as majority('a', 'b')"
            )
    return tuple(dict.fromkeys(name for system in systems for name in system.nodes))


@dataclass(frozen=True)
class Intersection:
    """The result of `intersect`: a proof, or two quorums that share too few nodes.

    Attributes:
        disjoint: Two such quorums, or None if the intersection is proved.
        common: The nodes that those two quorums share.
    """

    disjoint: tuple[tuple[str, ...], tuple[str, ...]] | None = None
    common: tuple[str, ...] = ()

    @property
    def proved(self) -> bool:
        """Whether every two quorums share enough nodes."""
        return self.disjoint is None

    def __str__(self) -> str:
        if self.disjoint is None:
            return "proved: every two quorums intersect"
        one, other = ("{" + ", ".join(each) + "}" for each in self.disjoint)
        meet = f"only share {{{', '.join(self.common)}}}" if self.common else "are disjoint"
        return f"{one} and {other} {meet}"


def intersect(one: Quorums, other: Quorums | None = None, *, common: int = 1) -> Intersection:
    """Prove that every quorum of `one` intersects every quorum of `other`.

    If they do not, the result names two minimal quorums as a counterexample.

    Args:
        one: A quorum system.
        other: Another quorum system; the default is `one`. For Flexible Paxos, pass the quorums of
            phase 1 and phase 2.
        common: How many nodes each pair of quorums must share.

    Raises:
        QuorumError: If `common` is less than 1, or an argument is not a quorum system.
        SolverMissingError: If z3 is not installed.
    """
    if common < 1:
        raise QuorumError(f"common={common}: must be at least 1")
    other = one if other is None else other
    nodes, sets = _nodes(one, other), _SetSolver()
    here, there, both = sets.of(nodes), sets.of(nodes), sets.of(nodes)
    sets.is_quorum(one, here)
    sets.is_quorum(other, there)
    sets.solver.add(*(here[name] + there[name] <= 1 + both[name] for name in nodes))
    sets.solver.add(sets.z3.Sum(list(both.values())) < common)
    found = sets.solve(here, there)
    if found is None:
        return Intersection()
    first, second = least(one, found[0]), least(other, found[1])
    return Intersection((first, second), tuple(name for name in first if name in second))


@dataclass(frozen=True)
class Tolerance:
    """The result of `tolerance`.

    Attributes:
        crashes: The largest number of crashes that always leaves a quorum.
        fatal: A smallest set of nodes whose crash leaves no quorum. It is empty if there is no such
            set.
    """

    crashes: int
    fatal: tuple[str, ...]


def tolerance(*systems: Quorums) -> Tolerance:
    """Compute how many crashes always leave a quorum in each of `systems`.

    Pass several systems if progress needs all of them, as with the two phases of Flexible Paxos.

    Raises:
        QuorumError: If no quorum system is given.
    """
    if not systems:
        raise QuorumError("tolerance() needs at least one quorum system")
    nodes, sets = _nodes(*systems), _SetSolver()
    down = sets.of(nodes)
    sets.is_quorum(Quorums(1, tuple((_blocking(system), 1) for system in systems)), down)
    for most in range(len(nodes) + 1):
        sets.solver.push()
        sets.solver.add(sets.z3.Sum(list(down.values())) <= most)
        found = sets.solve(down)
        if found is not None:
            return Tolerance(most - 1, found[0])
        sets.solver.pop()
    return Tolerance(len(nodes), ())


def _blocking(system: Quorums) -> Quorums:
    """Return the dual of `system`: the sets of nodes that intersect all of its quorums."""
    parts = [(_blocking(e) if isinstance(e, Quorums) else e, vote) for e, vote in system.parts]
    return Quorums(sum(vote for _, vote in parts) - system.needed + 1, tuple(parts))


@dataclass(frozen=True)
class Reconfiguration:
    """The result of `reconfigure`.

    Attributes:
        unsafe: The pairs of configurations whose quorums do not always intersect, as `(old name,
            new name, counterexample)`.
    """

    unsafe: tuple[tuple[str, str, Intersection], ...]

    @property
    def proved(self) -> bool:
        """Whether the quorums of every pair of configurations intersect."""
        return not self.unsafe


def reconfigure(
    old: Mapping[str, Quorums], new: Mapping[str, Quorums] | None = None
) -> Reconfiguration:
    """Prove that every quorum of each old configuration intersects every quorum of each new one.

    Args:
        old: The configurations before the change, by name.
        new: The configurations after it. The default is `old`, which checks a set of configurations
            that may be active at the same time, as in Raft's single-server changes.
    """
    new = old if new is None else new
    unsafe = []
    for (before, one), (after, other) in product(old.items(), new.items()):
        found = intersect(one, other)
        if not found.proved:
            unsafe.append((before, after, found))
    return Reconfiguration(tuple(unsafe))


def dissemination(system: Quorums, byzantine: int) -> Intersection:
    """Prove that every two quorums of `system` share a correct node, despite Byzantine nodes.

    That is enough for self-verifying data. The quorums must share more than `byzantine` nodes
    (Malkhi and Reiter 1998, definition 4.1, D-consistency).
    """
    return intersect(system, common=_faulty(byzantine) + 1)


def masking(system: Quorums, byzantine: int) -> Intersection:
    """Prove that correct nodes outnumber Byzantine nodes in every intersection of two quorums.

    That is enough for arbitrary data. The quorums of `system` must share more than twice
    `byzantine` nodes (Malkhi and Reiter 1998, definition 3.1, M-consistency).
    """
    return intersect(system, common=2 * _faulty(byzantine) + 1)


def _faulty(byzantine: int) -> int:
    if not isinstance(byzantine, int) or byzantine < 0:
        raise QuorumError(f"byzantine={byzantine!r}: expected an integer of at least 0")
    return byzantine
