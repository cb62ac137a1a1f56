"""A walk over the objects of a run, which is much cheaper than a fingerprint.

A fingerprint also reveals sets whose order depends on addresses, and weak references. In a run
without fingerprints a walk looks for those, but only while the program is young or larger than
ever, and then ever more rarely.
"""

from __future__ import annotations

import gc
import sys
from asyncio import BaseTransport
from contextlib import suppress
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any
from weakref import WeakSet, ref

from happysim.programs.heap.fingerprint import Opaque
from happysim.programs.heap.places import Items
from happysim.programs.loop import Future, Task
from happysim.programs.net.endpoint import Endpoint
from happysim.programs.net.socket_api import Socket
from happysim.programs.states.fingerprinter import FRAGILE, NOT_MISSED
from happysim.programs.states.instance import Instance
from happysim.programs.threads.fingerprint import paused, read_stack
from happysim.sandbox.finalizers import FINALIZERS
from happysim.sandbox.intercept import sandboxed

_OF_CODE = (type, ModuleType, FrameType, CodeType)
# The classes of ours that lead to a program's objects, such as the protocol of a connection.
_HOLDERS = (Task, Future, Endpoint, Socket, BaseTransport)
# The runs that may have an object which only weak references reach.
HOLD_WEAKLY: WeakSet[Instance] = WeakSet()
# A program's objects are walked after each of its first steps.
_YOUNG_STEPS = 32
# Once its walks have visited so many objects, the next waits until it has twice the size, or four
# times the steps. A walk for each new thread or socket would take quadratic time.
_CHEAP_OBJECTS = 50_000


class RunWalks:
    """Walks the unhashed runs of one program, and keeps the results that hold for all of them."""

    def __init__(self) -> None:
        # The most tasks, threads and sockets that a run has had at a walk.
        self._largest = 0
        # The objects of all walks, and the program's steps at the last.
        self._walked = 0
        self._count = 0
        # Whether one has had an object that only weak references reach.
        self._holds_weakly = False
        # Ids of changed containers, with counts of references at which no loop was over them.
        self._unlooped: set[tuple[int, int]] = set()

    def after_step(self, instance: Instance, count: int, is_due: bool = False) -> int:
        """Walk `instance` if that `is_due`, or is worthwhile after its program's `count` steps.

        Return the number of walked objects. Raises `StartAgain` if a set is unstable.
        """
        loop = instance.loop
        size = len(loop.tasks) + len(loop.threads.all) + len(loop.network.ends)
        if self._walked <= _CHEAP_OBJECTS:
            is_due |= count <= _YOUNG_STEPS or size > self._largest or not count & (count - 1)
        else:
            is_due |= size >= 2 * self._largest > 0 or count >= 4 * max(self._count, _YOUNG_STEPS)
        walked = 0
        if is_due:
            self._count = count
            self._largest = max(size, self._largest)
            walked = self._walk(instance)
            self._walked += walked
        if self._holds_weakly:
            HOLD_WEAKLY.add(instance)
        return walked

    def _walk(self, instance: Instance) -> int:
        old = instance.isolation.reachable.names
        found = objects_of(instance)
        targets = {*map(id, keep_weak_targets(instance, found))}.difference(old)
        if targets and not self._holds_weakly:
            self._holds_weakly = not targets.issubset(map(id, found))
        instance.isolation.stabilize_sets(found)
        return len(found)

    def has_disturbed_loop(self, instance: Instance) -> bool:
        """Return whether `instance` was iterating over a container when that was swapped out.

        An iterator holds a reference, so the search for one is repeated only for a new count.
        """
        held = [e.owner for e in instance.changed if type(e) is Items or not e.is_namespace]
        if not held:
            return False
        counts = {id(e): sys.getrefcount(e) for e in held if not issubclass(type(e), list)}
        if counts.items() <= self._unlooped:
            return False
        found = sandboxed(None, objects_of, instance)
        loops = [
            e for e in found if type(e) in FRAGILE and counts.keys() & map(id, gc.get_referents(e))
        ]
        self._unlooped.update(() if loops else counts.items())
        return not all(instance.call_inside(_has_kept_its_place, each) for each in loops)


def _has_kept_its_place(iterator: Any) -> bool:
    """Return whether `iterator` is of a plain dict, from which no earlier key was deleted."""
    with suppress(RuntimeError):
        is_plain = type(iterator).__name__.startswith("dict_")
        return is_plain and len(iterator.__reduce__()[1][0]) == iterator.__length_hint__()
    return False


def objects_of(instance: Instance) -> list[Any]:
    """Return the objects that the run `instance` has made, and that it can still reach."""
    loop = instance.loop
    old = instance.isolation.reachable.names
    level = _changed_globals(instance)
    level += loop.tasks, loop._ready, loop.pending, loop.network.bound, loop.network.ends
    with suppress(Opaque):
        level += [value for thread in paused(loop.threads) for value in _stack_of(thread)]
    found: dict[int, Any] = {}
    while level:
        holders: list[Any] = []
        for value in filter(gc.is_tracked, level):
            kind = type(value)
            if issubclass(kind, _OF_CODE):
                continue
            address = id(value)
            if address in found or address in old:
                continue
            found[address] = value
            if kind is FunctionType:
                holders.append(value.__closure__)
            elif issubclass(kind, _HOLDERS) or not str(kind.__module__).startswith("happysim."):
                holders.append(value)
        level = gc.get_referents(*holders)
    return list(found.values())


def _changed_globals(instance: Instance) -> list[Any]:
    if instance.changed.is_outside:  # It is swapped in.
        return [place.changes(held) for place, held in instance.isolation.changed().items()]
    # A copy of a dict or a set would call the user's `__hash__` without the run's globals.
    return [
        held if type(place) is Items or not place.is_namespace else place.changes(held)
        for place, held in instance.changed.items()
    ]


def _stack_of(thread: Any) -> Any:
    thread.strand.stack = thread.strand.stack or read_stack(thread)
    return thread.strand.stack[0]


def keep_weak_targets(instance: Instance, objects: list[Any]) -> list[Any]:
    """Keep the targets of the weak references among `objects` alive until the next step.

    Return those targets. The collector must not clear a weak reference between two steps of
    `instance`, because a replay would not.
    """
    targets = [ref.__call__(value) for value in objects if issubclass(type(value), ref)]
    kept = [target for target in targets if not issubclass(type(target), NOT_MISSED)]
    instance.reads[ref] = kept
    return kept


def _before_collection() -> None:
    for instance in list(HOLD_WEAKLY):
        loop = instance.loop
        try:
            instance.is_walked = True
            if not (loop.is_entered or loop.is_over or ref in instance.reads):
                keep_weak_targets(instance, sandboxed(None, objects_of, instance))
        finally:
            instance.is_walked = False


FINALIZERS.before_collection.append(_before_collection)
