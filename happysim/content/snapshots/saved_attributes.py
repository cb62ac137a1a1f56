"""Notices and undoes the assignments of a call to global objects that an adopted object shares."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterable
from operator import is_
from typing import Any

from happysim.content.snapshots.tree import address_of
from happysim.sandbox.cpython import attributes_of, base_in_c, dict_of, slot_values, slots_of


class SavedAttributes:
    """The present attributes of those `values` that are instances of classes written in Python.

    `has_changed` says whether their content has changed. That of a path has not if it has only
    cached its hash, for example.
    """

    def __init__(self, values: Iterable[Any], has_changed: Callable[[], bool]) -> None:
        instances = (value for value in values if base_in_c(type(value)) is object)
        self._saved = [(instance, attributes_of(instance)) for instance in instances]
        self._has_changed = has_changed

    def changed(self) -> list[Any]:
        """Return the instances that have other attributes now."""
        changed = [instance for instance, old in self._saved if _differs(instance, old)]
        return changed if changed and self._has_changed() else []

    def copies(self) -> dict[int, Any]:
        """Return, by address, a copy of each changed instance and of each that leads to one."""
        copies: dict[int, Any] = {}
        waiting = self.changed()
        while waiting:
            for instance in waiting:
                copy = copies[address_of(instance)] = object.__new__(type(instance))
                _replace_attributes(copy, attributes_of(instance))
            others = (instance for instance, _ in self._saved if address_of(instance) not in copies)
            waiting = [instance for instance in others if _holds_any(instance, copies)]
        return copies

    def restore(self) -> None:
        """Give each instance its saved attributes, without calling any code of its class."""
        for instance, old in self._saved:
            if _differs(instance, old):
                _replace_attributes(instance, old)


class _Calls(threading.local):
    def __init__(self) -> None:
        self.running: list[SavedAttributes] = []


# The attributes from the start of each running call, for the snapshots that are taken during it.
CALLS = _Calls()


def changed_by_calls() -> list[Any]:
    """Return the global objects to which the running calls have assigned so far."""
    return [instance for saved in CALLS.running for instance in saved.changed()]


def substituted(value: Any, copies: dict[int, Any]) -> Any:
    """Return the copy of `value` in `copies`, or a tuple with those of its items, or `value`."""
    if issubclass(type(value), tuple):
        items = [substituted(item, copies) for item in value]
        return value if all(map(is_, items, value)) else tuple.__new__(type(value), items)
    return copies.get(address_of(value), value)


def substitute_in(holder: Any, copies: dict[int, Any]) -> None:
    """Put `copies` in the place of their originals, among the items or attributes of `holder`."""
    kind: type = type(holder)
    if issubclass(kind, dict | list | deque):
        for key, item in [*(holder.items() if issubclass(kind, dict) else enumerate(holder))]:
            if (new := substituted(item, copies)) is not item:
                holder[key] = new
    if _holds_any(holder, copies):
        old = attributes_of(holder)
        _replace_attributes(holder, {name: substituted(old[name], copies) for name in old})


def _holds_any(instance: Any, copies: dict[int, Any]) -> bool:
    return any(substituted(held, copies) is not held for held in attributes_of(instance).values())


def _differs(instance: Any, old: dict[str, Any]) -> bool:
    new = attributes_of(instance)
    return [*new] != [*old] or not all(map(is_, new.values(), old.values()))


def _replace_attributes(instance: Any, attributes: dict[str, Any]) -> None:
    kind: type = type(instance)
    slots = slots_of(kind)
    for name in slot_values(instance):
        slots[name].__delete__(instance)
    stored: Any = dict_of(instance)
    if stored:
        stored.clear()
    for name, value in attributes.items():
        if name in slots:
            slots[name].__set__(instance, value)
        else:
            stored[name] = value
