"""Keeps a state constraint from hiding the crashes inside a handler.

A search omits a crash at a sync if the whole handler and then a crash give the same result. But a
constraint may exclude the state between those two steps. To list all such crashes would multiply
the states, so the tables list only those that change a part which the constraint reads.

A search begins with the parts that the constraint reads in the initial states. If it later
excludes a state after reading another part, the search starts over with that part too.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from happysim.errors import SearchRestart
from happysim.spec.scenario import Bounds
from happysim.step.crash_points import ANYTHING, MESSAGES, STATUS, TIMERS
from happysim.step.process import NodeProcess
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The parts other than fields, by the first item of their key in `World.read`.
_PARTS = {"status": STATUS, "timers": TIMERS, "inbox": MESSAGES}
# The bounds of the search that would start over. A replay evaluates constraints too, and does not.
_SEARCHED: ContextVar[Bounds | None] = ContextVar("searched bounds", default=None)


class ConstraintReadsMore(SearchRestart):
    """A state was excluded by parts that `Bounds.constrained` lacks. Its argument has them."""


@contextmanager
def watching_constraint(bounds: Bounds | None) -> Iterator[None]:
    """Return a context in which the constraint of `bounds` may raise `ConstraintReadsMore`."""
    token = _SEARCHED.set(bounds)
    try:
        yield
    finally:
        _SEARCHED.reset(token)


def list_crashes_for(constraint: Callable[[World], bool] | None, tables: Tables) -> None:
    """Let `tables` list every crash that `constraint` may hide, for code that cannot start over."""
    if constraint is not None:
        tables.constrain(frozenset({ANYTHING}))


def check_exclusion(constraint: Callable[[World], bool], world: World) -> None:
    """Raise `ConstraintReadsMore` if `constraint`, which has just excluded `world`, is watched.

    Do nothing if the search has the crashes for all parts that it has read.
    """
    bounds = _SEARCHED.get()
    if bounds is None or bounds.within is not constraint or not isinstance(world._log, list):
        return
    known = bounds.constrained | world.tables.constrained
    parts = parts_read(world, world._log)
    if ANYTHING not in known and not parts <= known:
        raise ConstraintReadsMore(parts)


def parts_read(world: World, keys: Iterable[tuple[Any, ...]]) -> frozenset[str]:
    """Return the names of the parts of `world` with these `keys` that a crash may change."""
    tables = world.tables
    crashable = tables.faults.crashable or tables.names
    parts = set()
    for what, *place in keys:
        if what == "inbox" and tables.network.kind == "ordered":
            return frozenset({ANYTHING})  # There, any crash may remove messages.
        if what == "inbox" or not place:
            parts.add(_PARTS.get(what, ANYTHING))
            continue
        process = tables.processes[place[0]]
        if not isinstance(process, NodeProcess) or process.name not in crashable:
            continue
        if what == "field":
            for version in process.versions:
                parts.update(version.kind.happysim_fields[place[1] : place[1] + 1])
        else:
            parts.add(_PARTS.get(what, ANYTHING))
    return frozenset(parts)
