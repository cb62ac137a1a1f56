"""The fault state of a world: its remaining fault budgets, nodes down, and partition."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations

from happysim.errors import ScenarioError
from happysim.model.choice import BUDGETS, Choice, Faults, Kind
from happysim.step.process import NodeProcess, Process
from happysim.worlds.tables.rows import (
    CRASHES,
    FAIL,
    HEAL,
    IGNORED,
    PAID,
    PARTITION,
    RESTARTS,
    FaultState,
    Numbering,
)


class FaultBudgets(Numbering):
    """Numbers the fault states (budgets left, nodes down, partition), and computes their changes.

    In fault state 0, no budget has been used.
    """

    def __init__(self, processes: Sequence[Process], faults: Faults) -> None:
        super().__init__(FaultState(faults.budgets))
        self.faults = faults
        self.names = [each.name for each in processes]
        # Slots of nodes: client scripts reach both sides of a partition.
        self._nodes = [at for at, each in enumerate(processes) if isinstance(each, NodeProcess)]
        self.splits = self._sides()
        self.paid: dict[tuple[int, int], int] = {}
        self.known_moves: dict[int, tuple[int, ...]] = {}

    def pay(self, fault_state: int, cost: int) -> int:
        """Return the number of the fault state after a fault, or -1 if its budget is used up.

        `cost` identifies the budgets that the fault uses.
        """
        known = self.paid.get((fault_state, cost))
        if known is None:
            known = self.paid[fault_state, cost] = self._pay(self.values[fault_state], cost)
        return known

    def _pay(self, fault_state: FaultState, cost: int) -> int:
        if cost == IGNORED:
            return self.number(fault_state)
        if cost == FAIL:
            return self.number(fault_state._replace(down=fault_state.down + 1))
        down = fault_state.down + (cost in CRASHES) - (cost in RESTARTS)
        left = zip(BUDGETS, fault_state.budgets, strict=True)
        budgets = tuple(budget - (name in PAID[cost]) for name, budget in left)
        if min(budgets) < 0 or (cost in CRASHES and down > self.faults.down_max):
            return -1
        return self.number(fault_state._replace(budgets=budgets, down=down))

    def was_paid(self, budget: int) -> bool:
        """Return whether a fault with index `budget` in `Faults.budgets` was ever injected."""
        name = list(BUDGETS)[budget]
        return any(
            name in PAID.get(cost, ()) and after >= 0 for (_, cost), after in self.paid.items()
        ) or (
            budget + 1 in (PARTITION, HEAL)
            and any(
                fault_state.budgets[budget] != self.faults.budgets[budget]
                for fault_state in self.values
            )
        )

    def network_faults(self, fault_state: int) -> list[tuple[int, Choice]]:
        """Return the enabled partitions and heals, each as (next fault state, choice)."""
        value: FaultState = self.values[fault_state]
        made = []
        if value.budgets[PARTITION - 1] and not value.cut:
            for side in self.splits:
                after = FaultState(_less(value.budgets, PARTITION), value.down, side)
                choice = Choice(Kind.PARTITION, what=self.cut_text(side))
                made.append((self.number(after), choice))
        if value.budgets[HEAL - 1] and value.cut:
            after = FaultState(_less(value.budgets, HEAL), value.down)
            made.append((self.number(after), Choice(Kind.HEAL)))
        return made

    def moves(self, fault_state: int) -> tuple[int, ...]:
        """Return the fault states that a partition or a heal leads to from `fault_state`."""
        known = self.known_moves.get(fault_state)
        if known is None:
            known = tuple(after for after, _ in self.network_faults(fault_state))
            self.known_moves[fault_state] = known
        return known

    def cut_text(self, side: frozenset[int]) -> str:
        """Format the partition that isolates `side`, as in `n1 | n2 n3`."""
        return " | ".join(map(" ".join, self.sides(side)))

    def sides(self, side: frozenset[int]) -> tuple[tuple[str, ...], ...]:
        """Return the names of the nodes in `side`, and those of the others."""
        here = tuple(self.names[slot] for slot in self._nodes if slot in side)
        return here, tuple(self.names[slot] for slot in self._nodes if slot not in side)

    def blocked(self, fault_state: int, source: int, target: int) -> bool:
        """Return whether a partition blocks messages from `source` to `target`."""
        cut = self.values[fault_state].cut
        if not cut or source not in self._nodes or target not in self._nodes:
            return False
        return (source in cut) != (target in cut)

    def side_like(self, side: frozenset[int]) -> frozenset[int]:
        """Return the side, `side` or its complement, under which this partition is stored.

        A side is a set of node indexes. Raises `ScenarioError` if the partition is not declared.
        """
        if not side:
            return side
        rest = frozenset(self._nodes) - side
        known = next((each for each in self.splits if each in (side, rest)), None)
        if known is None:
            raise ScenarioError(
                f"Faults(splits=...) lacks the partition {self.cut_text(side)}, but lists a "
                "symmetric one; list both, or leave splits out"
            )
        return known

    def _sides(self) -> list[frozenset[int]]:
        """Return one side of each distinct partition to explore."""
        nodes = self._nodes
        if not self.faults.partitions:
            return []
        if self.faults.splits:
            sides = [self._named_side(names) for names in self.faults.splits]
        else:
            # The first node is always on the far side, so each split is listed once.
            rest = nodes[1:]
            sizes = range(1, len(nodes))
            sides = [frozenset(side) for size in sizes for side in combinations(rest, size)]
        once: dict[frozenset[frozenset[int]], frozenset[int]] = {}
        for side in sides:
            once.setdefault(frozenset({side, frozenset(nodes) - side}), side)
        return list(once.values())

    def _named_side(self, names: tuple[str, ...]) -> frozenset[int]:
        slots = {self.names[slot]: slot for slot in self._nodes}
        for name in names:
            if name not in slots:
                raise ScenarioError(f"Faults(splits=...): {name!r} is not a node of this world")
        side = frozenset(slots[name] for name in names)
        if not side or side == set(self._nodes):
            where = "is empty" if not side else "leaves no node on the other side"
            raise ScenarioError(f"Faults(splits=...): the side {names!r} {where}")
        return side


def _less(budgets: tuple[float, ...], cost: int) -> tuple[float, ...]:
    return tuple(budget - (at == cost - 1) for at, budget in enumerate(budgets))
