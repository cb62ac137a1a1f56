"""The Python implementation of `freeze`: one function for each class of values.

Each takes a value and `entered`, the ids of the mutable objects that were already frozen, by which
it detects aliasing. `freeze.py` defines the frozen forms, and tries the native codec first.
"""

from __future__ import annotations

import dataclasses
import enum
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Hashable
from inspect import getattr_static
from operator import attrgetter
from typing import Any

from happysim.content.codec import field_names, held_fields
from happysim.content.describe import describe
from happysim.content.names import Name, holds_name
from happysim.content.stable_set import StableFrozenSet, StableSet
from happysim.content.standard_values import FORMS, standard_class, standard_name
from happysim.sandbox.cpython import EXACT_ATOMS


class Unfreezable(Exception):
    """A value cannot be frozen. `freeze_errors.py` then finds out where and why."""


def freeze_in_python(value: Any, entered: set[int]) -> Hashable:
    """Return the frozen (canonical, hashable) form of `value`, or raise `Unfreezable`.

    `entered` has the ids of the mutable objects seen so far. Reaching one again also raises.
    """
    kind = type(value)
    if kind in EXACT_ATOMS:
        return value  # type: ignore[no-any-return]
    return freezer_for(kind)(value, entered)


def _enter(value: Any, entered: set[int]) -> None:
    # Two names for one list would become two lists when thawed, so a later write through one name
    # would no longer show through the other.
    if id(value) in entered:
        raise Unfreezable
    entered.add(id(value))


def _freeze_sequence(value: Any, entered: set[int]) -> Hashable:
    # Here and below: most items are atoms, and a call for each would cost more than all the rest.
    return (
        type(value),
        *[item if type(item) in EXACT_ATOMS else freeze_in_python(item, entered) for item in value],
    )


def _freeze_list(value: list[Any], entered: set[int]) -> Hashable:
    _enter(value, entered)
    return _freeze_sequence(value, entered)


def _freeze_deque(value: deque[Any], entered: set[int]) -> Hashable:
    _enter(value, entered)
    return (deque, value.maxlen, *[freeze_in_python(item, entered) for item in value])


def _freeze_dict(value: dict[Any, Any], entered: set[int]) -> tuple[Hashable, ...]:
    _enter(value, entered)
    kind, composite = type(value), False
    flat: list[Hashable] = [kind]
    for key, item in value.items():
        frozen = freeze_in_python(key, entered)
        composite = composite or type(frozen) is tuple
        flat.append(frozen)
        flat.append(freeze_in_python(item, entered))
    if composite and kind is not OrderedDict and any(map(holds_name, flat[1::2])):
        flat[1:] = pairs_in_order(flat[1:])
    return tuple(flat)


def pairs_in_order(flat: list[Hashable]) -> list[Hashable]:
    """Sort a frozen dict's pairs by their text. `flat` alternates keys and values."""
    pairs = zip(flat[::2], flat[1::2], strict=True)
    ordered = sorted(pairs, key=lambda pair: (describe(pair[0]), describe(pair[1])))
    return [each for pair in ordered for each in pair]


def _freeze_defaultdict(value: defaultdict[Any, Any], entered: set[int]) -> Hashable:
    factory = value.default_factory
    if factory is not None and not isinstance(factory, type):
        raise Unfreezable
    return (defaultdict, factory, *_freeze_dict(value, entered)[1:])


def _freeze_set(value: set[Any], entered: set[int]) -> Hashable:
    _enter(value, entered)
    return (set, *_elements(value, entered))


def _freeze_frozenset(value: frozenset[Any], entered: set[int]) -> Hashable:
    return (frozenset, *_elements(value, entered))


def _elements(value: set[Any] | frozenset[Any], entered: set[int]) -> list[Hashable]:
    base = set.__iter__ if isinstance(value, set) else frozenset.__iter__
    frozen = [freeze_in_python(item, entered) for item in base(value)]  # type: ignore[arg-type]
    if len(frozen) < 2:
        return frozen
    return sorted(frozen, key=ascii if EXACT_ATOMS.issuperset(map(type, frozen)) else describe)


def _freeze_bytearray(value: bytearray, entered: set[int]) -> Hashable:
    _enter(value, entered)
    return (bytearray, bytes(value))


def _freeze_enum(value: enum.Enum, entered: set[int]) -> Hashable:
    # A combination of flags need not have a name.
    return (type(value), value.value if isinstance(value, enum.Flag) else value.name)


