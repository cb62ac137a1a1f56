"""Leaves partitions and cuts out of an exhaustive search, if no property can see them.

Why it is sound. A partition or a cut changes only the fault state, and only holds messages back, on
every kind of network. So a run stays a run if its partitions, heals, cuts and mends are deleted. It
is then no longer, and passes through the same local states, messages in flight and histories.
Whether a state is quiescent does not depend on the partition either.

Four things can see the difference:

- A search with `uses_up`, if a blocked link may lose messages.
- A property or a constraint that reads the fault state. The checker raises `ReductionIsVisible`.
- A step property, because a partition is a step that changes no node. `WithoutPartitions` has a
  step from each state to itself instead, and the checker raises if that violates the property.
- `no_deadlock` if a partition may never heal, and `recovers`, which starts runs from each state.
"""

from __future__ import annotations

from typing import Any

from happysim.model.choice import BUDGETS, OF_NETWORK
from happysim.model.faults import Faults
from happysim.search.checked_search import CheckedSearch
from happysim.spec.gate import Subsumes
from happysim.spec.liveness.recovery_search import recoveries_in

# The names in `Faults` of the budgets that such a search does not use.
UNUSED_BUDGETS = tuple(name for name, kind in BUDGETS.items() if kind in OF_NETWORK)


class WithoutPartitions:
    """The kernel's `Model` that is `model` without partitions and cuts.

    With `stutters`, a step that changes nothing takes their place.
    """

    def __init__(self, model: Any, stutters: bool) -> None:
        self._stutters = stutters
        self.moves, self.state, self.put = model.moves, model.state, model.put
        self.pay, self.record, self.blocked = model.pay, model.record, model.blocked
        self.kernel_view, self.symmetry = model.kernel_view, model.symmetry

    def ledger_moves(self, fault_state: int) -> tuple[int, ...]:
        """See `Model`."""
        return (fault_state,) if self._stutters else ()


def can_leave_out_partitions(search: CheckedSearch) -> bool:
    """Return whether `search` has partitions or cuts, and nothing is known to see them."""
    if not search.tables.faults.blocks_links:
        return False
    if search.uses_up and search.tables.loses_in_outages:
        return False
    if search.checker.may_stay_cut or any(map(recoveries_in, search.properties)):
        return False
    # An initial state may have a partition already, which must then be able to heal.
    return all(
        search.tables.ledger_moves(start.ledger) and not (start.partition or start.cut_links)
        for start in search.starts.values()
    )


def subsumed_faults(search: CheckedSearch) -> Subsumes:
    """Return the faults that the finished `search` has covered without a step for each."""
    # A program can tell a partition from a delay, because it has a clock.
    is_seen = search.checker.may_have_read_faults or search.tables.has_programs
    if is_seen or not can_leave_out_partitions(search):
        return Subsumes.NOTHING
    return Subsumes.PARTITIONS


def left_out_text(faults: Faults) -> str:
    """Describe this reduction for the verdict on a scenario with `faults`."""
    names = " and ".join(name for name in ("partitions", "cuts") if getattr(faults, name))
    return f"without {names}, which delay covers"
