"""Doubts a node whose adopted object reads a clock that nothing advances."""

from __future__ import annotations

from collections.abc import Collection

from happysim.model.adoption.adopted_outside import (
    CLOCK_ASSUMED,
    CONNECTED_CLOCK_ASSUMED,
    STOPPED_CLOCK,
    STOPPED_CONNECTED_CLOCK,
    TIME_DECIDES,
)
from happysim.model.node import Node
from happysim.model.note import Note
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import names_in
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.reachable_code import ReachableCode
from happysim.step.usage.declarations import users_methods


def stopped_clocks(kind: type[Node], assumed: Collection[str]) -> set[Note]:
    """Return the doubts about the clocks in a node of `kind`, whose steps have `assumed` these."""
    doubts = set()
    if CLOCK_ASSUMED in assumed and not _may_advance(kind):
        doubts.add(STOPPED_CLOCK)
    connection = getattr(kind, "connection", None)
    # The node of an object that takes `schedule` sees for itself if no timer is pending.
    has_timers = getattr(connection, "timers", None) or getattr(connection, "has_schedule", False)
    is_stopped = CONNECTED_CLOCK_ASSUMED in assumed and not has_timers
    if (is_stopped or TIME_DECIDES in assumed) and not _may_advance(kind):
        doubts.add(STOPPED_CONNECTED_CLOCK)
    return doubts


@cache_by_node_class
def _may_advance(kind: type[Node]) -> bool:
    """Return whether the code of `kind` names `adopt.advance`, or sets the clock itself."""
    if getattr(kind, "happysim_sets_clock", False):
        return True
    methods = list(users_methods(kind))
    helpers = sandboxed(None, ReachableCode, methods, [kind]).functions
    return any("advance" in names_in(function.__code__) for function in (*methods, *helpers))
