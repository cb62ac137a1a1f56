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

import dataclasses
import enum
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Hashable
from operator import attrgetter
from typing import Any

from happysim.content.codec import field_names, held_fields, native_codec
from happysim.content.describe import describe, described_by, in_python
from happysim.content.names import Name, holds_name
from happysim.content.stable_set import StableFrozenSet, StableSet, set_ordering
from happysim.content.standard_values import FORMS, standard_class, standard_name
from happysim.errors import FreezeError
from happysim.sandbox.cpython import EXACT_ATOMS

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
        return _freeze(value, set())
    except (_Unfreezable, RecursionError):
        raise _explain(value, where) from None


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
        return tuple([_freeze(values[name], entered) for name in names])
    except (_Unfreezable, RecursionError):
        return None


def can_freeze(values: dict[str, Any], names: tuple[str, ...]) -> bool:
    """Return whether `freeze_attributes` would succeed for `values` and `names`."""
    if _CODEC is not None and _CODEC.can_freeze_fields(values, names):
        return True
    return freeze_attributes(values, names) is not None


def thaw_attributes(
    values: dict[str, Any], names: tuple[str, ...], fields: tuple[Frozen, ...]
) -> None:
    """Thaw each of `fields`, and store it in `values` under the matching one of `names`."""
    if _CODEC is not None and _CODEC.thaw_fields(values, names, fields):
        return
    for name, frozen in zip(names, fields, strict=True):
        values[name] = thaw(frozen) if type(frozen) is tuple else frozen


class _Unfreezable(Exception):
    """Raised inside `_freeze`; `_explain` then walks again to find the path."""


def _freeze(value: Any, entered: set[int]) -> Frozen:
    kind = type(value)
    if kind in EXACT_ATOMS:
        return value  # type: ignore[no-any-return]
    return _freezer(kind)(value, entered)


def _enter(value: Any, entered: set[int]) -> None:
    # Two names for one list would become two lists when thawed, so a later write through one name
    # would no longer show through the other.
    if id(value) in entered:
        raise _Unfreezable
    entered.add(id(value))


def _freeze_sequence(value: Any, entered: set[int]) -> Frozen:
    # Here and below: most items are atoms, and a call for each would cost more than all the rest.
    return (
        type(value),
        *[item if type(item) in EXACT_ATOMS else _freeze(item, entered) for item in value],
    )


def _freeze_list(value: list[Any], entered: set[int]) -> Frozen:
    _enter(value, entered)
    return (
        list,
        *[item if type(item) in EXACT_ATOMS else _freeze(item, entered) for item in value],
    )


def _freeze_deque(value: deque[Any], entered: set[int]) -> Frozen:
    _enter(value, entered)
    return (deque, value.maxlen, *[_freeze(item, entered) for item in value])


def _freeze_dict(value: dict[Any, Any], entered: set[int]) -> tuple[Frozen, ...]:
    _enter(value, entered)
    kind, composite = type(value), False
    flat: list[Frozen] = [kind]
    for key, item in value.items():
        frozen = _freeze(key, entered)
        composite = composite or type(frozen) is tuple
        flat.append(frozen)
        flat.append(_freeze(item, entered))
    if composite and kind is not OrderedDict and any(map(holds_name, flat[1::2])):
        flat[1:] = pairs_in_order(flat[1:])
    return tuple(flat)


def pairs_in_order(flat: list[Frozen]) -> list[Frozen]:
    """Sort a frozen dict's pairs by their text. `flat` alternates keys and values."""
    pairs = zip(flat[::2], flat[1::2], strict=True)
    ordered = sorted(pairs, key=lambda pair: (describe(pair[0]), describe(pair[1])))
    return [each for pair in ordered for each in pair]


def _freeze_defaultdict(value: defaultdict[Any, Any], entered: set[int]) -> Frozen:
    factory = value.default_factory
    if factory is not None and not isinstance(factory, type):
        raise _Unfreezable
    return (defaultdict, factory, *_freeze_dict(value, entered)[1:])


def _freeze_set(value: set[Any], entered: set[int]) -> Frozen:
    _enter(value, entered)
    return (set, *_elements(value, entered))


def _freeze_frozenset(value: frozenset[Any], entered: set[int]) -> Frozen:
    return (frozenset, *_elements(value, entered))


