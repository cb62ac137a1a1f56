"""Change detection: finds the fields that a step changed, by comparing them with copies.

How a field is copied depends on its annotation and its value. Immutable data is kept by reference.
A flat list, dict or set of such data gets a shallow copy, a mutable dataclass is copied field by
field, and anything deeper is frozen. A comparison costs about as much as walking a list of
pointers.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple, get_args, get_origin

from happysim.content.codec import field_names
from happysim.content.freeze import freeze, thaw
from happysim.content.stable_set import StableSet
from happysim.errors import FreezeError
from happysim.sim.runtime.node import LiveNode
from happysim.sim.runtime.values import (
    SHARED,
    STABLE,
    cannot_change,
    hints_of,
    identity,
    is_log,
    is_record,
    promise_of,
)

# Pseudo-fields for a node's status and timers, which a property may read too.
STATUS, TIMERS = "(status)", "(timers)"
# Likewise for the values of a program's accessors.
ACCESSED = "(accessed)"
_FLAT = (list, dict, set, frozenset)
_COPIED = frozenset({list, dict, set, StableSet})


class Copier(NamedTuple):
    """How values of one annotation are copied, compared with a copy, and restored from one."""

    copy: Callable[[Any], Any]
    is_same: Callable[[Any, Any], bool]
    restore: Callable[[Any], Any]


class ChangedFields:
    """Keeps copies of some fields of one node, to find which of them a step has changed."""

    def __init__(self, live: LiveNode) -> None:
        self.live = live
        self._copies: dict[str, Any] = {}
        self._status = live.status
        self._deadlines = live.timers.deadlines
        self._timers: set[str] = set(self._deadlines)
        self._kind: type | None = None
        self._copiers: dict[str, Copier] = {}
        self._is_accessed = False

    def watch(self, names: set[str]) -> None:
        """Start watching the fields in `names`, from their current values."""
        self._is_accessed |= ACCESSED in names
        for name in names:
            if name not in self._copies and name not in (STATUS, TIMERS, ACCESSED):
                self._copies[name] = self._copier(name).copy(self.live.values.get(name))

    def _copier(self, name: str) -> Copier:
        if self._kind is not self.live.kind:
            self._kind, self._copiers = self.live.kind, {}
        known = self._copiers.get(name)
        if known is None:
            known = self._copiers[name] = copier_of(hints_of(self.live.kind).get(name, Any))
        return known

    def find(self) -> set[str]:
        """Return the watched fields that differ from their copies, and update those copies."""
        found = set()
        live = self.live
        if live.status != self._status:
            self._status = live.status
            found.add(STATUS)
        steps = getattr(live.node, "happysim_steps", None) if self._is_accessed else None
        if steps is not None and steps.take_change():
            found.add(ACCESSED)
        if self._deadlines.keys() != self._timers:
            self._timers = set(self._deadlines)
            found.add(TIMERS)
        values, copiers = live.values, self._copiers
        if self._kind is not live.kind:
            copiers = {}
        for name, old in self._copies.items():
            new = values.get(name)
            # Mutable values are copied, so an identical object must be immutable.
            if new is not old:
                copier = copiers.get(name) or self._copier(name)
                if not copier.is_same(old, new):
                    self._copies[name] = copier.copy(new)
                    found.add(name)
        return found

    def copy_now(self) -> dict[str, Any] | None:
        """Copy the fields during a handler, or return None if it has left one that cannot be.

        If it has changed neither the status nor a watched field, only those are in the result.
        """
        live, values = self.live, self.live.values
        names = live.kind.happysim_fields
        with suppress(FreezeError):
            may_be_same = live.status == self._status and not self._is_accessed
            if may_be_same and all(
                values.get(name) is old or self._copier(name).is_same(old, values.get(name))
                for name, old in self._copies.items()
            ):
                return dict(self._copies)
            if all(name in values for name in names):
                return {name: self._copier(name).copy(values[name]) for name in names}
        return None

    def restore(self, copies: dict[str, Any]) -> dict[str, Any]:
        """Rebuild fields from their `copies`, by name."""
        return {name: self._copier(name).restore(copy) for name, copy in copies.items()}

    def restored(self) -> dict[str, Any]:
        """Rebuild the node's watched fields, status and timers from their last copies, by name."""
        fields = self.restore(self._copies)
        return {**fields, STATUS: self._status, TIMERS: tuple(sorted(self._timers))}


def copier_of(hint: Any) -> Copier:
    """Return the `Copier` for values with the annotation `hint`."""
    promised = promise_of(hint)
    if promised == SHARED:
        return _BY_REFERENCE
    origin, inner = get_origin(hint), get_args(hint)
    flat = origin in _FLAT and all(promise_of(each) == SHARED for each in inner)
    if flat or promised == STABLE or is_log(hint):
        return _SHALLOW
    return _dataclass_copier(hint) if is_record(hint) else _BY_RUNTIME_TYPE


def _equal(old: Any, new: Any) -> bool:
    return type(old) is type(new) and bool(old == new)


def _copy_flat(value: Any) -> Any:
    return value.copy() if type(value) in _COPIED else _copy_any(value)


def _copy_any(value: Any) -> Any:
    kind = type(value)
    if kind in _COPIED:
        held = [*value, *value.values()] if kind is dict else value
        return value.copy() if all(map(cannot_change, held)) else Content(freeze(value))
    return value if cannot_change(value) else Content(freeze(value))


class Content:
    """The frozen copy of a value that has nested mutable parts."""

    __slots__ = ("frozen",)

    def __init__(self, frozen: Any) -> None:
        self.frozen = frozen


def _is_same(copy: Any, value: Any) -> bool:
    return copy.frozen == freeze(value) if type(copy) is Content else _equal(copy, value)


def _restore(copy: Any) -> Any:
    return thaw(copy.frozen) if type(copy) is Content else _copy_flat(copy)


_BY_REFERENCE = Copier(identity, _equal, identity)
_SHALLOW = Copier(_copy_flat, _is_same, _restore)
_BY_RUNTIME_TYPE = Copier(_copy_any, _is_same, _restore)


class Parts(NamedTuple):
    """The copy of a mutable dataclass, with one copy per field."""

    copies: tuple[Any, ...]


def _dataclass_copier(kind: type) -> Copier:
    """Return the `Copier` for the mutable dataclass `kind`."""
    hints = hints_of(kind)
    names = field_names(kind)
    copiers = [copier_of(hints.get(name, Any)) for name in names]
    comparisons = [copier.is_same for copier in copiers]

    def copy(value: Any) -> Any:
        if type(value) is not kind:
            return _copy_any(value)
        fields = zip(names, copiers, strict=True)
        return Parts(tuple(copier.copy(getattr(value, name)) for name, copier in fields))

    def is_same(before: Any, value: Any) -> bool:
        if type(before) is not Parts or type(value) is not kind:
            return type(before) is not Parts and _is_same(before, value)
        # This runs at every step, and a generator would cost more than the comparisons.
        for name, is_same_field, old in zip(names, comparisons, before.copies, strict=True):
            new = getattr(value, name)
            if new is not old and not is_same_field(old, new):
                return False
        return True

    def restore(before: Any) -> Any:
        if type(before) is not Parts:
            return _restore(before)
        made: Any = object.__new__(kind)
        for name, copier, old in zip(names, copiers, before.copies, strict=True):
            setattr(made, name, copier.restore(old))
        return made

    return Copier(copy, is_same, restore)
