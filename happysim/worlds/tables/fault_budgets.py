"""The fault state of a world: its remaining fault budgets, nodes down, partition and cuts."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import permutations

from happysim.errors import ScenarioError
from happysim.model.choice import BUDGETS, OF_NETWORK, Choice, Kind
from happysim.model.fault_steps import Partition
from happysim.model.faults import Faults
from happysim.model.splits import LISTED_NODES_MAX, drawn_partitions_note, sides_of
from happysim.step.process import NodeProcess, Process
from happysim.worlds.tables.rows import (
    CRASHES,
    FAIL,
    FREE,
    IGNORED,
    LOST,
    LOST_ON_LINK,
    PAID,
    RESTARTS,
    FaultState,
    Numbering,
)


class FaultBudgets(Numbering):
    """Numbers the fault states (budgets left, nodes down, network), and computes their changes.

    In fault state 0, no budget has been used.
    """

    def __init__(self, processes: Sequence[Process], faults: Faults) -> None:
        super().__init__(FaultState(faults.budgets))
        self.faults = faults
        self.names = [each.name for each in processes]
        # Slots of nodes: client scripts reach both sides of a partition.
        self._nodes = [at for at, each in enumerate(processes) if isinstance(each, NodeProcess)]
        self.splits = self._sides()
        # Why `splits` lacks partitions that the scenario allows, or "" if it has all.
        self.gap = ""
        if faults.partitions and not faults.splits and len(self._nodes) > LISTED_NODES_MAX:
            self.gap = drawn_partitions_note(len(self._nodes))
        self.paid: dict[tuple[int, int], int] = {}
        self.known_moves: dict[int, tuple[int, ...]] = {}
        self._network_faults: dict[int, list[tuple[int, Choice]]] = {}
        # The budgets of those faults. An unlimited budget does not show that it was used.
        self._offered: set[str] = set()
        # Whether `partial_sends` has added crashes inside a first `on_start`. They need not pay it.
        self.has_start_crashes = False

    def pay(self, fault_state: int, cost: int) -> int:
        """Return the number of the fault state after a fault, or -1 if its budget is used up.

        `cost` identifies the budgets that the fault uses.
        """
        known = self.paid.get((fault_state, cost))
        if known is None:
            known = self.paid[fault_state, cost] = self._pay(self.values[fault_state], cost)
        return known

    def _pay(self, fault_state: FaultState, cost: int) -> int:
        if cost >= LOST_ON_LINK:
            number = self.number(fault_state)
            link = divmod(cost - LOST_ON_LINK, len(self.names))
            return number if self.blocked(number, *link) else -1
        if cost in (IGNORED, LOST):
            return self.number(fault_state)
        if cost == FAIL:
            return self.number(fault_state._replace(down=fault_state.down + 1))
        # A node that an exception has crashed was not counted.
        down = max(0, fault_state.down + (cost in CRASHES) - (cost in RESTARTS))
        left = zip(BUDGETS, fault_state.budgets, strict=True)
        budgets = tuple(budget - (name in PAID[cost]) for name, budget in left)
        if min(budgets) < 0 or (cost in CRASHES and down > self.faults.down_max):
            return -1
        return self.number(fault_state._replace(budgets=budgets, down=down))

    def outage_cost(self, source: int, target: int) -> int:
        """Return the cost of a loss on a blocked link, or `FREE` if nothing can block that link."""
        is_of_nodes = source != target and source in self._nodes and target in self._nodes
        if not (is_of_nodes and self.faults.blocks_links):
            return FREE
        return LOST_ON_LINK + source * len(self.names) + target

    def was_paid(self, budget: int) -> bool:
        """Return whether a fault with index `budget` in `Faults.budgets` was ever injected."""
        name = list(BUDGETS)[budget]
        if name == "partial_sends" and self.has_start_crashes:
            return True
        if BUDGETS[name] in OF_NETWORK:
            left = {each.budgets[budget] for each in self.values}
            if left != {self.faults.budgets[budget]} or name in self._offered:
                return True
        return any(
            name in PAID.get(cost, ()) and after >= 0 for (_, cost), after in self.paid.items()
        )

    def network_faults(self, fault_state: int) -> list[tuple[int, Choice]]:
        """Return each enabled partition, heal, cut and mend as (next fault state, choice)."""
        known = self._network_faults.get(fault_state)
        if known is None:
            known = []
            for after, choice in self._changes(self.values[fault_state]):
                left = zip(BUDGETS, after.budgets, strict=True)
                budgets = tuple(budget - (name in choice.budgets) for name, budget in left)
                if min(budgets) >= 0:
                    self._offered.update(choice.budgets)
                    known.append((self.number(after._replace(budgets=budgets)), choice))
            self._network_faults[fault_state] = known
        return known

    def network_fault(self, fault_state: int, wanted: Choice) -> tuple[int, Choice] | None:
        """Return `wanted` as one of the `network_faults`, or None if it is not enabled.

        It may be a partition that they lack because they are a sample.
        """
        listed = self.network_faults(fault_state)
        for after, choice in listed:
            if choice == wanted:
                return after, choice
        partitioned = next((after for after, e in listed if e.kind is Kind.PARTITION), None)
        fault = wanted.fault
        if not self.gap or not isinstance(fault, Partition) or partitioned is None:
            return None
        names = fault.sides[0]
        side = self.side_like(frozenset(at for at in self._nodes if self.names[at] in names))
        choice = Choice(Kind.PARTITION, what=self.cut_text(side))
        if not side or choice != wanted:
            return None
        return self.number(self.values[partitioned]._replace(cut=side)), choice

    def _changes(self, value: FaultState) -> Iterator[tuple[FaultState, Choice]]:
        """Yield each way in which the network of `value` can change, whatever the budgets."""
        if value.cut:
            yield value._replace(cut=frozenset()), Choice(Kind.HEAL)
        else:
            for side in self.splits:
                yield value._replace(cut=side), Choice(Kind.PARTITION, what=self.cut_text(side))
        if self.faults.cuts:
            for link in permutations(self._nodes, 2):
                kind = Kind.MEND if link in value.links else Kind.CUT
                text = " -> ".join(self.names[slot] for slot in link)
                yield value._replace(links=value.links ^ {link}), Choice(kind, what=text)

    def moves(self, fault_state: int) -> tuple[int, ...]:
        """Return the fault states that the `network_faults` lead to from `fault_state`."""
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

    def named_links(self, links: frozenset[tuple[int, int]]) -> tuple[tuple[str, str], ...]:
        """Return the names of the sender and the receiver of each of `links`, in order of slots."""
        return tuple((self.names[source], self.names[target]) for source, target in sorted(links))

    def blocked(self, fault_state: int, source: int, target: int) -> bool:
        """Return whether a partition or a cut blocks messages from `source` to `target`."""
        _, _, cut, links = self.values[fault_state]
        if links and (source, target) in links:
            return True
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
        if not self.faults.splits:
            return rest if self._nodes[0] in side else side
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
            sides = [frozenset(side) for side in sides_of(nodes)]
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
