"""A walk over the objects of a run, which is much cheaper than a fingerprint."""

from __future__ import annotations

import gc
from contextlib import suppress
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any
from weakref import WeakSet, ref

from happysim.programs.heap.fingerprint import Opaque
from happysim.programs.heap.places import Items
from happysim.programs.loop import Future, Task
from happysim.programs.states.fingerprinter import NOT_MISSED
from happysim.programs.states.instance import Instance
from happysim.programs.threads.fingerprint import paused, read_stack
from happysim.sandbox.finalizers import FINALIZERS
from happysim.sandbox.intercept import sandboxed

_OF_CODE = (type, ModuleType, FrameType, CodeType)
# The runs that may have an object which only weak references reach.
HOLD_WEAKLY: WeakSet[Instance] = WeakSet()


def objects_of(instance: Instance) -> list[Any]:
    """Return the objects that the run `instance` has made, and that it can still reach."""
    loop = instance.loop
    old = instance.isolation.reachable.names
    level = _changed_globals(instance)
    level += loop.tasks, loop._ready, loop.pending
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
            elif kind in (Task, Future) or not str(kind.__module__).startswith("happysim."):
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
