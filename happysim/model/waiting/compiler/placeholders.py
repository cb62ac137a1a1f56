"""Turns the locals of waiting methods into plain data and back, and keeps their aliases.

A state is a tree of values, in which no list occurs twice. So between steps, each further reference
to a mutable object is replaced by the path of the first. Exceptions and ranges are replaced too.
"""

from __future__ import annotations

import operator
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from copy import copy
from dataclasses import dataclass, is_dataclass
from types import FunctionType, ModuleType
from typing import Any

from happysim.content.codec import cache_by_class, field_names
from happysim.content.freeze import freeze_plain
from happysim.content.unordered_dict import UnorderedDict
from happysim.model.waiting.calls import Failure
from happysim.sandbox.cpython import EXACT_ATOMS, attributes_of

# A field's name, or the number of a frame, and then indexes, keys and attributes.
Path = tuple[Any, ...]
# The saved locals of one frame.
Saved = tuple[Any, ...]

_CONTAINERS = (tuple, list, dict, deque)
_MUTABLE = (list, dict, set, deque, bytearray, BaseException)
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


def pack(frames: list[Saved], fields: Callable[[], dict[str, Any]]) -> list[Saved]:
    """Return `frames` with placeholders, or `frames` itself if it needs none.

    `fields` returns the fields of the node that a local may share an object with. No value is
    changed in place, because it may belong to a global constant.
    """
    packer = _Packer(fields)
    packed = [packer.pack(saved, (number,)) for number, saved in enumerate(frames)]
    return frames if all(map(operator.is_, packed, frames)) else packed


def unpack(frames: Sequence[Saved], node: Any) -> list[Saved]:
    """Return the packed `frames` of `node` without their placeholders."""
    unpacker = _Unpacker(frames, node)
    return [unpacker.unpack(saved) for saved in frames]


class _Packer:
    def __init__(self, fields: Callable[[], dict[str, Any]]) -> None:
        self._fields: Callable[[], dict[str, Any]] | None = fields
        # By address: the path of each mutable object, or else the opaque object that holds it.
        self._paths: dict[int, Path] = {}
        self._owners: dict[int, object] = {}

    def pack(self, value: Any, path: Path) -> Any:
        kind = type(value)
        if kind is range:
            return Span(value.start, value.stop, value.step)
        if _is_mutable(kind):
            if first := self._earlier_path(value, path):
                return Alias(first)
            if isinstance(value, BaseException):
                value = Caught(Failure.of(value), value.__cause__)
            elif _is_opaque(kind):
                self._enter_opaque_local(value, path)
                return value
        changes = {}
        for key, old in _parts(value):
            new = self.pack(old, (*path, key))
            if new is not old:
                changes[key] = new
        return _changed(copy(value), changes) if changes else value

    def _earlier_path(self, value: Any, path: Path) -> Path | None:
        """Return the path at which the mutable `value` was seen, or else record `path`."""
        if self._fields is not None:
            for name, field in self._fields().items():
                if type(field) not in EXACT_ATOMS:
                    self._enter_field(field, (name,))
            self._fields = None
        address = id(value)
        if address in self._paths:
            return self._paths[address]
        # An object that is hashed by its value does not change, so a copy is as good.
        if address in self._owners and type(value).__hash__ in _BY_IDENTITY:
            raise UntrackedAlias(path, self._owners[address])
        self._paths[address] = path
        return None

    def _enter_field(self, value: Any, path: Path) -> None:
        kind = type(value)
        if _is_mutable(kind):
            if self._paths.setdefault(id(value), path) is not path:
                return  # The step fails anyway, because two fields share it.
            if _is_opaque(kind):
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

    def __init__(self, frames: Sequence[Saved], node: Any) -> None:
        self._frames = frames
        self._node = node
        # By the address of a packed mutable object: the object that is made of it.
        self._made: dict[int, Any] = {}

    def unpack(self, value: Any) -> Any:
        kind = type(value)
        if kind is Alias:
            return self._target(value.path)
        if kind is Span:
            return range(value.start, value.stop, value.step)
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
        if _is_mutable(kind):
            self._made[id(value)] = made
        return _changed(made, {key: self.unpack(part) for key, part in parts})

    def _target(self, path: Path) -> Any:
        root, *keys = path
        is_local = type(root) is int
        found = self._frames[root] if is_local else getattr(self._node, root)
        for key in keys:
            found = found[key] if isinstance(found, _CONTAINERS) else getattr(found, key)
        return self.unpack(found) if is_local else found


@cache_by_class
def _is_mutable(kind: Any) -> bool:
    if issubclass(kind, _MUTABLE) or hasattr(kind, "__freeze__"):
        return True
    return hasattr(kind, "__dataclass_params__") and not kind.__dataclass_params__.frozen


@cache_by_class
def _is_opaque(kind: type) -> bool:
    return hasattr(kind, "__freeze__") and kind is not UnorderedDict


@cache_by_class
def _attributes(kind: type) -> tuple[str, ...]:
    """Return the fields of the dataclass `kind`, or none if it is something else, or a node."""
    is_record = is_dataclass(kind) and not hasattr(kind, "happysim_store_instead")
    return field_names(kind) if is_record else ()


def _parts(value: Any) -> list[tuple[Any, Any]]:
    """Return the parts of `value` that may be or hold something mutable, each after its key."""
    keys: Iterable[Any]
    if _is_opaque(type(value)):
        return []
    if isinstance(value, dict):
        keys = value
        parts = tuple(value.values())
    elif isinstance(value, _CONTAINERS):
        keys = range(len(value))
        parts = tuple(value)
    else:
        keys = _attributes(type(value))
        parts = tuple([getattr(value, name) for name in keys])
    if is_plain(parts):
        return []
    return [pair for pair in zip(keys, parts, strict=True) if type(pair[1]) not in _LEAVES]


def _changed(value: Any, changes: dict[Any, Any]) -> Any:
    """Return `value` with `changes` by key. It is a copy, so it changes in place if it can."""
    if isinstance(value, tuple):
        return tuple.__new__(type(value), [changes.get(key, old) for key, old in enumerate(value)])
    for key, new in changes.items():
        if isinstance(value, _CONTAINERS):
            value[key] = new  # type: ignore[index]
        else:
            object.__setattr__(value, key, new)
    return value


def _mutable_inside(owner: Any) -> Iterator[Any]:
    """Yield the mutable objects in the opaque `owner`, each once."""
    if hasattr(type(owner), "happysim_settled"):
        yield from (part for part in owner._happysim.parts() if _is_mutable(type(part)))
        return
    seen = {id(owner)}
    pending = [owner]
    while pending:
        value = pending.pop()
        parts = list(attributes_of(value).values())
        if isinstance(value, _CONTAINERS):
            parts += value.values() if isinstance(value, dict) else value
        for part in parts:
            kind = type(part)
            if kind not in _LEAVES and not issubclass(kind, _CODE) and id(part) not in seen:
                seen.add(id(part))
                pending.append(part)
                if _is_mutable(kind):
                    yield part
