"""Change tracking: finds a handler's changes to a node's fields, to write only those to disk.

An immutable value is kept by reference. A mutable one gets a *shadow*: the objects that it held at
the last check. The next check compares by identity, and descends only into items that are mutable
or were replaced. Annotations are not trusted, because a wrong one would lose a write.
"""

from __future__ import annotations

import dataclasses
import enum
import sys
from bisect import bisect_left
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterable, Sequence
from functools import cache
from itertools import compress
from operator import ne
from typing import Any, NamedTuple

from happysim.content.codec import field_names, held_fields
from happysim.content.freeze import Frozen, freeze
from happysim.content.names import Name
from happysim.content.stable_set import StableFrozenSet, StableSet
from happysim.content.standard_values import standard_name
from happysim.real.identity_diff import DictDiff, Items, Splice, flattened, splices
from happysim.sandbox.cpython import EXACT_ATOMS, FIELD_ATOMS
from happysim.sim.runtime.values import stable

Path = tuple[Any, ...]
# A replaced run of more items than this is stored whole, and not compared pairwise.
_PAIRWISE_MAX = 8
# More mutable items than this are frozen in one native call, which is faster than a visit to each.
_VISITED_MAX = 64


class Edit(NamedTuple):
    """One change to a durable field: the slice `[start:stop]` at `path` becomes `parts`.

    A path is a field's name and then indexes into its frozen (nested tuple) form. If `start` is
    None, `parts[0]` replaces the value.
    """

    path: Path
    start: int | None
    stop: int | None
    parts: tuple[Frozen, ...]


class _Shape(NamedTuple):
    """How to split a value of some class into items, to diff them one by one.

    The value's frozen (immutable) form is `(*head(value), *items(value))`.
    """

    head: Callable[[Any], tuple[Any, ...]]
    items: Callable[[Any], Items]
    is_mutable: bool
    is_record: bool = False


class _Shadow:
    """A shallow copy of a mutable value at the last check, used to detect changes.

    `inner` maps the index of each mutable item to its own shadow.
    """

    __slots__ = ("contents", "diff", "head", "inner", "items")

    def __init__(self, head: tuple[Any, ...], items: Iterable[Any]) -> None:
        self.head, self.items = head, items if type(items) is tuple else list(items)
        self.inner: dict[int, _Shadow | _Opaque] = {}
        self.diff: DictDiff | None = None
        # If there are many mutable items: the frozen form of each, by its shadow.
        self.contents: dict[_Shadow | _Opaque, Frozen] = {}


class _Opaque:
    """An immutable copy, from the last check, of a mutable value that is compared as a whole.

    An example is an adopted object: an instance of an ordinary class in a field of a node.
    """

    __slots__ = ("frozen",)

    def __init__(self, frozen: Frozen) -> None:
        self.frozen = frozen


