"""Value semantics for simulated nodes, as in a search, but without copying at every step.

A search freezes a node after each handler and thaws it before the next. So sets iterate in a
canonical order, messages share no mutable state, and values that cannot be frozen are rejected. A
simulation keeps nodes alive, and gives handlers the same guarantees in three ways:

- After a handler, built-in sets in the node's fields are replaced by stable ones. Annotations
  determine which fields may hold sets, and the other fields are skipped.
- `message_check.py` checks a sent message that may hold a set or a mutable value.
- Because annotations may be wrong, the node and its messages are frozen as in a search after its
  1st, 2nd, 4th, 8th... call. So the same values are rejected, although later.
"""

from __future__ import annotations

import dataclasses
import enum
import types
import typing
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterable
from operator import attrgetter
from typing import Any, Literal, Union, get_args, get_origin

from happysim.content.codec import cache_by_class, field_names
from happysim.content.freeze import freeze, thaw
from happysim.content.stable_set import StableFrozenSet, StableSet
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import FIELD_ATOMS

_BOXES: tuple[type, ...] = (list, dict, deque, OrderedDict, defaultdict, Counter, bytearray)

# The guarantees that an annotation can give. SHARED: immutable and without sets. PLAIN: without
# sets. STABLE: a set of SHARED values. ANYTHING: nothing.
SHARED, PLAIN, STABLE, ANYTHING = range(4)


def promise_of(hint: Any, within: tuple[type, ...] = ()) -> int:
    """Classify the annotation `hint` by whether its values can be mutable or hold sets.

    The result is SHARED (immutable, without sets), PLAIN (without sets), STABLE (a set of SHARED
    values) or ANYTHING. `within` lists the enclosing dataclasses, to stop recursion.
    """
    if hint is None or hint in FIELD_ATOMS:
        return SHARED
    origin, inner = get_origin(hint), get_args(hint)
    if origin is Literal:
        return SHARED
    if origin in (Union, types.UnionType):
        promised = max(promise_of(each, within) for each in inner)
        return promised if promised < STABLE else ANYTHING
    if origin in (set, frozenset) and inner and promise_of(inner[0], within) == SHARED:
        return STABLE
    if origin is tuple or origin in _BOXES:
        listed = [each for each in inner if each is not Ellipsis]
        promised = max([promise_of(each, within) for each in listed], default=ANYTHING)
        if promised >= STABLE:
            return ANYTHING
        return promised if origin is tuple else PLAIN
    return promise_of_class(hint, within)


def promise_of_class(kind: Any, within: tuple[type, ...]) -> int:
    """Classify the class `kind` by whether its instances can be mutable or hold sets.

    The result is as for `promise_of`. `within` lists the enclosing dataclasses, to stop recursion.
    """
    if not isinstance(kind, type) or kind in within or hasattr(kind, "__freeze__"):
        return ANYTHING
    if issubclass(kind, enum.Enum):
        return SHARED
    if "__dataclass_fields__" not in vars(kind):
        return ANYTHING
    fields = hints_of(kind)
    promised = [promise_of(fields.get(name), (*within, kind)) for name in field_names(kind)]
    # The value may be an instance of a subclass, which may add fields.
    promised += [promise_of_class(each, within) for each in kind.__subclasses__()]
    if any(each >= STABLE for each in promised):
        return ANYTHING
    frozen = kind.__dataclass_params__.frozen  # type: ignore[attr-defined]
    return max(promised, default=SHARED) if frozen else PLAIN


# Cached, because resolving compiles every annotation, and each run needs the same classes.


@cache_by_node_class
def hints_of(kind: type) -> dict[str, Any]:
    """Return the resolved annotations of `kind`, or `Any` for each if resolving fails."""
    try:
        return typing.get_type_hints(kind)
    except Exception:  # such as names imported only under TYPE_CHECKING
        return dict.fromkeys(field_names(kind), Any)


# -- sets ----------------------------------------------------------------------------------------


def stable(value: Any) -> Any:
    """Return `value` with each built-in set replaced by one with a fixed iteration order.

    Containers are changed in place if possible.
    """
    kind = type(value)
    if kind in FIELD_ATOMS:
        return value
    known = _STABILISERS.get(kind)
    if known is None:
        known = _STABILISERS[kind] = _make_stabiliser(kind)
    return known(value)


def identity(value: Any) -> Any:
    """Return `value` unchanged."""
    return value


def _stable_set(value: Any) -> Any:
    return StableSet([stable(each) for each in set.__iter__(value)])


def _stable_frozenset(value: Any) -> Any:
    return StableFrozenSet([stable(each) for each in frozenset.__iter__(value)])


def _stable_tuple(value: Any) -> Any:
    if FIELD_ATOMS.issuperset(map(type, value)):
        return value
    # Most tuples stay as they are, so nothing is copied before an item changes.
    for at, each in enumerate(value):
        if type(each) not in FIELD_ATOMS and (made := stable(each)) is not each:
            items = [*value[:at], made, *map(stable, value[at + 1 :])]
            return type(value)(*items) if hasattr(value, "_fields") else tuple(items)
    return value


def _stable_list(value: Any) -> Any:
    for at, each in enumerate(value):
        made = stable(each)
        if made is not each:
            value[at] = made
    return value