def _elements(value: set[Any] | frozenset[Any], entered: set[int]) -> list[Frozen]:
    base = set.__iter__ if isinstance(value, set) else frozenset.__iter__
    frozen = [_freeze(item, entered) for item in base(value)]  # type: ignore[arg-type]
    if len(frozen) < 2:
        return frozen
    return sorted(frozen, key=ascii if EXACT_ATOMS.issuperset(map(type, frozen)) else describe)


def _freeze_bytearray(value: bytearray, entered: set[int]) -> Frozen:
    _enter(value, entered)
    return (bytearray, bytes(value))


def _freeze_enum(value: enum.Enum, entered: set[int]) -> Frozen:
    # A combination of flags need not have a name.
    return (type(value), value.value if isinstance(value, enum.Flag) else value.name)


def _freeze_hooked(value: Any, entered: set[int]) -> Frozen:
    _enter(value, entered)
    return (type(value), _freeze(value.__freeze__(), set()))


def _dataclass_freezer(kind: type) -> Callable[[Any, set[int]], Frozen]:
    names, held = field_names(kind), held_fields(kind)
    mutable = not kind.__dataclass_params__.frozen  # type: ignore[attr-defined]
    values_of = _values_of(names)

    def freeze_dataclass(value: Any, entered: set[int]) -> Frozen:
        if mutable:
            _enter(value, entered)
        if len(getattr(value, "__dict__", held)) != len(held):
            raise _Unfreezable
        try:
            items = values_of(value)
        except AttributeError:
            raise _Unfreezable from None
        return (
            kind,
            *[item if type(item) in EXACT_ATOMS else _freeze(item, entered) for item in items],
        )

    return freeze_dataclass


def _values_of(names: tuple[str, ...]) -> Callable[[Any], Any]:
    """Return a function that reads the attributes `names` of an object in one call."""
    if len(names) > 1:
        return attrgetter(*names)
    return lambda value: [getattr(value, name) for name in names]


def _reject(value: Any, entered: set[int]) -> Frozen:
    raise _Unfreezable


# The classes that are rejected, each with advice on what to store instead.
_ADVICE: dict[type, str] = {}


def reject_class(kind: type, advice: str) -> None:
    """Make `freeze` reject instances of `kind`, with `advice` in the error message."""
    _FREEZERS[kind] = _reject
    _ADVICE[kind] = advice
    if _CODEC is not None:
        _CODEC.forget()


def freeze_as_atom(kind: type) -> None:
    """Make `freeze` return instances of `kind` unchanged.

    They must be immutable and hashable, and have a deterministic `repr`.
    """
    _FREEZERS[kind] = _whole


def _whole(value: Frozen, entered: set[int]) -> Frozen:
    return value


