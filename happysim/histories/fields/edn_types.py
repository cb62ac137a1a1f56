"""Immutable types for the EDN and JSON values that Python lacks: keywords, sets, maps, tags.

**Source**: the EDN specification, github.com/edn-format/edn, section "equality". Values of
different types are never equal. Lists and vectors are one type, which is read as a tuple.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from decimal import Decimal
from operator import itemgetter
from typing import Any

from happysim.content.freeze import freeze_as_atom
from happysim.content.input_files import too_deep_text
from happysim.histories.recording import TooLarge

_NUMERAL = re.compile(r"-?(?:0|[1-9][0-9]{0,40})(?:\.[0-9]{1,40})?")
_NUMBERS = frozenset({int, float, bool, type(None)})


def too_deep(line: int) -> Exception:
    """Return the error for a value on `line` that is nested more than `NESTING_MAX` levels deep."""
    return TooLarge.at(line, too_deep_text())


class Word(str):
    """The base of EDN keywords, symbols and characters, which never equal a plain string."""

    __slots__ = ()
    __hash__ = str.__hash__
    _form = "{}"

    def __eq__(self, other: object) -> bool:
        return type(other) is type(self) and str.__eq__(self, other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __repr__(self) -> str:
        return self._form.format(repr(str(self))[1:-1])


class Keyword(Word):
    """An EDN keyword, such as `:read`."""

    __slots__ = ()
    _form = ":{}"


class Symbol(Word):
    """An EDN symbol, shown with a quote to distinguish it from Python's constants."""

    __slots__ = ()
    _form = "'{}"


class Character(Word):
    """An EDN character."""

    __slots__ = ()
    _form = "\\{}"


for _kind in (Keyword, Symbol, Character):
    freeze_as_atom(_kind)


@dataclass(frozen=True)
class SetValue:
    """A set. Unlike a frozenset, it can hold 1, 1.0 and true together."""

    items: tuple[Any, ...]

    @classmethod
    def of(cls, items: Sequence[Any]) -> SetValue:
        """Return the set of `items`. Raises ValueError if one of them is repeated."""
        return cls(tuple(items[at] for at in _order(items)))

    def __iter__(self) -> Iterator[Any]:
        return iter(self.items)

    def __repr__(self) -> str:
        return f"#{{{' '.join(map(repr, self.items))}}}"


@dataclass(frozen=True)
class MapValue:
    """A map or JSON object. The order of its entries does not matter."""

    keys: tuple[Any, ...]
    values: tuple[Any, ...]

    @classmethod
    def of(cls, keys: Sequence[Any], values: Sequence[Any]) -> MapValue:
        """Return the map from `keys` to `values`. Raises ValueError if a key is repeated."""
        order = _order(keys)
        return cls(tuple([keys[at] for at in order]), tuple([values[at] for at in order]))

    def __iter__(self) -> Iterator[tuple[Any, Any]]:
        return zip(self.keys, self.values, strict=True)

    def __repr__(self) -> str:
        pairs = [f"{key!r}{'' if type(key) is Keyword else ':'} {value!r}" for key, value in self]
        return "{" + ", ".join(pairs) + "}"


@dataclass(frozen=True)
class Tagged:
    """An EDN value with a tag, such as `#uuid "..."`."""

    tag: str
    value: Any

    def __repr__(self) -> str:
        return f"#{self.tag} {self.value!r}"


def _order(items: Sequence[Any]) -> list[int]:
    """Return the indexes of distinct `items` in a canonical order."""
    keys = items if {int}.issuperset(map(type, items)) else [*map(repr, items)]
    if len(set(keys)) < len(keys):
        raise ValueError
    return sorted(range(len(keys)), key=keys.__getitem__)


class Simplifier:
    """Replaces typed values by plain ones: keywords by strings, and optionally more.

    With `collections`, a set becomes a sorted tuple and a tagged value loses its tag; with `pairs`
    too, a map becomes a tuple of pairs. With `numbers`, numerals and whole floats become the
    numbers that they spell. `has_merged` says whether two different values became equal.
    """

    def __init__(
        self, *, collections: bool = False, pairs: bool = False, numbers: bool = False
    ) -> None:
        self._collections, self._pairs, self._numbers = collections, pairs, numbers
        self._unchanged = _NUMBERS - {float} if numbers else _NUMBERS
        self._origins: dict[Any, object] = {}
        self.has_merged = False

    def all(self, values: Iterable[Any]) -> list[Any]:
        """Return the plain form of each of `values`."""
        unchanged = self._unchanged
        return [each if type(each) in unchanged else self._plain(each) for each in values]

    def _plain(self, value: Any) -> Any:
        made = self._made(value)
        if self._collections or isinstance(value, str):
            origin = value.tag if isinstance(value, Tagged) else type(value)
            self.has_merged |= self._origins.setdefault(made, origin) != origin
        return made

    def _made(self, value: Any) -> Any:
        if isinstance(value, tuple):
            return tuple(self.all(value))
        if isinstance(value, str):
            is_numeral = self._numbers and _NUMERAL.fullmatch(value)
            return number_of(Decimal(value)) if is_numeral else str(value)
        if self._numbers and isinstance(value, float | Decimal):
            return number_of(Decimal(str(value)))
        return self._collection(value) if self._collections else value

    def _collection(self, value: Any) -> Any:
        if isinstance(value, SetValue):
            return tuple(sorted(self.all(value), key=repr))
        if isinstance(value, MapValue):
            return self._map(value)
        return self.all([value.value])[0] if isinstance(value, Tagged) else value

    def _map(self, value: MapValue) -> Any:
        keys, values = self.all(value.keys), self.all(value.values)
        if not self._pairs:
            with suppress(ValueError):  # otherwise two keys would become one
                return MapValue.of(keys, values)
            return value
        made = tuple(sorted(zip(map(str, keys), values, strict=True), key=itemgetter(0)))
        self.has_merged |= self._origins.setdefault((MapValue, made), value.keys) != value.keys
        return made


def number_of(number: Decimal) -> Any:
    """Return `number` as an int if it is whole, or as a float if that loses no digits."""
    if not number.is_finite() or abs(number.adjusted()) > 400:
        return number
    if number == number.to_integral_value():
        return int(number)
    made = float(number)
    return made if Decimal(repr(made)) == number else Decimal(f"{number:f}".rstrip("0"))
