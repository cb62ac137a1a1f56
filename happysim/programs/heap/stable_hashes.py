"""Hashes that do not depend on addresses, so that a set of objects has one order in equal runs.

A class that is hashed by identity gets a `__hash__` that numbers the objects of each run. Outside
a run, and for objects that already exist, the hash stays what it was.
"""

from __future__ import annotations

import builtins
import gc
from builtins import id
from collections import Counter
from collections.abc import Container, Iterable, Iterator
from typing import Any
from weakref import WeakKeyDictionary, ref

from happysim.programs.heap.orm import kept_in_sets, leads_of
from happysim.sandbox.cpython import is_in_c
from happysim.sandbox.intercept import here

# By the address of an object: its hash, and the reference that removes the entry.
_HASHES: dict[int, tuple[int, ref[Any]]] = {}
# By the surroundings of a run: how many objects of each class it has hashed.
_COUNTS: WeakKeyDictionary[Any, Counter[str]] = WeakKeyDictionary()
# The modules and names of the classes that were given stable hashes.
_NAMES: set[tuple[str, str]] = set()
# So many ORM rows share a hash. Then it does not show which of two sessions has loaded first.
_ALIKE = 128
_build_class = builtins.__build_class__


def _stable_hash(value: Any) -> int:
    if (found := _HASHES.get(id(value))) is not None:
        return found[0]
    if not hasattr(here.surroundings, "loop"):
        return _assign(value, object.__hash__(value))
    kind = type(value)
    counts = _COUNTS.setdefault(here.surroundings, Counter())
    counts[kind.__qualname__] += 1
    number = counts[kind.__qualname__]
    return _assign(value, number // _ALIKE if kind in kept_in_sets() else number)


def _assign(value: Any, number: int) -> int:
    address, remove = id(value), _HASHES.pop
    _HASHES[address] = number, ref(value, lambda _: remove(address, None))
    return number


def is_unstable(kind: type) -> bool:
    """Return whether objects of `kind` are hashed by address, and can be given other hashes."""
    if kind.__hash__ is not object.__hash__ or not kind.__weakrefoffset__:
        return False
    return not (is_in_c(kind) or issubclass(kind, type) or leads_of(kind))


def unstable_in_sets(objects: Iterable[Any], known: Container[int]) -> list[type]:
    """Return the classes whose addresses decide the order of a set among `objects`."""
    sets = (each for each in objects if type(each) in (set, frozenset) and len(each) > 1)
    kinds = {type(each) for held in sets for each in _hashed_parts(held) if id(each) not in known}
    return [each for each in kinds if is_unstable(each) and _name(each) not in _NAMES]


def _hashed_parts(values: Iterable[Any]) -> Iterator[Any]:
    for each in values:
        if type(each) is tuple:
            yield from _hashed_parts(each)
        else:
            yield each() if type(each) is ref else each


def stabilize(kinds: list[type]) -> None:
    """Give stable hashes to `kinds`, for the rest of the process. Call it outside of any run."""
    for kind in kinds:
        type.__setattr__(kind, "__hash__", _stable_hash)
        _NAMES.add(_name(kind))
        if "<locals>" in kind.__qualname__:  # Each run may define it again.
            vars(builtins)["__build_class__"] = _build_stable_class
    objects = gc.get_objects()
    affected = {each for each in set(map(type, objects)) if each.__hash__ is _stable_hash}
    pin(each for each in objects if type(each) in affected)


def pin(objects: Iterable[Any]) -> None:
    """Fix the hashes of `objects`, which all runs share, so that no run spends a number on them."""
    for each in objects if _NAMES else ():
        if type(each).__hash__ is _stable_hash:
            _stable_hash(each)


def numbering_of(surroundings: Any, objects: Iterable[Any]) -> Any:
    """Return what decides the order of the sets that a run will make from `objects` or new ones."""
    counts = dict(_COUNTS.get(surroundings, ()))
    for kind in kept_in_sets() if counts else ():
        if counts.get(kind.__qualname__, _ALIKE) < _ALIKE:
            del counts[kind.__qualname__]
    return counts and (counts, [_HASHES[at][0] for at in map(id, objects) if at in _HASHES])


def _build_stable_class(*args: Any, **how: Any) -> Any:
    kind = _build_class(*args, **how)
    if issubclass(type(kind), type) and _name(kind) in _NAMES and is_unstable(kind):
        type.__setattr__(kind, "__hash__", _stable_hash)
    return kind


def _name(kind: type) -> tuple[str, str]:
    return str(kind.__module__), kind.__qualname__
