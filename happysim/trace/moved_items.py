"""Keeps the trace of a property in a list from passing on another item (`list_items.py`)."""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from happysim.spec.property import Property, Sort
from happysim.trace.file.apply_renames import renamed
from happysim.trace.file.format import Trace, TraceError
from happysim.trace.file.list_items import ITEM, how_to_confirm, items_for
from happysim.trace.replayed import Replayed


def on_own_item(first: Replayed, root: Path, replay: Callable[[Trace], Replayed]) -> Replayed:
    """Return the replay of the item that has the saved failure, or else `first`.

    `first` is the replay of the likeliest item, and `replay` makes another. Raises `TraceError` if
    the trace has no digest, and seems to be of an item that has been removed.
    """
    if first.broken and not first.finds_other_failure:
        return first
    trace = renamed(first.trace, root)
    module_name = trace.prop.partition(":")[0]
    items = items_for(trace, sys.modules[module_name]) if module_name in sys.modules else []
    if not items or first.prop.sort is Sort.REACHABLE:
        return first
    tried = [_functions_of(items[0].prop)]
    for item in items[1:]:
        is_meant_to_fail = item.prop.must_break or item.prop.sort is Sort.REACHABLE
        if is_meant_to_fail or _functions_of(item.prop) in tried:
            continue
        tried.append(_functions_of(item.prop))
        other = replay(replace(first.trace, prop=f"{module_name}:{item.name}"))
        if other.broken and not other.finds_other_failure:
            return replace(other, trace=replace(other.trace, prop=first.trace.prop))
    if ITEM not in trace.setup and _passes_unchanged(first):
        raise TraceError(
            f"{trace.where('property')}: the run is as it was saved, but does not violate "
            f"{items[0].name}, so its property may have been removed; {how_to_confirm(items[0])}"
        )
    return first


def _functions_of(prop: Property) -> tuple[object, ...]:
    """Return all that a replay takes from `prop`. The scenario's arguments come from the trace."""
    return prop.function, prop.liveness, prop.scenario.function


def _passes_unchanged(replayed: Replayed) -> bool:
    """Return whether the saved states pass, so that the property has changed, and not the code."""
    trace = replayed.trace
    if replayed.looks_ahead or trace.is_timed or replayed.prop.sort is Sort.NO_RAISE:
        return False  # Such a failure lies outside the states.
    if not trace.found:  # An update may have recorded the states after a fix.
        return False
    return replayed.exact and not replayed.broken
