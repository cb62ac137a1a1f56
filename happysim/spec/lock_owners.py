"""Adds its owner to each operation of a `Lock`, because a specification does not see the client."""

from __future__ import annotations

from collections.abc import Container
from dataclasses import dataclass, replace
from typing import Any

from happysim.spec import queue_and_lock
from happysim.spec.objects import SequentialObject, WrappedObject
from happysim.worlds.client_history.events import Events
from happysim.worlds.client_history.history import History


@dataclass(frozen=True)
class Acquire(queue_and_lock.Acquire):
    """Try to acquire the lock `key` for `owner`."""

    owner: Any = None


@dataclass(frozen=True)
class Release(queue_and_lock.Release):
    """Release the lock `key` if `owner` holds it."""

    owner: Any = None


_OWNED = {queue_and_lock.Acquire: Acquire, queue_and_lock.Release: Release}


def has_owners(model: SequentialObject) -> bool:
    """Return whether `model` is a `Lock` with owners, and not a subclass with its own `apply`."""
    lock = model.wrapped if isinstance(model, WrappedObject) else model
    return type(lock).apply is queue_and_lock.Lock.apply and getattr(lock, "owners", False)


def owned(operation: Any, owner: str) -> Any:
    """Return `operation` with its `owner`, if it is one of a lock and has none."""
    kind = _OWNED.get(type(operation))
    return operation if kind is None else kind(operation.key, owner)


def _client_of(lane: str, lanes: Container[str]) -> str:
    """Return the client of a `lane` such as `c~1` or `c/2`. A client may be called `rack/2` too."""
    name = _without_mark(lane)
    client, _, number = name.rpartition("/")
    return client if number.isdecimal() and client in lanes else name


def _without_mark(lane: str) -> str:
    """Return `lane` without the mark of a call that was given up."""
    name, _, number = lane.rpartition("~")
    return name if name and number.isdecimal() else lane


def with_callers_as_owners(history: History, events: Events, model: SequentialObject) -> Events:
    """Return the `events` of `history` with an owner in each operation, if `model` needs that."""
    if not has_owners(model) or _OWNED.keys().isdisjoint(map(type, events.operations)):
        return events
    names = {_without_mark(lane) for lane, _ in history.lanes}
    lanes = []
    for lane, calls in history.lanes:
        client = _client_of(lane, names)
        own = tuple(replace(call, operation=owned(call.operation, client)) for call in calls)
        lanes.append((lane, own))
    return History(tuple(lanes)).events
