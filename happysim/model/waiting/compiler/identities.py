"""Keeps the identity of immutable values while handlers wait, so that `is` means the same after.

A state has only values, so a frozen record in a field and in a local comes back as two objects. The
paths that held one object are saved as a *link*, and are given one object again in the next step.
"""

from __future__ import annotations

from collections.abc import Iterable
from copy import copy
from dataclasses import dataclass, field
from typing import Any

from happysim.content.stable_set import StableFrozenSet
from happysim.model.waiting.compiler.constants import Constant, Constants
from happysim.model.waiting.compiler.loops import Watch
from happysim.model.waiting.compiler.values import (
    Member,
    Path,
    changed,
    has_identity,
    is_mutable,
    members_of,
    parts_of,
)
from happysim.model.waiting.tasks import Links
from happysim.sandbox.cpython import FIELD_ATOMS, attributes_of

# Python itself may or may not share equal values of these classes. Equal ones are linked, which
# adds no states.
_SHARED_IF_EQUAL = (str, bytes, int, float)
# CPython has one object for each of these.
_SMALL_INTEGERS = range(-5, 257)


def links_in(fields: dict[str, Any], frames: list[tuple[Any, ...]], constants: Constants) -> Links:
    """Return the links among the `fields` of a node, its saved `frames` and its `constants`."""
    constants.refresh()
    finder = _Finder(constants, [value for saved in frames for value in saved])
    for name, value in fields.items():
        finder.enter(value, (name,))
    for number, saved in enumerate(frames):
        for position, value in enumerate(saved):
            finder.enter(value, (number, position))
    groups = (frozenset(paths) for paths in finder.paths.values() if len(paths) > 1)
    return Links(frozenset(groups))


def relink(links: Links, node: Any, frames: list[tuple[Any, ...]], constants: Constants) -> None:
    """Put one object at all paths of each of the `links`, in `node` and in `frames`."""
    root = _Branch()
    objects = {}
    for number, paths in enumerate(links.groups):
        for path in paths:
            if type(path[0]) is Constant:
                objects[number] = constants.at(path)
                continue
            branch = root
            for key in path:
                branch = branch.below.setdefault(key, _Branch())
            branch.link = number
    for key, branch in root.below.items():
        if type(key) is int:
            frames[key] = _relinked(frames[key], branch, objects)
        else:
            old = getattr(node, key)
            new = _relinked(old, branch, objects)
            if new is not old:
                setattr(node, key, new)


def _all_parts(value: Any) -> Iterable[tuple[Any, Any]]:
    if isinstance(value, BaseException):
        return [("args", value.args), *attributes_of(value).items()]
    if type(value) is Watch:
        return [("container", value.container)]
    return [*members_of(value), *parts_of(value)]


class _Finder:
    """Collects the `paths` of each immutable object, and of the atoms that equal a local."""

    def __init__(self, constants: Constants, local_values: list[Any]) -> None:
        self.paths: dict[Any, list[Path]] = {}
        self._constants = constants
        self._entered: set[int] = set()
        self._atoms = {
            value
            for value in local_values
            if type(value) in _SHARED_IF_EQUAL
            and not (type(value) is int and value in _SMALL_INTEGERS)
        }

    def enter(self, value: Any, path: Path) -> None:
        kind = type(value)
        address = id(value)
        if kind in FIELD_ATOMS and not has_identity(value):
            if value in self._atoms:
                self.paths.setdefault((kind, repr(value)), []).append(path)
            return
        constant = self._constants.path_of(value)
        if has_identity(value):
            self.paths.setdefault(address, [constant] if constant else []).append(path)
        elif is_mutable(kind):
            if address in self._entered:
                return
            self._entered.add(address)
        if constant is None:
            for key, part in _all_parts(value):
                # A key that holds a NaN equals no other, so no path leads through it.
                if not _holds_nan(key):
                    self.enter(part, (*path, key))


def _holds_nan(value: Any) -> bool:
    if type(value) in FIELD_ATOMS:
        return has_identity(value)
    return any(_holds_nan(part) for _, part in _all_parts(value))


@dataclass
class _Branch:
    """A node in the tree of paths: the number of its `link`, if any, and the branches by key."""

    link: int | None = None
    below: dict[Any, _Branch] = field(default_factory=dict)


def _relinked(value: Any, branch: _Branch, objects: dict[int, Any]) -> Any:
    """Return `value`, in which each link below `branch` has its one of the `objects`."""
    if branch.below:
        value = _with_relinked_parts(value, branch, objects)
    return value if branch.link is None else objects.setdefault(branch.link, value)


def _with_relinked_parts(value: Any, branch: _Branch, objects: dict[int, Any]) -> Any:
    changes = {}
    members = {}
    for key, old in _all_parts(value):
        if key in branch.below:
            new = _relinked(old, branch.below[key], objects)
            if new is old:
                continue
            if type(key) is Member:
                members[old] = new
            else:
                changes[key] = new
    if changes:
        can_change = is_mutable(type(value)) or type(value) is Watch
        value = changed(value if can_change else copy(value), changes)
    if members:
        value = _with_members(value, members)
    return value


def _with_members(value: Any, members: dict[Any, Any]) -> Any:
    """Return the set or dict `value`, with the values of `members` for its equal keys."""
    if isinstance(value, frozenset):
        return StableFrozenSet([members.get(old, old) for old in frozenset.__iter__(value)])
    if isinstance(value, set):
        value.difference_update(members)
        value.update(members.values())
        return value
    pairs = list(value.items())
    value.clear()
    for key, item in pairs:
        value[members.get(key, key)] = item
    return value
