"""Splits a snapshot into its attributes, as ordinary frozen values, for guided runs to compare."""

from __future__ import annotations

import enum
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import Any

from happysim.content.freeze import Frozen, freeze
from happysim.content.snapshots import tree
from happysim.content.snapshots.snapshot import Snapshot
from happysim.content.snapshots.tree import Constant, Tree
from happysim.sandbox.virtual_system import UPTIME_NS

# The most names in a path. An object that lies deeper is one value.
_DEPTH_MAX = 4
# The least reading of a virtual clock, in seconds. Integers are taken for milliseconds or less.
_READING = UPTIME_NS / 1e9
_CONTAINERS = {tree.LIST: list, tree.DICT: dict, tree.SET: set, tree.FROZENSET: frozenset}


def attributes(snapshot: Frozen, masks: bool = False) -> Iterable[tuple[str, Frozen]] | None:
    """Return the path and frozen value of each attribute in `snapshot`, in a fixed order.

    `snapshot` is a `Snapshot`, or the frozen value of a field that holds an adopted object, whose
    clock is left out. For any other value the result is None.

    A path is dotted, such as "storage.term", and leads through attributes that hold objects, except
    frozen dataclasses. An object that two paths reach is listed under the first. Paths can differ
    between states: "leader" may be None in one, and "leader.id" exist in the next. If the whole is
    not such an object, but a dict, say, its path is "".

    A value is what `freeze` would give, with these differences, so it cannot be thawed:

    - An object of any class is `(class, *its attributes)`.
    - A function, method, class or other global is its name.
    - A reference to an enclosing object is None.
    - A set of other things than atoms has the order of the snapshot.
    - With `masks`, a clock reading is 0: any float or `datetime`, and an attribute that is an
      integer, if it is as large as a virtual clock's.
    """
    if type(snapshot) is tuple and snapshot and hasattr(snapshot[0], "happysim_parts"):
        held = snapshot[1]
        snapshot = held[1] if type(held) is tuple else held
    if type(snapshot) is not Snapshot:
        return None
    walk = _Walk(masks)
    return list(walk.opened("", walk.value(snapshot.tree), 0))


class _Walk:
    def __init__(self, masks: bool) -> None:
        self._masks = masks
        self._numbered: list[Frozen] = []
        # The attribute names of each object by the address of its value. Empty once it is listed.
        self._names: dict[int, tuple[str, ...]] = {}

    def opened(self, path: str, value: Any, depth: int) -> Iterator[tuple[str, Frozen]]:
        names = self._names.get(id(value))
        if names is None or depth == _DEPTH_MAX or (depth and _is_record(value[0])):
            yield path, value
            return
        self._names[id(value)] = ()
        for name, held in zip(names, value[1:], strict=False):
            inner = f"{path}.{name}" if depth else name
            if type(held) is tuple:
                yield from self.opened(inner, held, depth + 1)
            else:
                is_reading = self._masks and type(held) is int and held >= 1000 * _READING
                yield inner, 0 if is_reading else held

    def value(self, part: Tree) -> Any:
        if type(part) is not tuple:
            return _constant(part) if type(part) is Constant else part
        tag = part[0]
        if tag == tree.AGAIN:
            return self._numbered[part[1]]
        if self._masks and tag == tree.FLOAT and float.fromhex(part[1]) >= _READING:
            return 0
        if tag not in tree.NUMBERED:
            return self._made(tag, part)
        number = len(self._numbered)
        self._numbered.append(None)
        made = self._numbered[number] = self._made(tag, part)
        if tag == tree.INSTANCE:
            self._names[id(made)] = part[2::2]
        return made

    def _values(self, parts: tuple[Tree, ...]) -> list[Any]:
        return [each if type(each) in (int, str) else self.value(each) for each in parts]

    def _made(self, tag: str, part: Tree) -> Frozen:
        if tag in _CONTAINERS:
            return _CONTAINERS[tag], *self._values(part[1:])
        if tag == tree.TUPLE:
            return part[1].value, *self._values(part[2:])
        if tag in (tree.INSTANCE, tree.CLASS):
            return part[1].value, *self._values(part[3::2])
        if tag in (tree.BOOL, tree.FLOAT):
            return (bool, bool(part[1])) if tag == tree.BOOL else (float, part[1])
        # All parts are visited, because a later attribute may refer to an object in them.
        inner = self._values(part[1:])
        if tag == tree.REDUCED:
            return 0 if self._masks and part[1].value is datetime else _reduced(part, *inner[2:])
        if tag == tree.METHOD:
            return inner[1]  # type: ignore[no-any-return]
        if tag == tree.SUSPENDED:
            return tuple, *inner[:1]  # Its position and frame depend on the version of Python.
        return inner[0] if inner else None


def _constant(constant: Constant) -> Frozen:
    return freeze(constant.value) if isinstance(constant.value, enum.Enum) else constant.name


def _reduced(part: Tree, arguments: Any, state: Any, items: Any, pairs: Any) -> Frozen:
    """Return the value of the tree `part`, from the frozen values of its `__reduce__`."""
    kind, flat = part[1].value, [each for pair in pairs[1:] for each in pair[1:]]
    if kind is deque:
        return kind, arguments[2] if arguments[2:] else None, *items[1:]
    if kind is defaultdict:
        factory = getattr(part[3][-1], "value", None) if arguments[1:] else None
        return kind, factory if isinstance(factory, type) else None, *flat
    if kind is OrderedDict:
        return kind, *flat
    if kind is Counter:
        return kind, *arguments[1][1:]
    return kind, *arguments[1:], *items[1:], *flat, *([] if state is None else [state])


def _is_record(kind: type) -> bool:
    return bool(getattr(getattr(kind, "__dataclass_params__", None), "frozen", False))
