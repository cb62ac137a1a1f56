"""Chooses the next bound of a scenario that has none."""

from __future__ import annotations

from collections.abc import Mapping

from happysim.search.state_sets.growth import Growth
from happysim.search.state_sets.sizes import Quantity

# The level of the search's own bound rises by one, or by one for each so many that it has.
_LEVELS_PER_STEP = 3


def next_bound(proved: Growth, cuts: Mapping[Quantity, int]) -> Growth:
    """Return the bound to try after `proved`, which has cut the sizes `cuts`."""
    return proved.raised(cuts, max(1, proved.level // _LEVELS_PER_STEP))
