"""Tells a long wait without a cycle from a count towards a timeout; see `counting.py`."""

from __future__ import annotations

import re

from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.walk import Lasso, Walk
from happysim.spec.liveness.branch_distances import Distances
from happysim.spec.liveness.stall import COUNTS, Suspicion
from happysim.worlds.tables.renumber import renumber, with_faults

_NAME = re.compile(r"\w*")


def only_suspected(walk: Walk, lasso: Lasso | None) -> Suspicion | None:
    """Return a suspicion if `walk` has stayed hot after `lasso`, but is counting to a limit."""
    old = walk.space
    if lasso is None or not lasso.hot or old.tables.has_programs:
        return None
    # New tables have no cached steps, so each handler runs again.
    tables = with_faults(old.tables, old.tables.faults)
    tables.caches_by_field = False
    space = ProductSpace(old.prop, tables, None, old.history)
    later, distances = walk.schedule[len(lasso.schedule) :], Distances()
    with tables.using_up(True):
        first = space.first(renumber(walk.states[0].world, tables))
        at = Prefix(space, first).along(lasso.schedule)
        with distances.watching():
            for now, choice in enumerate(later):
                name = _NAME.findall(choice.what)[0]
                distances.begin_step((choice.node, choice.source, name), now)
                at = at and at.then(choice)
    if distances.is_quiet(len(later)):
        return None
    unmet = old.unmet_reason(walk.states[-1]) or ""
    return Suspicion(COUNTS.format(distances.place), unmet, len(later), (), lasso.schedule)
