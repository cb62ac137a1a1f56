"""A world as text, one fact per line. Saved traces hold its digest, so it must not change."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from happysim.model.choice import BUDGETS
from happysim.model.faults import NAMED_BUDGETS
from happysim.worlds.tables.rows import FaultState
from happysim.worlds.tables.tables import Tables

IN_FLIGHT, FAULTS_LEFT = "in flight", "faults left"


class Fact(NamedTuple):
    """One line of a state. Without a `node`, it is about the network or the faults."""

    node: str | None
    name: str
    value: str

    def __str__(self) -> str:
        if self.node is None:
            return f"{self.name}: {self.value}"
        return f"{self.node}.{self.name} = {self.value}"


def lines_of(tables: Tables, cell_numbers: Sequence[int], fault_state_number: int) -> list[str]:
    """Return a world as lines of text: fields, messages in flight, then faults.

    The world is given by numbers in `tables`: one for each process's local state and inbox, and one
    for the fault state.
    """
    cells = [each.values[at] for each, at in zip(tables.cells, cell_numbers, strict=True)]
    found = []
    for slot, name in enumerate(tables.names):
        for field, text in tables.state_text(slot, cells[slot].state):
            found.append(f"{name}.{field} = {text}")
    for slot, cell in enumerate(cells):
        found += map(tables.in_flight_lines[slot].__getitem__, tables.network.waiting(cell.inbox))
    facts = *tables.network_facts(cells), *_fault_facts(tables, fault_state_number)
    found += (f"{label}: {text}" for label, text in facts)
    return found


def facts_of(
    tables: Tables, cell_numbers: Sequence[int], fault_state_number: int
) -> Iterator[Fact]:
    """Yield each line of a world's text as a `Fact`. The arguments are those of `lines_of`.

    For plain text, `lines_of` is faster because it caches whole lines.
    """
    cells = [each.values[at] for each, at in zip(tables.cells, cell_numbers, strict=True)]
    for slot, name in enumerate(tables.names):
        yield from (Fact(name, *each) for each in tables.state_text(slot, cells[slot].state))
    for lines, cell in zip(tables.in_flight_lines, cells, strict=True):
        waiting = tables.network.waiting(cell.inbox)
        yield from (Fact(None, IN_FLIGHT, lines.text(each)) for each in waiting)
    yield from (Fact(None, *each) for each in tables.network_facts(cells))
    yield from (Fact(None, *each) for each in _fault_facts(tables, fault_state_number))


def _fault_facts(tables: Tables, number: int) -> Iterator[tuple[str, str]]:
    """Yield the label and the text of each line about the fault state with this `number`."""
    budgets = tables.fault_budgets
    fault_state: FaultState = budgets.values[number]
    yield FAULTS_LEFT, _budgets_text(tables.faults.budgets, fault_state.budgets)
    if fault_state.cut:
        yield "partition", budgets.cut_text(fault_state.cut)
    if fault_state.links:
        yield "cut links", ", ".join(map(" -> ".join, budgets.named_links(fault_state.links)))


def _budgets_text(declared: Sequence[float], left: Sequence[float]) -> str:
    """Format the fault budgets that are `left`, in a fixed order.

    Those in `NAMED_BUDGETS` appear with their names, and only if their `declared` budget is not 0.
    """
    shown = [
        f"{name} {budget}" if name in NAMED_BUDGETS else str(budget)
        for name, budget, at_first in zip(BUDGETS, left, declared, strict=True)
        if at_first or name not in NAMED_BUDGETS
    ]
    return " ".join(shown)
