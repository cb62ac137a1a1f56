"""Finds properties and handlers that read a global of which an adopted object changes a copy."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from types import FunctionType
from typing import Any

from happysim.content.snapshots.global_objects import Way, global_objects
from happysim.content.snapshots.identity_use import identity_use
from happysim.content.snapshots.left_behind import LeftBehind
from happysim.content.snapshots.snapshot import Snapshot, snapshots_in
from happysim.content.snapshots.tree import address_of
from happysim.model.adoption.adopted_sharing import copied_global_doubt
from happysim.model.note import Note
from happysim.search.vacuity.absent_classes import classes_in
from happysim.search.vacuity.misspelled_texts import roots_of
from happysim.search.vacuity.sources import is_users
from happysim.spec.property import Property
from happysim.step.local_step import NodeState
from happysim.step.usage.declarations import users_methods
from happysim.worlds.world import World


def stale_globals(properties: Sequence[Property], starts: list[World]) -> Iterator[Note]:
    """Yield a doubt for each such global of the objects in the initial states `starts`."""
    snapshots = (snapshot for start in starts for snapshot in _snapshots_of(start))
    originals = [original for snapshot in snapshots for original in snapshot.left_behind]
    if not originals:
        return
    methods = (method for kind in classes_in(starts) for method in users_methods(kind))
    # `on_start` is where a node gives the global to the constructor.
    handlers = [method for method in filter(is_users, methods) if method.__name__ != "on_start"]
    yield from _notes(handlers, [part for part in originals if not part.is_of_template])
    for prop in properties:
        yield from _notes(roots_of(prop), originals, prop.name)


def _snapshots_of(start: World) -> Iterator[Snapshot]:
    for slot in range(len(start.tables.processes)):
        state = start.tables.states[slot].values[start.state_number(slot)]
        if isinstance(state, NodeState):
            yield from snapshots_in(state.fields)


def _notes(
    code: Iterable[object], originals: list[LeftBehind], subject: str = ""
) -> Iterator[Note]:
    """Yield doubts on the `originals` that `code` can look up, for the property `subject`."""
    roots = [root for root in code if isinstance(root, type | FunctionType)]
    uses_is = identity_use(*roots).depends
    differing = [part for part in originals if part.is_changed or (uses_is and part.has_identity)]
    for name in sorted(_read_by(roots, differing)):
        yield copied_global_doubt(name, subject)


def _read_by(roots: list[Any], originals: list[LeftBehind]) -> set[str]:
    """Return the names of the globals by which the code `roots` can look up an original."""
    named = global_objects(*roots)
    objects = {} if named is None else named.current().objects
    found = filter(None, (objects.get(address_of(original.value)) for original in originals))
    return {read.name for read in found if read.way is Way.METHOD}
