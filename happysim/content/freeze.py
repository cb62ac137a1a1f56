"""Canonical forms: `freeze` turns a value into a hashable key, and `thaw` into a fresh copy.

A frozen value is an atom (`None`, `str`, `bytes`, `int`) or a tuple that starts with the type it
came from. So `1`, `True` and `1.0` are three keys, and two message classes with equal fields are
two keys. A dict keeps its insertion order, which code can see; a set has none, so its elements are
sorted by value. `describe.py` turns frozen values into text.

A class can be frozen if it is a dataclass, a named tuple or an enum, or if it has the method
`__freeze__(self)`, which returns a plain value, and the classmethod `__thaw__(cls, value)`.
`standard_values.py` adds `Decimal`, `datetime`, `UUID`, `Path` and their relatives.
"""

from __future__ import annotations

import enum
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Hashable, Iterator
from functools import lru_cache
from typing import Any

from happysim.content.codec import field_names, native_codec
from happysim.content.describe import describe, described_by, in_python
from happysim.content.freeze_errors import freeze_error
from happysim.content.freezers import (
    FREEZERS,
    WITH_OWN_FREEZER,
    Unfreezable,
    category_of,
    freeze_in_python,
    keep_as_atom,
)
from happysim.content.names import Name
from happysim.content.stable_set import (
    StableFrozenSet,
    StableSet,
    iterator_in_order,
    set_native_ordering,
    set_ordering,
)
from happysim.content.standard_values import FORMS, standard_name
from happysim.errors import FreezeError
from happysim.sandbox.cpython import EXACT_ATOMS
from happysim.sandbox.set_reads import Sorting

Frozen = Hashable
_DICTS: tuple[type, ...] = (dict, OrderedDict, Counter)


def freeze(value: Any, where: str = "value") -> Frozen:
    """Return the canonical form of `value`, which is hashable.

    Raises `FreezeError` if a part cannot be compared by value (a file, a lambda, a generator), or
    if a mutable part is reached twice. The message gives the path of that part, starting at
    `where`.
    """
    if type(value) in EXACT_ATOMS:
        return value  # type: ignore[no-any-return]
    if _CODEC is not None:
        made = _CODEC.freeze(value)
        if made is not NotImplemented:
            return made  # type: ignore[no-any-return]
    try:
        return freeze_in_python(value, set())
    except (Unfreezable, RecursionError):
        raise freeze_error(value, where) from None


def freeze_plain(value: Any) -> Frozen:
    """Freeze `value` by a fast path, if it is a frozen dataclass that holds nothing mutable.

    Returns NotImplemented if the fast path does not apply. The caller must then use `freeze`.
    """
    return NotImplemented if _CODEC is None else _CODEC.freeze_plain(value)


def freeze_attributes(
    values: dict[str, Any], names: tuple[str, ...], before: tuple[Frozen, ...] = ()
) -> tuple[Frozen, ...] | None:
    """Freeze `values[name]` for each of `names`, in order.

    Returns None if a value cannot be frozen, or if two share a mutable part. `before` holds the
    frozen values that they were thawed from, and only saves time and memory.
    """
    if _CODEC is not None:
        made = _CODEC.freeze_fields(values, names, before)
        if made is not NotImplemented:
            return made  # type: ignore[no-any-return]
    entered: set[int] = set()
    try:
        return tuple([freeze_in_python(values[name], entered) for name in names])
    except (Unfreezable, RecursionError):
        return None


def can_freeze(values: dict[str, Any], names: tuple[str, ...]) -> bool:
    """Return whether `freeze_attributes` would succeed for `values` and `names`."""
    if _CODEC is not None and _CODEC.can_freeze_fields(values, names):
        return True
    return freeze_attributes(values, names) is not None


def thaw_attributes(
    values: dict[str, Any],
    names: tuple[str, ...],
    fields: tuple[Frozen, ...],
    may_share: bool = True,
) -> None:
    """Thaw each of `fields`, and store it in `values` under the matching one of `names`.

    If it `may_share`, its tuples, frozensets and floats may be those of earlier results.
    """
    if may_share and _CODEC is not None and _CODEC.thaw_fields(values, names, fields):
        return
    for name, frozen in zip(names, fields, strict=True):
        values[name] = thaw(frozen) if type(frozen) is tuple else frozen


def freeze_as_atom(kind: type) -> None:
    """Make `freeze` return instances of `kind` unchanged.

    They must be immutable and hashable, and have a deterministic `repr`.
    """
    FREEZERS[kind] = keep_as_atom


def freeze_with(
    kind: type, freezer: Callable[[Any], Frozen], thawer: Callable[[tuple[Any, ...]], Any]
) -> None:
    """Let `freezer` and `thawer` convert the instances of the immutable class `kind`.

    A frozen one must be a tuple that starts with `kind`. No two thawed ones are shared.
    """
    FREEZERS[kind] = lambda value, entered: freezer(value)
    WITH_OWN_FREEZER.add(kind)
    _THAWERS[kind] = thawer


