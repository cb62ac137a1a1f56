"""What could tell the lowering for retries from the real one, so that it proves nothing.

`RetryRules.obstacle` has the rest: what only a step of a handler shows.
"""

from __future__ import annotations

from typing import Any

from happysim.model.used_names import may_read
from happysim.search.state_sets.checks import Check
from happysim.spec.property import Property
from happysim.worlds.tables.tables import Tables

# The fields whose values differ. So do the timers.
DIFFERING_FIELDS = ("awaiting", "call_numbers")
_READS_WAITS = "reads the timers, the open calls or the waiting runs of a node"


def difference_in(tables: Tables) -> str:
    """Return why the nodes of `tables` may behave differently in the lowering, or ""."""
    for node in tables.nodes:
        for version in node.versions:
            kind = version.kind
            if kind.happysim_honest_picks:
                return "a Byzantine node may forge the number of a call"
            if kind.happysim_routines is None:
                continue
            if may_read(kind, DIFFERING_FIELDS):
                return f"{kind.__name__} may read its own waits"
    return ""


def difference_for(prop: Property) -> str:
    """Return why `prop` may have another result in the lowering, whatever it reads, or ""."""
    if prop.divergence:
        return "it follows the timers and the calls of the nodes"
    return ""


def difference_read_by(check: Check, tables: Tables) -> str:
    """Return what `check` has read in the lowered `tables` that differs from the real ones."""
    for slot, process in enumerate(tables.processes):
        for kind in _waiting_kinds(process):
            if check.reads_timers(slot) or check.fields_read(slot) & _differing_mask(kind):
                return f"{'it' if check.prop else 'the state constraint'} {_READS_WAITS}"
    return ""


def difference_read_by_pasts(tables: Tables) -> str:
    """Like `difference_read_by`, for the history variables of `tables`."""
    pasts = tables.pasts
    if pasts is None:
        return ""
    for slot, process in enumerate(tables.processes):
        read = sum(1 << index for index in pasts.fields_read[slot])
        for kind in _waiting_kinds(process):
            if slot in pasts.timers_read or read & _differing_mask(kind):
                return f"a history variable {_READS_WAITS}"
    return ""


def _waiting_kinds(process: Any) -> list[Any]:
    if not hasattr(process, "kind"):
        return []
    kinds = [version.kind for version in process.versions]
    return [kind for kind in kinds if kind.happysim_routines is not None]


def _differing_mask(kind: Any) -> int:
    return sum(1 << kind.happysim_fields.index(name) for name in DIFFERING_FIELDS)
