"""Hashes that do not depend on addresses, so that a set of objects has one order in every replay.

A class that is hashed by identity gets a `__hash__` that numbers the objects of each run. Outside
a run, and for objects that already exist, the hash stays what it was.
"""

from __future__ import annotations

import builtins
import gc
import sys
from builtins import id
from collections import Counter
from collections.abc import Callable, Container, Hashable, Iterable, Iterator
from types import FunctionType, MethodType
from typing import Any
from weakref import WeakKeyDictionary, ref

from happysim.programs.heap.orm import classes_kept_in_sets, schema_walker
from happysim.sandbox.cpython import is_in_c, set_special_method
from happysim.sandbox.intercept import here
from happysim.sandbox.other_tools import MOCK, is_mock

# By the address of an object: its hash, and the reference that removes the entry.
_HASHES: dict[int, tuple[int, ref[Any]]] = {}
# By the sandbox of a run: how many objects of each class it has hashed.
_COUNTS: WeakKeyDictionary[Any, Counter[str]] = WeakKeyDictionary()
# The modules and names of the classes that were given stable hashes.
_NAMES: set[tuple[str, str]] = set()
# This many ORM rows share a hash, so that it does not reveal which of two sessions loaded first.
_ALIKE = 128
_BY_IDENTITY = vars(object)["__hash__"]
_IS_HASHABLE = vars(Hashable)["__subclasshook__"].__func__
_build_class = builtins.__build_class__