def thaw(frozen: Frozen) -> Any:
    """Return a fresh value made from `frozen`. It shares no mutable part with any other value."""
    if type(frozen) is not tuple:
        return frozen
    if _CODEC is not None:
        made = _CODEC.thaw(frozen)
        if made is not NotImplemented:
            return made
    return _thaw(frozen)


def thaw_shared(frozen: Frozen) -> Any:
    """Return `thaw(frozen)`, except that immutable parts may be those of earlier results.

    It is faster for a value that is thawed many times, such as a field that a property reads.
    """
    made = NotImplemented if _CODEC is None else _CODEC.thaw_shared(frozen)
    return thaw(frozen) if made is NotImplemented else made


def _thaw(frozen: tuple[Any, ...]) -> Any:
    known = _THAWERS.get(frozen[0])
    if known is None:
        known = _THAWERS[frozen[0]] = _object_thawer(frozen[0])
    return known(frozen)


def _thaw_items(frozen: tuple[Any, ...]) -> list[Any]:
    return [_thaw(item) if type(item) is tuple else item for item in frozen[1:]]


def _thaw_tuple(frozen: tuple[Any, ...]) -> tuple[Any, ...]:
    return tuple([_thaw(item) if type(item) is tuple else item for item in frozen[1:]])


def _thaw_dict(frozen: tuple[Any, ...]) -> Any:
    items = _thaw_items(frozen)
    made: dict[Any, Any] = frozen[0]()
    # One by one: the constructor of a Counter would count the pairs.
    for key, item in zip(items[::2], items[1::2], strict=True):
        made[key] = item
    return made


def _thaw_defaultdict(frozen: tuple[Any, ...]) -> Any:
    items = _thaw_items(frozen[1:])
    return defaultdict(frozen[1], zip(items[::2], items[1::2], strict=True))


def _object_thawer(kind: type) -> Callable[[tuple[Any, ...]], Any]:
    if hasattr(kind, "__thaw__"):
        return lambda frozen: kind.__thaw__(thaw(frozen[1]))
    if issubclass(kind, enum.Flag):
        return lambda frozen: kind(frozen[1])
    if issubclass(kind, enum.Enum):
        return lambda frozen: kind[frozen[1]]
    if issubclass(kind, tuple):
        return lambda frozen: kind(*_thaw_items(frozen))
    if name := standard_name(kind):
        return lambda frozen: FORMS[name].make(kind, *_thaw_items(frozen))
    names = field_names(kind)
    assign = object.__setattr__

    def thaw_dataclass(frozen: tuple[Any, ...]) -> Any:
        made = object.__new__(kind)
        for name, item in zip(names, frozen[1:], strict=True):
            assign(made, name, _thaw(item) if type(item) is tuple else item)
        return made

    return thaw_dataclass


_THAWERS: dict[type, Callable[[tuple[Any, ...]], Any]] = {
    bool: lambda frozen: frozen[1],
    float: lambda frozen: float.fromhex(frozen[1]),
    Name: lambda frozen: Name(frozen[1]),
    bytearray: lambda frozen: bytearray(frozen[1]),
    tuple: _thaw_tuple,
    list: _thaw_items,
    deque: lambda frozen: deque(_thaw_items(frozen[1:]), maxlen=frozen[1]),
    set: lambda frozen: StableSet(_thaw_items(frozen)),
    frozenset: lambda frozen: StableFrozenSet(_thaw_items(frozen)),
    defaultdict: _thaw_defaultdict,
    **dict.fromkeys(_DICTS, _thaw_dict),
}


def element_text(element: Any) -> str:
    """Return the text by which `element` is sorted in a set."""
    if _CODEC is not None:
        text = _CODEC.value_text(element)
        if text is not NotImplemented:
            return text  # type: ignore[no-any-return]
    return _recent_text(freeze(element, "an element of a set"))


# The same elements are sorted again in each state that holds them.
_recent_text = lru_cache(maxsize=4096)(describe)


def _sorted_iterator(elements: Any) -> Iterator[Any] | None:
    """Return an iterator over a built-in set in canonical order, unless its elements have none."""
    try:
        if not EXACT_ATOMS.issuperset(map(type, elements)):
            freeze(frozenset(elements))  # A subclass itself could not be frozen.
    except FreezeError:
        return None
    return iterator_in_order(elements)


set_ordering(element_text)
Sorting.iterator = staticmethod(_sorted_iterator)


_CODEC = native_codec(category_of, in_python)
if _CODEC is not None:
    described_by(_CODEC.describe)
    set_native_ordering(_CODEC.sorted_by_text)