def freeze_hooked(value: Any, entered: set[int]) -> Hashable:
    """Freeze a `value` whose class defines `__freeze__` and `__thaw__`.

    A generated class names the class that stands for it in `happysim_frozen_as`.
    """
    _enter(value, entered)
    kind = getattr(type(value), "happysim_frozen_as", type(value))
    return (kind, freeze_in_python(value.__freeze__(), set()))


def _dataclass_freezer(kind: type) -> Callable[[Any, set[int]], Hashable]:
    names, held = field_names(kind), held_fields(kind)
    mutable = not kind.__dataclass_params__.frozen  # type: ignore[attr-defined]
    values_of = _values_of(names)

    def freeze_dataclass(value: Any, entered: set[int]) -> Hashable:
        if mutable:
            _enter(value, entered)
        if len(getattr(value, "__dict__", held)) != len(held):
            raise Unfreezable
        try:
            items = values_of(value)
        except AttributeError:
            raise Unfreezable from None
        return (
            kind,
            *[
                item if type(item) in EXACT_ATOMS else freeze_in_python(item, entered)
                for item in items
            ],
        )

    return freeze_dataclass


def _values_of(names: tuple[str, ...]) -> Callable[[Any], Any]:
    """Return a function that reads the attributes `names` of an object in one call."""
    if len(names) > 1:
        return attrgetter(*names)
    return lambda value: [getattr(value, name) for name in names]


def reject(value: Any, entered: set[int]) -> Hashable:
    """Raise `Unfreezable`: the class of `value` has no frozen form."""
    raise Unfreezable


def keep_as_atom(value: Hashable, entered: set[int]) -> Hashable:
    """Return `value` unchanged: its class is immutable and compared by value."""
    return value


FREEZERS: dict[type, Callable[[Any, set[int]], Hashable]] = {
    bool: lambda value, entered: (bool, value),
    float: lambda value, entered: (float, value.hex()),
    Name: lambda value, entered: (Name, str(value)),
    tuple: _freeze_sequence,
    list: _freeze_list,
    deque: _freeze_deque,
    dict: _freeze_dict,
    OrderedDict: _freeze_dict,
    Counter: _freeze_dict,
    defaultdict: _freeze_defaultdict,
    set: _freeze_set,
    StableSet: _freeze_set,
    frozenset: _freeze_frozenset,
    StableFrozenSet: _freeze_frozenset,
    bytearray: _freeze_bytearray,
}
# The classes whose freezer the native codec must not replace by a rule of its own.
WITH_OWN_FREEZER = set(FREEZERS)


def freezer_for(kind: type) -> Callable[[Any, set[int]], Hashable]:
    """Return the function that freezes instances of exactly the class `kind`."""
    known = FREEZERS.get(kind)
    if known is None:
        known = FREEZERS[kind] = _make_freezer(kind)
    return known


def _make_freezer(kind: type) -> Callable[[Any, set[int]], Hashable]:
    if getattr_static(kind, "happysim_store_instead", None):
        return reject
    if hasattr(kind, "__freeze__") and hasattr(kind, "__thaw__"):
        return freeze_hooked
    if issubclass(kind, enum.Enum):
        return _freeze_enum
    if dataclasses.is_dataclass(kind):
        return _dataclass_freezer(kind)
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        return _freeze_sequence
    if name := standard_name(kind):
        tag, parts = standard_class(name), FORMS[name].parts
        return lambda value, entered: (
            tag,
            *[freeze_in_python(part, entered) for part in parts(value)],
        )
    return reject


def category_of(kind: type) -> str:
    """Classify `kind` for the native `freeze`: dataclass, enum, named tuple, atom and so on.

    "hooked" means that it defines `__freeze__` and `__thaw__`, and "generated" that it also has
    `happysim_frozen_as`.
    """
    freezer = freezer_for(kind)
    if freezer is _freeze_enum:
        return "unknown" if issubclass(kind, enum.Flag) else "enum"
    if freezer is _freeze_sequence:
        return "named tuple"
    if freezer is freeze_hooked:
        return "generated" if hasattr(kind, "happysim_frozen_as") else "hooked"
    if freezer is keep_as_atom:
        return "atom"
    if freezer is reject or kind in WITH_OWN_FREEZER or standard_name(kind):
        return "unknown"
    return "dataclass"
