"""Guesses from the code of an object which of its parts are changed in place."""

from __future__ import annotations

import enum
from collections.abc import Iterator
from functools import lru_cache
from random import Random  # noqa: TID251 - nothing is drawn
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import Any

from happysim.content.snapshots.global_objects import GlobalObjects
from happysim.content.snapshots.interning import is_immutable
from happysim.content.snapshots.named_code import named_code
from happysim.content.snapshots.saved_attributes import changed_by_calls
from happysim.content.snapshots.tree import address_of
from happysim.sandbox.cpython import ATOMS, attributes_of, base_in_c

_CODE = (type, FunctionType, BuiltinFunctionType, ModuleType, enum.Enum)
# Any use of these changes them.
_CONSUMED = (Iterator, Random)


class ForeseenChanges:
    """The changes that the code of `near` seems to make to the `parts` of one object."""

    def __init__(self, near: GlobalObjects, parts: list[Any]) -> None:
        self._near = near
        self._changed = {*map(address_of, changed_by_calls())}
        self._fixed: set[int] = set()
        # The names of the attributes that hold each part, by its address.
        self._holders: dict[int, list[str]] = {}
        for holder in parts:
            if type(holder) not in (dict, list):
                for name, held in attributes_of(holder).items():
                    self._holders.setdefault(address_of(held), []).append(name)

    def is_fixed(self, root: Any) -> bool:
        """Return whether `root` is immutable, or an object of such parts that nothing changes."""
        # A function or a class is a part only if it is local, and then it may have a state.
        if issubclass(type(root), (dict, list, *_CODE)):
            return False
        seen = set()
        waiting = [root]
        while waiting:
            value = waiting.pop()
            kind: Any = type(value)
            address = address_of(value)
            is_known = address in seen or address in self._fixed
            if is_known or kind in ATOMS or issubclass(kind, _CODE):
                continue
            seen.add(address)
            if issubclass(kind, tuple | frozenset):
                waiting += value
            elif base_in_c(kind) is not object:
                if not is_immutable(kind):
                    return False
            elif self.is_changed(value):
                return False
            else:
                waiting += attributes_of(value).values()
        self._fixed |= seen
        return True

    def is_changed(self, value: Any) -> bool:
        """Return whether a running call has changed `value` in place, or some code seems to."""
        if address_of(value) in self._changed:
            return True
        kind: Any = type(value)
        holders = self._holders.get(address_of(value), ())
        if issubclass(kind, _CODE) or (kind in (dict, list) and not holders):
            return False
        if issubclass(kind, _CONSUMED) or named_code(kind, False).assigns_itself:
            return True
        if is_immutable(kind):
            return False
        changed = [code.written for code in self._near.methods]
        if base_in_c(kind) is not object:  # as by `peer.votes |= others`
            changed += [code.assigned_of_others for code in self._near.methods]
        if any(not names.isdisjoint(holders) for names in changed):
            return True
        attributes = {*attributes_of(value), *_defaults_of(kind)}
        return bool(attributes) and not self._near.assigned.isdisjoint(attributes)


@lru_cache(maxsize=4096)
def _defaults_of(kind: type) -> frozenset[str]:
    """Return the names of the class attributes and slots of `kind`."""
    members = (pair for base in kind.__mro__ for pair in vars(base).items())
    return frozenset(name for name, it in members if not (callable(it) or name.endswith("__")))
