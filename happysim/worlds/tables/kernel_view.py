"""The local steps of the tables, for a kernel that manages inboxes and cells itself.

Such a kernel asks once for the effects of a handler in a local state, and applies the rules of
`network` to the inboxes on its own. So the protocol's Python code runs only for new local
transitions, not for each new combination of a local state and an inbox.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from happysim.model.network import Inbox
from happysim.worlds.tables.rows import DROP, DUPLICATE, FREE, Cell, Effect, PairUpdate

if TYPE_CHECKING:
    from happysim.worlds.tables.tables import Tables

# Stands for a batch that changes the local state of its receiver.
UPDATES = -2


class KernelView:
    """Gives a search kernel the cached steps of each process; see `kernel.contract.KernelView`."""

    def __init__(self, tables: Tables) -> None:
        self.tables = tables
        self.updated = tables.updated
        self.outage_costs = tables.outage_costs

    @property
    def forgetful(self) -> bool:
        """Whether inboxes omit messages: here, those of connections that have ended."""
        return self.tables.tracks_connections

    def network(self) -> tuple[str, int, int]:
        """Return the network's kind, and the codes of the budgets for a drop and for a duplicate.

        A code is `FREE` if that fault is not injected.
        """
        budgets, kind = self.tables.budgets, self.tables.network.kind
        return (
            "unordered" if kind == "causal" else kind,  # The local steps enforce causal order.
            DROP if budgets[DROP - 1] else FREE,
            DUPLICATE if budgets[DUPLICATE - 1] else FREE,
        )

    @property
    def spared(self) -> list[int]:
        """The indexes of the processes whose messages, sent or received, are never dropped."""
        may_drop = self.tables.faults.may_drop
        return [slot for slot, name in enumerate(self.tables.names) if not may_drop(name, name)]

    def cell_content(self, slot: int, cell: int) -> Cell:
        """Return the local state and the inbox that have the number `cell` for process `slot`."""
        found: Cell = self.tables.cells[slot].values[cell]
        return found

    def cell_number(self, slot: int, state: int, inbox: Inbox) -> int:
        """Return the number that stands for this local `state` and `inbox` of process `slot`."""
        return self.tables.cells[slot].number(tuple.__new__(Cell, (state, inbox)))

    def rank(self, envelope: int) -> tuple[int, str, int | None]:
        """Return the sender and the text of message number `envelope`, and its queue on `tcp()`."""
        envelopes = self.tables.envelopes
        key, text = envelopes.rank[envelope]
        if self.tables.network.has_connections:
            return envelopes.values[envelope].source, text, key
        return key, text, None

    def forgets(self, slot: int, state: int, envelope: int) -> bool:
        """Return whether message `envelope` is left out of the inbox of `slot` in `state`."""
        return self.tables.is_lost(slot, state, envelope)

    def batch(self, number: int) -> tuple[tuple[int, ...], int]:
        """Return what a step sends to one inbox, given its `number`: (message numbers, -1).

        If the step is a crash that empties the link from process `slot`, return ((), slot). If it
        also changes the receiver's connections, return (message numbers, `UPDATES`).
        """
        numbers = self.tables.batches.values[number]
        if numbers and numbers[0] == "cut":
            return (), numbers[1]
        return numbers, UPDATES if type(numbers) is PairUpdate else -1

    def delivery(self, slot: int, state: int, envelope: int) -> list[Effect]:
        """Return the effects of delivering message number `envelope` to process `slot` in `state`.

        Those that only consume the message come last. The list is empty if the delivery is not a
        step.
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
        """Return the steps of process `slot` from `state` that need no message, and its faults.

        A third value says for each fault whether it is a crash, which breaks the process's links.
        """
        own, faults = self.tables.own_effects(slot, state)
        return own, faults, tuple([effect.choice.is_crash for effect in faults])
