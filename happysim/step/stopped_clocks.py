"""Notes a node whose adopted object reads a clock that nothing advances, or only its timers."""

from __future__ import annotations

from collections.abc import Collection

from happysim.model.adoption.adopted_outside import (
    CLOCK_ASSUMED,
    CONNECTED_CLOCK_ASSUMED,
    STOPPED_CLOCK,
    STOPPED_CONNECTED_CLOCK,
)
from happysim.model.adoption.connected_times import UNTRIED_TIMES
from happysim.model.node import Node
from happysim.model.note import Note
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import names_in
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.reachable_code import ReachableCode
from happysim.step.usage.declarations import users_methods


def stopped_clocks(
    kind: type[Node], assumed: Collection[str], allows: Collection[str]
) -> set[Note]:
    """Return the notes on the clocks in a node of `kind`, whose steps have `assumed` these.

    `allows` has the words that its world accepts.
    """
    notes = set()
    if CLOCK_ASSUMED in assumed and not _may_advance(kind):
        notes.add(STOPPED_CLOCK)
    if CONNECTED_CLOCK_ASSUMED in assumed and not _may_advance(kind):
        connection = getattr(kind, "connection", None)
        if connection is None or not (connection.timers or connection.has_schedule):
            notes.add(STOPPED_CONNECTED_CLOCK)
        elif connection.skips_time and "time" not in allows:
            notes.add(UNTRIED_TIMES)
    return notes


@cache_by_node_class
def _may_advance(kind: type[Node]) -> bool:
    """Return whether the code of `kind` names `adopt.advance`, or sets the clock itself."""
    if getattr(kind, "happysim_sets_clock", False):
        return True
    methods = list(users_methods(kind))
    helpers = sandboxed(None, ReachableCode, methods, [kind]).functions
    return any("advance" in names_in(function.__code__) for function in (*methods, *helpers))
