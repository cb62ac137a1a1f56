"""The local steps of the tables, for a kernel that manages inboxes and cells itself.

Such a kernel asks once for the effects of a handler in a local state, and applies the rules of
`network` to the inboxes on its own. So the protocol's Python code runs only for new local
transitions, not for each new combination of a local state and an inbox.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from happysim.model.network import Inbox
from happysim.worlds.tables.rows import DROP, DUPLICATE, FREE, Cell, Effect

if TYPE_CHECKING:
    from happysim.worlds.tables.tables import Tables


class KernelView:
    """The local steps of one `Tables`; see `happysim.kernel.contract.KernelView`."""

    # No message is omitted from an inbox.
    forgetful = False

    def __init__(self, tables: Tables) -> None:
        self.tables = tables

    def network(self) -> tuple[str, int, int]:
        """Return the network's kind, and the costs of a drop and a duplicate (`FREE` if off)."""
        budgets, kind = self.tables.budgets, self.tables.network.kind
        return (
            "unordered" if kind == "causal" else kind,  # The local steps enforce causal order.
            DROP if budgets[DROP - 1] else FREE,
            DUPLICATE if budgets[DUPLICATE - 1] else FREE,
        )

    @property
    def spared(self) -> list[int]:
        """The slots whose messages, sent or received, are never dropped."""
        may_drop = self.tables.faults.may_drop
        return [slot for slot, name in enumerate(self.tables.names) if not may_drop(name, name)]

    def cell_content(self, slot: int, cell: int) -> Cell:
        """Return the local state and the inbox of `cell`."""
        found: Cell = self.tables.cells[slot].values[cell]
        return found

    def cell_number(self, slot: int, state: int, inbox: Inbox) -> int:
        """Return the number of the cell with `state` and `inbox`."""
        return self.tables.cells[slot].number(tuple.__new__(Cell, (state, inbox)))

    def rank(self, envelope: int) -> tuple[int, str]:
        """Return the sort key of `envelope` in an inbox: its sender's slot and its text."""
        return self.tables.envelopes.rank[envelope]

    def forgets(self, slot: int, state: int, envelope: int) -> bool:
        """Return False, because this view omits no message from an inbox."""
        return False

    def batch(self, number: int) -> tuple[tuple[int, ...], int]:
        """Return (its messages, -1) for batch `number`, or ((), slot) if it empties a link.

        That is the link from the process `slot`, which has crashed.
        """
        numbers = self.tables.batches.values[number]
        if numbers and numbers[0] == "cut":
            return (), numbers[1]
        return numbers, -1

    def delivery(self, slot: int, state: int, envelope: int) -> list[Effect]:
        """Return the effects of delivering `envelope`, ending with those that ignore it.

        The list is empty if the delivery is not a step.
        """
        tables = self.tables
        effects = tables.delivery_effects(slot, state, envelope)
        if tables.uses_up:
            return [*effects, *tables.ignored_effects(slot, state, envelope)]
        return effects

    def receives(self, slot: int, state: int) -> bool:
        """Return whether process `slot` can receive messages in `state`, that is, is up."""
        return self.tables.receives(slot, state)

    def own(self, slot: int, state: int) -> tuple[list[Effect], list[Effect], tuple[bool, ...]]:
        """Return a process's spontaneous steps, its faults, and which faults break its links."""
        own, faults = self.tables.own_effects(slot, state)
        return own, faults, tuple([effect.choice.is_crash for effect in faults])
