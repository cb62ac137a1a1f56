"""Interning (hash-consing): a snapshot holds one object for all equal copies of an immutable value.

Otherwise states would differ in which copy each reference points to. Copies become one object, and
not separate ones, so that `is` stays true where it was, and a graph of values keeps its size.
Nothing is interned if code could notice that; see `identity_use.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from itertools import chain
from typing import Any, TypeVar
from weakref import WeakSet

from happysim.content.snapshots.identity_use import package_of
from happysim.content.snapshots.tree import address_of
from happysim.content.stable_set import StableFrozenSet
from happysim.sandbox.cpython import EXACT_ATOMS

_T = TypeVar("_T")
_Readers = Mapping[type, Callable[[Any], tuple[Any, ...]]]
# The immutable classes of the standard library, by package. Named by text to avoid imports.
_STANDARD = {
    "builtins": {"complex", "range"},
    "datetime": {"date", "datetime", "time", "timedelta", "timezone"},
    "decimal": {"Decimal"},
    "fractions": {"Fraction"},
    "ipaddress": {"IPv4Address", "IPv6Address"},
    "pathlib": {"PosixPath", "PurePosixPath", "PureWindowsPath", "WindowsPath"},
    "uuid": {"UUID"},
}
_CACHES: WeakSet[Any] = WeakSet()


class Format:
    """`is_legacy` is true inside `legacy_format`."""

    is_legacy = False


@contextmanager
def legacy_format() -> Iterator[None]:
    """Take and write snapshots as in old traces: without interning, and with an ambiguous `&`."""
    _set_legacy(True)
    try:
        yield
    finally:
        _set_legacy(False)


def _set_legacy(is_legacy: bool) -> None:
    Format.is_legacy = is_legacy
    for cached in _CACHES:
        cached.cache_clear()


def snapshot_cache(function: Callable[..., _T]) -> Callable[..., _T]:
    """Memoize `function`, which returns snapshots, until their format changes."""
    cached = cache(function)
    _CACHES.add(cached)
    return cached


def is_immutable(kind: Any) -> bool:
    """Return whether the instances of `kind` are immutable, and compared by value."""
    if kind.__eq__ is object.__eq__:
        return False
    if kind.__name__ in _STANDARD.get(package_of(kind), ()):
        return True
    own = vars(kind)
    # A plain subclass of a frozen dataclass can have further attributes, which may change.
    if "__dataclass_params__" in own:
        return bool(own["__dataclass_params__"].frozen)
    if "__attrs_attrs__" in own:
        return bool(kind.__setattr__.__name__ == "_frozen_setattrs")
    return "__pydantic_validator__" in own and bool(own.get("model_config", {}).get("frozen"))


def copies_among(values: list[Any], content_of: _Readers) -> dict[int, Any]:
    """Return the object to use for each of the immutable `values` that is a copy, by address.

    `content_of` has a function for each of their classes, which returns the parts of an instance.
    A mutable part is compared by identity, so objects that hold separate lists are not copies.
    """
    contents = [content_of[type(value)](value) for value in values]
    if not EXACT_ATOMS.issuperset(map(type, chain.from_iterable(contents))):
        return _NestedCopies(values, contents).originals()
    keys = [*zip(map(type, values), contents, strict=True)]
    kept = dict(zip(keys, values, strict=True))
    if len(kept) == len(values):
        return {}
    pairs = zip(values, map(kept.__getitem__, keys), strict=True)
    return {address_of(value): original for value, original in pairs if value is not original}


class _NestedCopies:
    """Finds the copies among `values` that may hold each other, from the innermost outwards."""

    def __init__(self, values: list[Any], contents: list[tuple[Any, ...]]) -> None:
        entries = zip(values, contents, strict=True)
        self._unvisited = dict(zip(map(address_of, values), entries, strict=True))
        self._kept: dict[Hashable, Any] = {}
        self._originals: dict[int, Any] = {}

    def originals(self) -> dict[int, Any]:
        while self._unvisited:
            self._visit(*self._unvisited.popitem()[1])
        return self._originals

    def _visit(self, value: Any, content: tuple[Any, ...]) -> None:
        original = self._kept.setdefault((type(value), *self._keys(content)), value)
        if original is not value:
            self._originals[address_of(value)] = original

    def _keys(self, parts: Iterable[Any]) -> list[Hashable]:
        return [part if type(part) in EXACT_ATOMS else self._key(part) for part in parts]

    def _key(self, part: Any) -> Hashable:
        kind = type(part)
        if kind is float:
            return kind, part.hex()
        if issubclass(kind, tuple) and not kind.__dictoffset__:
            return kind, *self._keys(part)
        if kind in (frozenset, StableFrozenSet):
            return frozenset(self._keys(frozenset.__iter__(part)))
        address = address_of(part)
        if address in self._unvisited:
            self._visit(*self._unvisited.pop(address))
        return object, address_of(self._originals.get(address, part))
