"""Tells a long wait without a cycle from a count towards a timeout; see `counting.py`."""

from __future__ import annotations

import re
from collections import defaultdict

from happysim.model.choice import Kind
from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.walk import Lasso, Walk
from happysim.spec.liveness.branch_distances import Distances
from happysim.spec.liveness.durations import OUTLASTS, longest_declared
from happysim.spec.liveness.stall import COUNTS, Suspicion
from happysim.worlds.tables.renumber import renumber, with_faults
from happysim.worlds.tables.rows import Move

_OF_PROGRAMS = "a program may only be counting towards a limit; check it by=swarm() to decide"
_NAME = re.compile(r"\w*")


def only_suspected(walk: Walk, lasso: Lasso | None, is_new: bool = False) -> Suspicion | None:
    """Return a suspicion if `walk` has stayed hot after `lasso`, but may be counting to a limit.

    The cached steps of programs cannot be watched. So their run is only suspected if it `is_new`,
    and is otherwise accepted, as saved traces may hold one.
    """
    old = walk.space
    if lasso is None or not lasso.hot or (old.tables.has_programs and not is_new):
        return None
    later, distances = walk.schedule[len(lasso.schedule) :], Distances()
    unmet = old.unmet_reason(walk.states[-1]) or ""
    if old.tables.has_programs:
        return Suspicion(_OF_PROGRAMS, unmet, len(later), (), lasso.schedule)
    # New tables have no cached steps, so each handler runs again.
    tables = with_faults(old.tables, old.tables.faults)
    tables.caches_by_field = False
    space = ProductSpace(old.prop, tables, None, old.history)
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
    return Suspicion(COUNTS.format(distances.place), unmet, len(later), (), lasso.schedule)


def is_too_brief(walk: Walk, lasso: Lasso) -> bool:
    """Return whether `walk` has stayed hot after `lasso` without outlasting a declared duration.

    The walk is untimed, but it lasts at least as long as the successive delays of any one timer.
    """
    space = walk.space
    if not lasso.hot or space.tables.has_programs:
        return False
    delays: dict[tuple[int, str], float] = {}
    waited: defaultdict[tuple[int, str], float] = defaultdict(float)
    for step, offer in enumerate(walk.taken):
        if step >= len(lasso.schedule) and offer.choice.kind is Kind.FIRE:
            timer = (offer.slot, offer.choice.what)
            waited[timer] += delays.get(timer, 0.0)
        if isinstance(offer.move, Move):
            for name, low, _ in offer.move.delays:
                delays[offer.slot, name] = low
    if not waited:
        return False
    return max(waited.values()) < OUTLASTS * longest_declared(space.tables, space.prop.scenario)
