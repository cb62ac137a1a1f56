"""Guesses whether a quantity is finite, as the stage of a procedure is, and how far runs take it.

A bound that cuts such a quantity may keep the procedure from ever ending, although each handler
runs. A wrong guess only decides whether the bound is offered as a hint.
"""

from __future__ import annotations

from collections.abc import Sequence

from happysim.search.checked_search import CheckedSearch
from happysim.search.state_sets.endless_growth import keeps_growing_above
from happysim.search.state_sets.run_sizes import RunSizes
from happysim.search.state_sets.sizes import Quantity
from happysim.worlds.world import World


def finite_size_above(
    limit: int,
    quantity: Quantity,
    runs: Sequence[Sequence[World]],
    sizes: RunSizes,
    search: CheckedSearch,
) -> int | None:
    """Return the largest size of `quantity` in `runs`, if that is above `limit` and seems final.

    One that keeps growing has its largest size only late in the longest runs. A queue may be short
    in all of them, so further runs of `search` then try to make it grow.
    """
    peaks = []
    for run in runs:
        peak = sizes.peak(quantity, run)
        if peak is None:
            return None
        peaks.append(peak)
    size = max((peak.size for peak in peaks), default=0)
    if size <= limit:
        return None
    depth = min(peak.depth for peak in peaks if peak.size == size)
    if 2 * depth >= max(map(len, runs)):
        return None
    if keeps_growing_above(size, quantity, search):
        return None
    return size