def _stable_hash(value: Any) -> int:
    """Return a repeatable hash of `value`, from a counter for its class in the current run.

    An object that is first hashed outside a run keeps its address-based hash.
    """
    if (found := _HASHES.get(id(value))) is not None:
        return found[0]
    if not hasattr(here.sandbox, "loop"):
        return _assign(value, object.__hash__(value))
    kind = type(value)
    counts = _COUNTS.setdefault(here.sandbox, Counter())
    counts[kind.__qualname__] += 1
    number = counts[kind.__qualname__]
    return _assign(value, number // _ALIKE if kind in classes_kept_in_sets() else number)


class _InsteadOfIdentity:
    """A descriptor that makes `function` the `__hash__` of the class `owner`.

    It defers to a hash that a later base of a subclass defines. A plain function would hide the
    hash of `str` from `class Name(Mixin, str)`.
    """

    def __init__(self, owner: type, function: Callable[[Any], int]) -> None:
        self.owner, self.function = owner, function

    def __get__(self, value: Any, kind: type | None = None) -> Any:
        kind, found = kind or type(value), self.function
        if kind is not self.owner and (own := _hash_after(self.owner, kind)) is not _BY_IDENTITY:
            return own.__get__(value, kind) if hasattr(own, "__get__") else own
        return found if value is None else MethodType(found, value)


def _hash_after(owner: type, kind: type) -> Any:
    """Return the `__hash__` that `kind` would inherit if `owner` defined none."""
    bases = kind.__mro__[kind.__mro__.index(owner) + 1 :]
    found = (vars(base)["__hash__"] for base in bases if "__hash__" in vars(base))
    return next(each for each in found if type(each) is not _InsteadOfIdentity)


def replace_identity_hash(kind: type, function: Callable[[Any], int]) -> None:
    """Make `function` the hash of those instances of `kind` that Python would hash by address."""
    type.__setattr__(kind, "__hash__", _InsteadOfIdentity(kind, function))
    type.__setattr__(Hashable, "__subclasshook__", classmethod(_is_hashable))


def _is_hashable(abstract: type, kind: type) -> Any:
    """Check `issubclass(kind, Hashable)`, in place of that class's `__subclasshook__`.

    The original would take the descriptor that we install as `__hash__` for a real hash function.
    """
    return NotImplemented if kind.__hash__ is None else _IS_HASHABLE(abstract, kind)


def _hash_of_function(function: FunctionType) -> int:
    return _stable_hash(function) if "<" in function.__qualname__ else object.__hash__(function)


def _hash_of_method(method: MethodType) -> int:
    """Hash `method` by the stable hash of its object. Python would use that object's address."""
    owner = method.__self__
    if type(owner).__weakrefoffset__ and not issubclass(type(owner), type):
        number = _stable_hash(owner)
        if number != object.__hash__(owner):
            return number
    return _REAL_HASH_OF_METHOD(method)


_REAL_HASH_OF_METHOD = MethodType.__hash__
_IN_C: dict[type, Any] = {FunctionType: _hash_of_function, MethodType: _hash_of_method}


def _assign(value: Any, number: int) -> int:
    address, remove = id(value), _HASHES.pop
    _HASHES[address] = number, ref(value, lambda _: remove(address, None))
    return number


def is_unstable(kind: Any) -> bool:
    """Return whether objects of `kind` are hashed by address, and can be given other hashes."""
    if kind.__hash__ is not object.__hash__ or not kind.__weakrefoffset__:
        return False
    is_protocol = vars(kind).get("_is_protocol")  # It would require the new method.
    return not (is_in_c(kind) or issubclass(kind, type) or is_protocol or schema_walker(kind))


def classes_in_sets(objects: Iterable[Any], known: Container[int]) -> set[type]:
    """Return the classes whose hashes decide the order of a set among `objects`.

    Elements whose `id` is in `known` existed before the run, and are ignored.
    """
    sets = (each for each in objects if type(each) in (set, frozenset) and len(each) > 1)
    return {type(each) for held in sets for each in _hashed_parts(held) if _is_new(each, known)}


def stays_unstable(kind: Any) -> bool:
    """Return whether objects of `kind` are hashed by address, and cannot be given other hashes."""
    is_by_address = kind.__hash__ is object.__hash__ and kind is not type(None)
    return is_by_address and kind not in _IN_C and not is_unstable(kind)


def unstable_among(kinds: set[type]) -> list[type]:
    """Return the classes to stabilize, so that a set of objects of `kinds` has one order."""
    mocks = {each for kind in kinds for each in kind.__mro__ if each.__name__ == MOCK}
    unstable = {
        each for each in kinds if each in _IN_C or (is_unstable(each) and not is_mock(each))
    }
    return [each for each in unstable | mocks if _name(each) not in _NAMES]


def _is_new(value: Any, known: Container[int]) -> bool:
    if type(value) is MethodType:
        value = value.__self__
    is_global = type(value) is FunctionType and "<" not in value.__qualname__
    return not is_global and not issubclass(type(value), type) and id(value) not in known


def _hashed_parts(values: Iterable[Any]) -> Iterator[Any]:
    for each in values:
        if type(each) is tuple:
            yield from _hashed_parts(each)
        else:
            yield each() if type(each) is ref else each


def stabilize(kinds: list[type]) -> None:
    """Make the classes `kinds` hash independently of addresses, for the rest of the process.

    Call it outside of any run.
    """
    for kind in kinds:
        if kind in _IN_C:
            set_special_method(kind, "__hash__", _IN_C[kind])
        else:
            replace_identity_hash(kind, _stable_hash)
        _NAMES.add(_name(kind))
        if kind.__name__ == MOCK:  # A `MagicMock` takes its hash from this table.
            sys.modules[kind.__module__]._calculate_return_value["__hash__"] = _stable_hash
        if "<locals>" in kind.__qualname__:  # Each run may define it again.
            vars(builtins)["__build_class__"] = _build_stable_class
    objects = gc.get_objects()
    for each in _affected(objects):
        _stable_hash(each)
    if MethodType not in kinds:
        return
    for each in objects:
        if type(each) is MethodType:
            _hash_of_method(each)


def _affected(objects: list[Any]) -> Iterator[Any]:
    functions: Any = (_stable_hash, _hash_of_function)
    kinds = {
        each for each in set(map(type, objects)) if any(each.__hash__ is one for one in functions)
    }
    return (each for each in objects if type(each) in kinds)


def pin(objects: list[Any]) -> None:
    """Fix the hashes of `objects` now, because all runs share them.

    Otherwise the first run to hash one would give it a number from that run's own counter.
    """
    if _name(MethodType) in _NAMES:  # Each may be the object of a method.
        objects = [each for each in objects if type(each).__weakrefoffset__]
    elif _NAMES:
        objects = list(_affected(objects))
    if _NAMES:
        for each in objects:
            _stable_hash(each)


def numbering_of(sandbox: Any, objects: Iterable[Any]) -> Any:
    """Return the hash counters of the run in `sandbox`, and the hashes of `objects`.

    They are part of the state, because they decide the order of the sets that the run makes later.
    """
    counts = dict(_COUNTS.get(sandbox, ()))
    if counts:
        for kind in classes_kept_in_sets():
            if counts.get(kind.__qualname__, _ALIKE) < _ALIKE:
                del counts[kind.__qualname__]
    return counts and (counts, [_HASHES[at][0] for at in map(id, objects) if at in _HASHES])


def _build_stable_class(*args: Any, **kwargs: Any) -> Any:
    kind = _build_class(*args, **kwargs)
    if issubclass(type(kind), type) and _name(kind) in _NAMES and is_unstable(kind):
        replace_identity_hash(kind, _stable_hash)
    return kind


def _name(kind: type) -> tuple[str, str]:
    return str(kind.__module__), kind.__qualname__