class ChangeTracker:
    """Tracks changes to the fields of one node, whose `vars()` are `values`.

    Each change of a `durable` field is appended to `edits`, until the caller clears that. Fields in
    `with_sets` are tracked only to replace new built-in sets by `StableSet`s, which iterate in the
    same order as in a search.
    """

    def __init__(
        self, values: dict[str, Any], durable: Sequence[str], with_sets: Sequence[str] = ()
    ) -> None:
        self._values, self._durable = values, durable
        self._volatile = [name for name in with_sets if name not in durable]
        self._seen: dict[str, Any] = dict.fromkeys((*durable, *with_sets))
        self._unstable: dict[str, None] = {}
        self._name, self._is_durable = "", False
        self.edits: list[Edit] = []
        self._check_fields(durable, is_durable=True, where="")
        self.edits.clear()

    def whole(self) -> dict[str, Frozen]:
        """Return immutable copies of the durable fields, as of the last check for changes."""
        return {name: _frozen(self._seen[name]) for name in self._durable}

    def sync(self, where: str) -> None:
        """Add the changes of durable fields to `edits`. `where` names the handler for errors."""
        self._check_fields(self._durable, True, where)

    def end_step(self, where: str) -> None:
        """Record the changes of durable fields after the handler that `where` names has ended.

        Also replace the built-in sets that it stored by `StableSet`s, which have a repeatable
        order.
        """
        self._check_fields(self._volatile, False, where)
        self.sync(where)
        if self._unstable:
            names = list(self._unstable)
            for name in names:
                self._values[name] = stable(self._values[name])
            self._check_fields([name for name in names if name not in self._durable], False, where)
            self._check_fields([name for name in names if name in self._durable], True, where)
            self._unstable.clear()

    def _check_fields(self, names: Iterable[str], is_durable: bool, where: str) -> None:
        values, seen = self._values, self._seen
        self._is_durable = is_durable
        for name in names:
            value, old = values[name], seen[name]
            kind = type(value)
            if value is old or (kind is StableSet and not is_durable):
                continue
            is_flat = (kind is list or kind is dict) and type(old) is _Shadow
            if is_flat and not value and not old.items and old.head[0] is kind:
                continue
            self._name = name
            try:
                seen[name] = self._update(old, value, (name,))
            except Exception:
                # The shadow is now partly updated, and a handler may catch the error, so discard
                # it.
                seen[name] = _Opaque(None)
                # Prefer the error of `freeze`, which says where in the field the value is.
                freeze(value, f"{where}: {name}")
                raise

    def _update(self, old: Any, value: Any, path: Path) -> Any:
        """Record the edits that turn `old` into `value` at `path`; return a copy to diff next.

        `old` and the result are each a `_Shadow`, an `_Opaque`, or the value itself if immutable.
        """
        kind: type = type(value)
        if kind in EXACT_ATOMS and type(old) is kind and old == value:
            return value
        shape = _shape_of(kind)
        if type(shape) is _Shape:
            if type(old) is kind:
                old = _Shadow(shape.head(old), shape.items(old))
            if type(old) is _Shadow and old.head == shape.head(value):
                if kind is set:
                    self._unstable[self._name] = None
                self._update_items(old, value, shape, path)
                return old if shape.is_mutable or old.inner else value
        new = self._shadow(value)
        if self._is_durable:
            if type(old) is _Opaque and type(new) is _Opaque:
                self.edits += _edits_by_value(old.frozen, new.frozen, path)
                old.frozen = new.frozen
                return old
            if shape is not None or type(old) is not kind or freeze(old) != freeze(new):
                self.edits.append(Edit(path, None, None, (_frozen(new),)))
        return new

    def _update_items(self, shadow: _Shadow, value: Any, shape: _Shape, path: Path) -> None:
        if shape.items is flattened:
            shadow.diff = shadow.diff or DictDiff()
            found = shadow.diff.splices(shadow.items, value)  # type: ignore[arg-type]
        else:
            now = shape.items(value)
            found = _replaced(shadow.items, now) if shape.is_record else splices(shadow.items, now)
            if found and type(now) is tuple:
                self._splice(shadow, found, path, now)
                return
        if found:
            self._splice(shadow, found, path, None)
        elif shadow.inner:
            self._visit(shadow, shadow.inner, path)

    def _splice(self, shadow: _Shadow, found: list[Splice], path: Path, now: Items | None) -> None:
        """Apply the slice replacements `found` to the saved copy `shadow`; record edits at `path`.

        `now` is the new item sequence, if the caller already has it.
        """
        kept = _moved(shadow.inner, found)
        inner, offset, shift = dict(kept), len(shadow.head), 0
        for start, stop, items in found:
            at = start + shift
            if stop - start == len(items) <= _PAIRWISE_MAX:
                made = [
                    self._update(
                        shadow.inner.get(index, shadow.items[index]),
                        item,
                        (*path, offset + index + shift),
                    )
                    for index, item in enumerate(items, start)
                ]
            else:
                made = [*map(self._shadow, items)]
                if self._is_durable:
                    parts = tuple(map(_frozen, made))
                    self.edits.append(Edit(path, offset + at, offset + stop + shift, parts))
            inner.update((i, each) for i, each in enumerate(made, at) if type(each) in _MUTABLE)
            shift += len(items) - (stop - start)
        if now is None:
            now = shadow.items if type(shadow.items) is list else list(shadow.items)
            for start, stop, items in reversed(found):
                now[start:stop] = items
        shadow.items, shadow.inner = now, inner
        if inner:
            self._visit(shadow, kept, path)

    def _visit(self, shadow: _Shadow, indexes: Iterable[int], path: Path) -> None:
        """Record the changes inside the mutable items at `indexes` of the saved copy `shadow`."""
        inner, items = shadow.inner, shadow.items
        before, shadow.contents = shadow.contents, {}
        if len(inner) > _VISITED_MAX and self._is_durable:
            contents: Any = freeze([*map(items.__getitem__, inner)])
            shadow.contents = dict(zip(inner.values(), contents[1:], strict=True))
            differs = map(ne, map(before.get, inner.values()), contents[1:])
            indexes = list(compress(inner, differs))
        offset = len(shadow.head)
        for index in indexes:
            inner[index] = self._update(inner[index], items[index], (*path, offset + index))

    def _shadow(self, value: Any) -> Any:
        """Return a copy of `value` for detecting later changes; `value` itself if immutable."""
        kind: type = type(value)
        if kind in FIELD_ATOMS:
            return value
        shape = _shape_of(kind)
        if kind is set or kind is frozenset:
            self._unstable[self._name] = None
        elements = frozenset.__iter__(value) if isinstance(value, frozenset) else ()
        if any(self._shadow(each) is not each for each in elements):
            shape = _OPAQUE
        if shape is None:
            return value
        if type(shape) is not _Shape:
            stable(value)
            return _Opaque(freeze(value) if self._is_durable else None)
        items = shape.items(value)
        inner = {
            index: made
            for index, item in enumerate(items)
            if type(item) not in FIELD_ATOMS and (made := self._shadow(item)) is not item
        }
        if not inner and not shape.is_mutable:
            return value
        shadow = _Shadow(shape.head(value), items)
        shadow.inner = inner
        return shadow


