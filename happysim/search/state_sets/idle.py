"""Proves a `quiescent` property as an invariant of the combinations in which each process is idle.

A process is idle if it has no step of its own but a fault. Each quiescent or terminal state is such
a combination, also one with a node that is down or a client that waits. A caller that retries has a
timer, and so is not idle. But a message may be in flight, so a failed check is no violation.
"""

from __future__ import annotations

from happysim.search.checked_search import CheckedSearch
from happysim.search.vacuity.reached import Reached
from happysim.search.vacuity.sample import sample
from happysim.spec.property import Property, Sort
from happysim.spec.witness import IS_COMPANION, expects_run
from happysim.worlds.world import World

NEEDS_MESSAGES = "it may be false while each node waits for a message in flight"
NEVER_QUIESCENT = "no run has reached a quiescent state"


def is_checked_when_idle(prop: Property) -> bool:
    """Return whether `prop` is a plain `quiescent` property, which no run should violate."""
    is_plain = not (prop.divergence or prop.is_of_deadlock or expects_run(prop))
    return prop.sort is Sort.QUIESCENT and is_plain


def reaches_quiescence(search: CheckedSearch) -> bool:
    """Return whether one of a few runs of `search` reaches a quiescent state."""

    def is_quiescent(world: World) -> bool:
        return world.is_quiescent

    IS_COMPANION.put(is_quiescent, True)
    scenario = search.scenario.with_new_tables()
    goal = Property(Sort.REACHABLE, scenario, is_quiescent, "a quiescent state")
    return goal in sample(Reached(), scenario, [goal], search.bounds.within, until={goal}).facts
