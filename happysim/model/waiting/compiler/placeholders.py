"""Turns the locals of waiting methods into plain data and back, and keeps their aliases.

A state is a tree of values, in which no list occurs twice. So between steps, each further reference
to a mutable object is replaced by the path of the first. Exceptions, ranges and constants
are replaced too.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterator, Sequence
from copy import copy
from dataclasses import dataclass, replace
from types import FunctionType, ModuleType
from typing import Any

from happysim.content.freeze import freeze_plain
from happysim.model.waiting.calls import Failure
from happysim.model.waiting.compiler.constants import Constant, Constants
from happysim.model.waiting.compiler.copied_loops import detached
from happysim.model.waiting.compiler.identities import relink
from happysim.model.waiting.compiler.loops import Items, Watch
from happysim.model.waiting.compiler.observations import Observations
from happysim.model.waiting.compiler.values import (
    CONTAINERS,
    Path,
    changed,
    is_mutable,
    is_opaque,
    part_at,
    parts_of,
)
from happysim.model.waiting.tasks import Links
from happysim.model.waiting.text import UNLISTED
from happysim.sandbox.cpython import EXACT_ATOMS, attributes_of

# The saved locals of one frame.
Saved = tuple[Any, ...]

_LEAVES = EXACT_ATOMS | {bool, float}
# The `__hash__` of a class whose instances may change.
_BY_IDENTITY: tuple[Any, ...] = (None, object.__hash__)
_CODE = (type, FunctionType, ModuleType)


# The placeholders are not frozen, so that `is_plain` is false for a value that holds one.
@dataclass
class Alias:
    """Stands for the object at `path`."""

    path: Path


@dataclass
class Caught:
    """Stands for an exception, and for the `cause` from which it was raised."""

    failure: Failure
    cause: Any


@dataclass
class Span:
    """Stands for a `range`."""

    start: int
    stop: int
    step: int


@dataclass
class Watched:
    """Stands for a `Watch`."""

    container: Any
    has_changed: bool


class UntrackedAlias(Exception):
    """The local at `path` shares a mutable object with the inside of an `owner`.

    That is an adopted object, or one with `__freeze__`. No path leads into it, because it may come
    back from a state in another shape.
    """

    def __init__(self, path: Path, owner: object) -> None:
        super().__init__(path, owner)
        self.path = path
        self.owner = owner


@dataclass(frozen=True, slots=True)
class _Box:
    value: Any


def is_plain(values: tuple[Any, ...]) -> bool:
    """Return True if a quick check finds `values` immutable throughout."""
    if EXACT_ATOMS.issuperset(map(type, values)):
        return True
    return freeze_plain(_Box(values)) is not NotImplemented


def pack(
    frames: list[Saved], fields: Callable[[], dict[str, Any]], observations: Observations
) -> list[Saved]:
    """Return `frames` with placeholders, or `frames` itself if it needs none.

    `fields` returns the fields of the node that a local may share an object with. No value is
    changed in place, because it may belong to a global constant.
    """
    packer = _Packer(fields, observations)
    packed = [packer.pack(saved, (number,)) for number, saved in enumerate(frames)]
    return frames if all(map(operator.is_, packed, frames)) else packed


def unpack(
    frames: Sequence[Saved], node: Any, constants: Constants, links: Links | None
) -> list[Saved]:
    """Return the packed `frames` of `node` without their placeholders, and restore the `links`."""
    unpacker = _Unpacker(frames, node, constants)
    unpacked = [unpacker.unpack(saved) for saved in frames]
    if links is not None:
        relink(links, node, unpacked, constants)
    for watch in unpacker.watches:
        watch.restart()
    return unpacked


class _Packer:
    def __init__(self, fields: Callable[[], dict[str, Any]], observations: Observations) -> None:
        self._fields: Callable[[], dict[str, Any]] | None = fields
        self._observations = observations
        # By address: the path of each mutable object, or else the opaque object that holds it.
        self._paths: dict[int, Path] = {}
        self._owners: dict[int, object] = {}

    def pack(self, value: Any, path: Path) -> Any:
        kind = type(value)
        if kind is range:
            return Span(value.start, value.stop, value.step)
        if kind is Watch:
            value = Watched(value.container, value.has_changed())
        elif isinstance(value, Items):
            return self._pack_items(value, path)
        elif is_mutable(kind):
            if first := self._earlier_path(value, path):
                return Alias(first)
            if isinstance(value, BaseException):
                value = _caught(value, self._observations.exception)
            elif is_opaque(kind):
                self._enter_opaque_local(value, path)
                return value
        return self._pack_parts(value, path)

    def _pack_items(self, items: Items, path: Path) -> Any:
        """Pack the `items` of a loop. They are copied if they come from an opaque object."""
        try:
            return self._pack_parts(items, path)
        except UntrackedAlias as alias:
            for address, first in list(self._paths.items()):
                if first[: len(path)] == path:
                    del self._paths[address]
            return self._pack_parts(detached(items, alias.owner), path)

    def _pack_parts(self, value: Any, path: Path) -> Any:
        changes = {}
        for key, old in _parts(value):
            new = self.pack(old, (*path, key))
            if new is not old:
                changes[key] = new
        return changed(copy(value), changes) if changes else value

    def _earlier_path(self, value: Any, path: Path) -> Path | None:
        """Return the path at which the mutable `value` was seen, or else record `path`."""
        if self._fields is not None:
            for name, field in self._fields().items():
                if type(field) not in EXACT_ATOMS:
                    self._enter_field(field, (name,))
            self._fields = None
            self._observations.constants.refresh()
        address = id(value)
        if address in self._paths:
            return self._paths[address]
        if constant := self._observations.constants.path_of(value):
            return constant
        # An object that is hashed by its value does not change, so a copy is as good.
        if address in self._owners and type(value).__hash__ in _BY_IDENTITY:
            raise UntrackedAlias(path, self._owners[address])
        self._paths[address] = path
        return None

    def _enter_field(self, value: Any, path: Path) -> None:
        kind = type(value)
        if is_mutable(kind):
            if self._paths.setdefault(id(value), path) is not path:
                return  # The step fails anyway, because two fields share it.
            if is_opaque(kind):
                self._owners.update(dict.fromkeys(map(id, _mutable_inside(value)), value))
                return
        for key, part in _parts(value):
            self._enter_field(part, (*path, key))

    def _enter_opaque_local(self, value: Any, path: Path) -> None:
        for address in map(id, _mutable_inside(value)):
            if address in self._paths or address in self._owners:
                raise UntrackedAlias(path, value)
            self._owners[address] = value


class _Unpacker:
    """Follows paths in the packed `frames`, so it must not change those."""

    def __init__(self, frames: Sequence[Saved], node: Any, constants: Constants) -> None:
        self._frames = frames
        self._node = node
        self._constants = constants
        self.watches: list[Watch] = []
        # By the address of a packed mutable object: the object that is made of it.
        self._made: dict[int, Any] = {}

    def unpack(self, value: Any) -> Any:
        kind = type(value)
        if kind is Alias:
            return self._target(value.path)
        if kind is Span:
            return range(value.start, value.stop, value.step)
        if kind is Watched:
            watch = Watch(self.unpack(value.container), value.has_changed)
            self.watches.append(watch)
            return watch
        if id(value) in self._made:
            return self._made[id(value)]
        if kind is Caught:
            error = self._made[id(value)] = self.unpack(value.failure).error
            if value.cause is not None:
                BaseException.__setattr__(error, "__cause__", self.unpack(value.cause))
            return error
        parts = _parts(value)
        if not parts:
            return value
        made = copy(value)
        if is_mutable(kind):
            self._made[id(value)] = made
        return changed(made, {key: self.unpack(part) for key, part in parts})

    def _target(self, path: Path) -> Any:
        root, *keys = path
        if type(root) is Constant:
            return self._constants.at(path)
        if type(root) is int:
            return self.unpack(part_at(self._frames[root], keys))
        return part_at(getattr(self._node, root), keys)


def _caught(error: BaseException, keeps_context: bool) -> Caught:
    failure = Failure.of(error)
    if keeps_context:
        names = ("__context__", "__suppress_context__")
        more = [(UNLISTED + name, getattr(error, name)) for name in names]
        failure = replace(failure, attributes=(*failure.attributes, *more))
    return Caught(failure, error.__cause__)


def _parts(value: Any) -> list[tuple[Any, Any]]:
    """Return the parts of `value` that may be or hold something mutable, each after its key."""
    if isinstance(value, CONTAINERS):
        items = tuple(value.values() if isinstance(value, dict) else value)
        if is_plain(items):
            return []
    parts = [pair for pair in parts_of(value) if type(pair[1]) not in _LEAVES]
    return [] if is_plain(tuple([part for _, part in parts])) else parts


def _mutable_inside(owner: Any) -> Iterator[Any]:
    """Yield the mutable objects in the opaque `owner`, each once."""
    if hasattr(type(owner), "happysim_settled"):
        yield from (part for part in owner._happysim.parts() if is_mutable(type(part)))
        return
    seen = {id(owner)}
    pending = [owner]
    while pending:
        value = pending.pop()
        parts = list(attributes_of(value).values())
        if isinstance(value, CONTAINERS):
            parts += value.values() if isinstance(value, dict) else value
        for part in parts:
            kind = type(part)
            if kind not in _LEAVES and not issubclass(kind, _CODE) and id(part) not in seen:
                seen.add(id(part))
                pending.append(part)
                if is_mutable(kind):
                    yield part