_MUTABLE = (_Shadow, _Opaque)


def _frozen(seen: Any) -> Frozen:
    if type(seen) is _Opaque:
        return seen.frozen
    if type(seen) is not _Shadow:
        return freeze(seen)
    if not seen.inner:
        return *seen.head, *freeze(tuple(seen.items))[1:]  # type: ignore[index]
    return *seen.head, *[_frozen(seen.inner.get(at, item)) for at, item in enumerate(seen.items)]


def _replaced(old: Items, new: Items) -> list[Splice]:
    """Return a one-item splice for each field of a record that differs in `old` and `new`."""
    return [Splice(at, at + 1, [item]) for at, item in enumerate(new) if item is not old[at]]


def _moved(inner: dict[int, Any], found: list[Splice]) -> dict[int, Any]:
    """Return the entries of `inner`, keyed by index, reindexed after the slice edits `found`.

    Entries in a replaced slice are dropped.
    """
    kept: dict[int, Any] = {}
    indexes, shift, low = sorted(inner), 0, 0
    if inner:
        for start, stop, items in [*found, Splice(sys.maxsize, sys.maxsize, ())]:
            run = indexes[low : bisect_left(indexes, start)]
            kept.update(zip(map(shift.__add__, run), map(inner.__getitem__, run), strict=True))
            shift, low = shift + len(items) - (stop - start), bisect_left(indexes, stop)
    return kept


def _edits_by_value(old: Any, new: Any, path: Path) -> list[Edit]:
    """Return the edits at `path` that turn the frozen value `old` into `new`."""
    if old == new:
        return []
    are_alike = type(old) is type(new) is tuple and old[0] is new[0]
    if not are_alike or new[0] in (Name, bytearray):
        return [Edit(path, None, None, (new,))]
    if len(old) == len(new):
        changed = compress(range(len(new)), map(ne, old, new))
        return [edit for at in changed for edit in _edits_by_value(old[at], new[at], (*path, at))]
    common = min(len(old), len(new))
    start = next(compress(range(common), map(ne, old, new)), common)
    from_end = map(ne, reversed(old), reversed(new))
    end = next(compress(range(common - start), from_end), common - start)
    return [Edit(path, start, len(old) - end, new[start : len(new) - end])]


def _itself(value: Any) -> Any:
    return value


def _kind(value: Any) -> tuple[Any, ...]:
    return (type(value),)


_SET = _Shape(lambda _: (set,), lambda value: list(set.__iter__(value)), True)
_SHAPES: dict[type, _Shape] = {
    tuple: _Shape(_kind, _itself, False),
    list: _Shape(_kind, _itself, True),
    dict: _Shape(_kind, flattened, True),
    Counter: _Shape(_kind, flattened, True),
    defaultdict: _Shape(lambda value: (defaultdict, _factory(value)), flattened, True),
    deque: _Shape(lambda value: (deque, value.maxlen), list, True),
    # Sets are stored in hash table order, which is cheap to diff. Loading ignores the order.
    set: _SET,
    StableSet: _SET,
}
_OPAQUE = "opaque"


def _factory(table: defaultdict[Any, Any]) -> Any:
    return freeze(defaultdict(table.default_factory))[1]  # type: ignore[index]


@cache
def _shape_of(kind: type) -> _Shape | str | None:
    """Return how to diff instances of `kind`: item by item (a `_Shape`), or whole (`_OPAQUE`).

    Returns None if they are immutable, and so can only be replaced.
    """
    if kind in _SHAPES:
        return _SHAPES[kind]
    if hasattr(kind, "__freeze__"):
        return _OPAQUE
    is_leaf = kind in FIELD_ATOMS or kind in (Name, frozenset, StableFrozenSet)
    if is_leaf or issubclass(kind, enum.Enum) or standard_name(kind):
        return None
    if dataclasses.is_dataclass(kind):
        is_mutable = not kind.__dataclass_params__.frozen  # type: ignore[attr-defined]
        return _Shape(_kind, _fields_of(kind), is_mutable, is_record=True)
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        return _Shape(_kind, tuple, False, is_record=True)
    return _OPAQUE


def _fields_of(kind: type) -> Callable[[Any], Items]:
    names, held = field_names(kind), held_fields(kind)

    def fields(value: Any) -> Items:
        if len(getattr(value, "__dict__", held)) != len(held):
            freeze(value)  # raises: an attribute that is not a field would not be stored
        return tuple([getattr(value, name) for name in names])

    return fields
