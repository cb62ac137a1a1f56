"""Type-tagged values, which keep `1`, `True`, `1.0` and `"1"` distinct.

In Python `1 == True == 1.0`, and JSON turns tuples into lists. A tagged value is a tuple of a type
name and plain fields. It is hashable, compares by type first, and survives JSON. Any two tagged
values can be ordered, because fields are compared only if the tags are equal.
"""

from __future__ import annotations

from collections.abc import Callable
from reprlib import repr as short
from types import NoneType
from typing import Any, TypeAlias, Union

Value: TypeAlias = Union[
    bool, int, float, str, bytes, "tuple[Value, ...]", "frozenset[Value]", None
]
Tagged: TypeAlias = tuple[Any, ...]

# Floats are written in hexadecimal, which is exact, makes NaN equal to itself, and distinguishes
# 0.0 from -0.0.
_FIELDS: dict[type, Callable[[Any], tuple[Any, ...]]] = {
    NoneType: lambda value: (),
    bool: lambda value: (value,),
    int: lambda value: (value,),
    str: lambda value: (value,),
    float: lambda value: (value.hex(),),
    bytes: lambda value: (value.hex(),),
    tuple: lambda value: tuple(encode(item) for item in value),
    frozenset: lambda value: tuple(sorted(encode(item) for item in value)),
}
_TAGS: dict[type, str] = {kind: kind.__name__ for kind in _FIELDS} | {NoneType: "none"}
_ATOMS: dict[str, tuple[type, Callable[[Any], Any]]] = {
    "bool": (bool, bool),
    "int": (int, int),
    "str": (str, str),
    "float": (str, float.fromhex),
    "bytes": (str, bytes.fromhex),
}
_CONTAINERS: dict[str, type] = {"tuple": tuple, "frozenset": frozenset}


def encode(value: Value) -> Tagged:
    """Return the tagged form of `value`.

    Types must match exactly. An enum member or a named tuple is rejected, because it would decode
    to a different type.

    Raises:
        TypeError: If `value`, or anything inside it, is not one of the types in `Value`.
    """
    fields = _FIELDS.get(type(value))
    if fields is None:
        raise TypeError(
            f"{short(value)} is of type {type(value).__name__}; a replicated value is None, a bool,"
            " int, float, str or bytes, or a tuple or frozenset of these"
            " (write a list as a tuple, a set as a frozenset)"
        )
    return (_TAGS[type(value)], *fields(value))


def decode(tagged: object) -> Any:
    """Return the value whose tagged form is `tagged`.

    Raises:
        ValueError: If `tagged` is not exactly an output of `encode`.
    """
    try:
        value = _decode(tagged)
    except (OverflowError, ValueError) as error:
        raise ValueError(f"{short(tagged)} is not a tagged value such as ('int', 1)") from error
    if encode(value) != tagged:
        raise ValueError(f"{short(tagged)} is not the encoding of {short(value)}")
    return value


def _decode(tagged: object) -> Any:
    # This is a hot path, and `match` would be several times slower.
    if type(tagged) is tuple and tagged and type(tagged[0]) is str:
        tag, *items = tagged
        if tag in _ATOMS and len(items) == 1:
            (kind, build), (field,) = _ATOMS[tag], items
            if type(field) is kind:
                return build(field)
        elif tag in _CONTAINERS:
            return _CONTAINERS[tag](_decode(item) for item in items)
        elif tagged == ("none",):
            return None
    raise ValueError(short(tagged))


def to_lists(plain: Any) -> Any:
    """Convert nested tuples to nested lists, as JSON would."""
    return [to_lists(item) for item in plain] if isinstance(plain, tuple) else plain


def to_tuples(plain: Any) -> Any:
    """Convert nested lists to nested tuples. This is the inverse of `to_lists`."""
    return tuple(to_tuples(item) for item in plain) if isinstance(plain, list | tuple) else plain