_FREEZERS: dict[type, Callable[[Any, set[int]], Frozen]] = {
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
_FREEZERS_BUILT_IN = frozenset(_FREEZERS)


def _freezer(kind: type) -> Callable[[Any, set[int]], Frozen]:
    known = _FREEZERS.get(kind)
    if known is None:
        known = _FREEZERS[kind] = _make_freezer(kind)
    return known


def _make_freezer(kind: type) -> Callable[[Any, set[int]], Frozen]:
    if hasattr(kind, "__freeze__") and hasattr(kind, "__thaw__"):
        return _freeze_hooked
    if issubclass(kind, enum.Enum):
        return _freeze_enum
    if dataclasses.is_dataclass(kind):
        return _dataclass_freezer(kind)
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        return _freeze_sequence
    if name := standard_name(kind):
        tag, parts = standard_class(name), FORMS[name].parts
        return lambda value, entered: (tag, *[_freeze(part, entered) for part in parts(value)])
    return _reject


def _explain(value: Any, path: str) -> FreezeError:
    """Return the error for the first value at or below `path` that cannot be frozen."""
    try:
        found = _search(value, path, {})
    except RecursionError:
        found = None
    return found or FreezeError(f"{path} is nested too deeply; use a flatter structure")


def _search(value: Any, path: str, entered: dict[int, str]) -> FreezeError | None:
    kind = type(value)
    if kind in EXACT_ATOMS or kind in (bool, float, Name) or _freezer(kind) is _whole:
        return None
    freezer = _freezer(kind)
    if freezer is _reject:
        article = "an" if kind.__name__[:1] in "aeioAEIO" else "a"
        return FreezeError(
            f"{path} holds {article} {kind.__name__}, which cannot be compared by value; "
            + _ADVICE.get(
                kind,
                "store plain data (numbers, strings, lists, dicts, sets, dataclasses, Decimal, "
                "datetime, UUID or Path), define __freeze__ and __thaw__ on the class, or wrap "
                "the object in adopt(object)",
            )
        )
    fields = dataclasses.is_dataclass(kind) and freezer is not _freeze_hooked
    mutable = fields and not kind.__dataclass_params__.frozen
    if mutable or isinstance(value, _OWNED) or freezer is _freeze_hooked:
        if id(value) in entered:
            return FreezeError(
                f"{path} is the same {kind.__name__} object as {entered[id(value)]}; "
                "each field must own its value, so store a copy"
            )
        entered[id(value)] = path
    if isinstance(value, defaultdict) and not isinstance(value.default_factory, type | None):
        return FreezeError(
            f"{path} has the default factory {value.default_factory!r}; "
            "use a class such as int or list there"
        )
    if fields:
        own, held = getattr(value, "__dict__", {}), held_fields(kind)
        extra = sorted(set(own) - held)
        if extra:
            return FreezeError(f"{path}.{extra[0]} is not a field of {kind.__name__}")
        names = field_names(kind)
        unset = [n for n in names if (n not in own if n in held else not hasattr(value, n))]
        if unset:
            return FreezeError(f"{path}.{unset[0]} was deleted; set it to None instead")
    for child, at in _children(value, path, kind):
        found = _search(child, at, entered)
        if found is not None:
            return found
    return None


_OWNED = (list, dict, set, deque, bytearray)


def _children(value: Any, path: str, kind: type) -> list[tuple[Any, str]]:
    if hasattr(kind, "__freeze__"):
        return [(value.__freeze__(), f"{path}.__freeze__()")]
    if issubclass(kind, enum.Enum):
        return []
    if name := standard_name(kind):
        return [(part, path) for part in FORMS[name].parts(value)]
    if dataclasses.is_dataclass(kind):
        return [(getattr(value, name), f"{path}.{name}") for name in field_names(kind)]
    if isinstance(value, dict):
        keys = [(key, f"a key of {path}") for key in value]
        return keys + [(item, f"{path}[{key!r:.40}]") for key, item in value.items()]
    if isinstance(value, bytearray):
        return []
    if isinstance(value, (set, frozenset)):
        return [(item, f"an element of {path}") for item in value]
    return [(item, f"{path}[{index}]") for index, item in enumerate(value)]


def thaw(frozen: Frozen) -> Any:
    """Return a fresh value made from `frozen`. It shares no mutable part with any other value."""
    if type(frozen) is not tuple:
        return frozen
    if _CODEC is not None:
        made = _CODEC.thaw(frozen)
        if made is not NotImplemented:
            return made
    return _thaw(frozen)


def _thaw(frozen: tuple[Any, ...]) -> Any:
    known = _THAWERS.get(frozen[0])
    return (_thawer(frozen[0]) if known is None else known)(frozen)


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


def _thawer(kind: type) -> Callable[[tuple[Any, ...]], Any]:
    known = _THAWERS.get(kind)
    if known is None:
        known = _THAWERS[kind] = _object_thawer(kind)
    return known


def element_text(element: Any) -> str:
    """Return the text by which `element` is sorted in a set."""
    if _CODEC is not None:
        text = _CODEC.value_text(element)
        if text is not NotImplemented:
            return text  # type: ignore[no-any-return]
    return describe(freeze(element, "an element of a set"))


set_ordering(element_text)


def _shape(kind: type) -> str:
    """Return the category of the class `kind`, for `codec.native_codec`."""
    freezer = _freezer(kind)
    if freezer is _freeze_enum:
        return "unknown" if issubclass(kind, enum.Flag) else "enum"
    if freezer is _freeze_sequence:
        return "named tuple"
    if freezer is _freeze_hooked:
        return "hooked"
    if freezer in (_reject, _whole) or kind in _FREEZERS_BUILT_IN or standard_name(kind):
        return "unknown"
    return "dataclass"


_CODEC = native_codec(_shape, in_python)
if _CODEC is not None:
    described_by(_CODEC.describe)
