"""Finds the globals through which the first `on_start` of one node reaches another node.

Those handlers run inside `World.of`, before a check records any global. They may fill a table that
each process would fill alike. So if they change something, each start is repeated from the earlier
globals, and must leave its node with the same ones that all starts together have left.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any
from weakref import WeakKeyDictionary

from happysim.content.freeze import Frozen
from happysim.errors import NoClock
from happysim.model.program_node import is_program
from happysim.sandbox.hidden_state import Change, HiddenState
from happysim.sandbox.older_threads import older_threads
from happysim.sandbox.ownership import Owner, Ownership
from happysim.step.local_step import Event
from happysim.step.process import NodeProcess
from happysim.worlds.tables.tables import Tables

# The class and the initial fields of each node of a world, and its `allows`.
_Setup = tuple[tuple[tuple[type, Frozen], ...], tuple[str, ...]]
# By the function of a scenario. A change persists, so a later call of that may make none.
_CHANGES: WeakKeyDictionary[Callable[..., Any], dict[_Setup, Change]] = WeakKeyDictionary()


@contextmanager
def watching_starts(function: Callable[..., Any], tables: Tables) -> Iterator[None]:
    """Record a change of shared state by the block, which starts the nodes of `tables`.

    `function` is the scenario that is building them.
    """
    # Programs and adopted objects have their own globals.
    nodes = [n for n in tables.nodes if not (is_program(n.kind) or n.kind.happysim_adopts)]
    kinds = list(dict.fromkeys(node.kind for node in nodes))
    ownership = Ownership.of(function, *kinds)
    starters = (base for kind in kinds for base in kind.__mro__ if "on_start" in vars(base))
    has_start = any(ownership.of_module(base.__module__) is Owner.USER for base in starters)
    # A thread may change a global at any moment.
    if len(nodes) < 2 or not has_start or "state" in tables.allows or older_threads(ownership):
        yield
        return
    before = HiddenState(kinds, ownership, tables.allows)
    before.save()
    yield
    if before.changed(is_quick=True):
        after = {kind: HiddenState([kind], ownership, tables.allows) for kind in kinds}
        if change := _shared_change(nodes, before, after):
            _CHANGES.setdefault(function, {})[setup_of(tables)] = change


def change_by_starts(function: Callable[..., Any], tables: Tables) -> Change | None:
    """Return what `watching_starts` has found for `tables` of the scenario `function`."""
    changes = _CHANGES.get(function)
    return changes.get(setup_of(tables)) if changes else None


def setup_of(tables: Tables) -> _Setup:
    """Return a key for the nodes of `tables` and what they are allowed."""
    return tuple((node.kind, node.made_with) for node in tables.nodes), tables.allows


def _shared_change(
    nodes: list[NodeProcess], before: HiddenState, after: dict[type, HiddenState]
) -> Change | None:
    """Return a variable that one of `nodes` would see with another value in a process of its own.

    `before` has the variables ahead of all starts, and `after` those of each class behind them.
    """
    for hidden in after.values():
        hidden.save()
    try:
        for node in nodes:
            if not before.restore():  # A cache cannot be put back.
                return None
            with suppress(NoClock):  # Such a start is a step of the search, which watches it.
                node.run(node.initial(), Event("start"))
                if change := after[node.kind].changed(is_quick=True):
                    return change
        return None
    finally:
        for hidden in after.values():
            hidden.restore()