def _stable_dict(value: Any) -> Any:
    rekey = False
    for key, each in value.items():
        made = stable(each)
        if made is not each:
            value[key] = made
        rekey = rekey or stable(key) is not key
    if rekey:
        items = [(stable(key), each) for key, each in value.items()]
        value.clear()
        for key, each in items:
            value[key] = each
    return value


def _stable_dataclass(kind: type) -> Callable[[Any], Any]:
    hints = hints_of(kind)
    # Skip the fields whose annotations rule out sets.
    names = [name for name in field_names(kind) if promise_of(hints.get(name)) > PLAIN]
    if not names:
        return identity
    if not kind.__dataclass_params__.frozen:  # type: ignore[attr-defined]
        return lambda value: _stable_in_place(value, names)

    def copied(value: Any) -> Any:
        for name in names:
            held = getattr(value, name)
            if stable(held) is not held:
                return thaw(freeze(value))
        return value

    return copied


def _stable_in_place(value: Any, names: list[str]) -> Any:
    for name in names:
        held = getattr(value, name)
        made = stable(held)
        if made is not held:
            setattr(value, name, made)
    return value


_STABILISERS: dict[type, Callable[[Any], Any]] = {
    set: _stable_set,
    StableSet: identity,
    frozenset: _stable_frozenset,
    StableFrozenSet: identity,
    tuple: _stable_tuple,
    list: _stable_list,
    deque: _stable_list,
    bytearray: identity,
    **dict.fromkeys((dict, OrderedDict, defaultdict, Counter), _stable_dict),
}


def _make_stabiliser(kind: type) -> Callable[[Any], Any]:
    if hasattr(kind, "__freeze__") or issubclass(kind, enum.Enum):
        return getattr(kind, "happysim_settled", identity)
    if dataclasses.is_dataclass(kind):
        return _stable_dataclass(kind)
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        return _stable_tuple
    return identity


def is_log(hint: Any) -> bool:
    """Return whether `hint` is a list of frozen dataclasses."""
    inner = get_args(hint)
    is_list = get_origin(hint) is list and len(inner) == 1
    return is_list and isinstance(inner[0], type) and is_frozen_class(inner[0])


def is_record(hint: Any) -> bool:
    """Return whether `hint` is a mutable dataclass without a `__freeze__` hook."""
    return (
        isinstance(hint, type)
        and dataclasses.is_dataclass(hint)
        and not hint.__dataclass_params__.frozen  # type: ignore[attr-defined]
        and not hasattr(hint, "__freeze__")
    )


@cache_by_class
def is_frozen_class(kind: type) -> bool:
    """Return whether `kind` is a frozen dataclass without a `__freeze__` hook."""
    is_plain = dataclasses.is_dataclass(kind) and not hasattr(kind, "__freeze__")
    return is_plain and kind.__dataclass_params__.frozen  # type: ignore[attr-defined]


def is_set_free(value: Any) -> bool:
    """Return whether `value` is immutable and has no set, and so is any value equal to it."""
    kind = type(value)
    if kind in FIELD_ATOMS:
        return True
    known = _SET_FREE.get(kind)
    if known is None:
        known = _SET_FREE[kind] = _make_set_free_test(kind)
    return known(value)


def _are_set_free(values: Iterable[Any]) -> bool:
    # Most values are atoms, and a call or a generator would cost more than the test.
    for each in values:  # noqa: SIM110
        if type(each) not in FIELD_ATOMS and not is_set_free(each):
            return False
    return True


def looked_at(kind: type) -> list[str] | None:
    """Return the names of the fields of the class `kind` that must be scanned for sets.

    Return None if a scan proves nothing, because instances are mutable or `==` skips a field.
    """
    if kind in FIELD_ATOMS or issubclass(kind, enum.Enum):
        return []
    if not is_frozen_class(kind) or not _compares_all(kind):
        return None
    hints = hints_of(kind)
    # Skip the fields that are annotated as atoms.
    return [name for name in field_names(kind) if not _promises_atoms(hints.get(name, Any))]


def _make_set_free_test(kind: type) -> Callable[[Any], bool]:
    """Return the implementation of `is_set_free` for instances of `kind`."""
    names = looked_at(kind)
    if names is None:
        return lambda value: False
    if len(names) > 1:
        values_of = attrgetter(*names)
        return lambda value: _are_set_free(values_of(value))
    return lambda value: all(is_set_free(getattr(value, name)) for name in names)


def _promises_atoms(hint: Any) -> bool:
    if get_origin(hint) in (Union, types.UnionType):
        return all(map(_promises_atoms, get_args(hint)))
    return hint is None or hint in FIELD_ATOMS


# The implementation of `is_set_free` for each class.
_SET_FREE: dict[type, Callable[[Any], bool]] = {tuple: _are_set_free}


def _compares_all(kind: type) -> bool:
    """Return whether `==` compares all fields, so an equal instance cannot hide a set."""
    own = kind.__dataclass_params__.eq  # type: ignore[attr-defined]
    return own and all(each.compare for each in dataclasses.fields(kind))


def cannot_change(value: Any) -> bool:
    """Return whether `value` is immutable: an atom, or a tuple or frozen dataclass of such."""
    kind = type(value)
    if kind in FIELD_ATOMS:
        return True
    fixed = kind is tuple or kind is StableFrozenSet or kind is frozenset or is_frozen_class(kind)
    return (fixed or issubclass(kind, enum.Enum)) and _can_hash(value)


def _can_hash(value: Any) -> bool:
    try:
        hash(value)
    except TypeError:
        return False
    return True
