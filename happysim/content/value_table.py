"""Interns values, for a search that stores a state as one number for each field.

`ValueTable` specifies the native table, which stores the items of a container as numbers too
(hash consing), and so needs neither `freeze` nor `thaw` for the built-in containers.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable
from dataclasses import is_dataclass
from functools import cache, partial
from itertools import repeat
from typing import Any

from happysim.content.codec import may_change_itself, native_part
from happysim.content.freeze import Frozen, element_text, freeze, thaw
from happysim.content.stable_set import StableFrozenSet, StableSet, elements_in_order
from happysim.content.standard_values import standard_name
from happysim.content.unordered_dict import UnorderedDict

# The most values that each cache of a `_Thawer` holds.
_DICTS_MAX, _CONSTANTS_MAX = 512, 8192
# Unique among live objects, like `id`, but it calls no audit hook.
_address = object.__hash__


def is_constant(frozen: Frozen, trusts_frozen: bool = True) -> bool:
    """Return whether `frozen` is deeply immutable, so that one thawed copy can be shared.

    A value that holds the `Name` of a symmetric node is excluded, because dicts are reordered by
    such keys. Without `trusts_frozen`, so is one that holds a dataclass.
    """
    if type(frozen) is not tuple:
        return True
    if frozen[0] is float:
        return bool(frozen[1] != "nan")  # Containers compare a NaN by identity.
    kind = frozen[0]
    if not _is_constant_class(kind) or (not trusts_frozen and is_dataclass(kind)):
        return False
    return all(map(is_constant, frozen[1:], repeat(trusts_frozen)))


@cache
def _is_constant_class(kind: Any) -> bool:
    if hasattr(kind, "__thaw__"):
        return False
    declared = getattr(kind, "__dataclass_params__", None)
    if declared is not None and not issubclass(kind, enum.Enum):
        return bool(declared.frozen and declared.eq) and not may_change_itself(kind)
    # A subclass of a named tuple has a `__dict__`, to which any code can write.
    is_tuple = issubclass(kind, tuple) and not kind.__dictoffset__
    is_plain = kind in (bool, frozenset) or is_tuple or issubclass(kind, enum.Enum)
    return is_plain or bool(standard_name(kind))


class ValueTable:
    """An intern table that gives equal values equal numbers. Methods raise as `freeze` does."""

    def __init__(self, trusts_frozen: bool = True) -> None:
        self._trusts_frozen = trusts_frozen
        self._numbers: dict[Frozen, int] = {}
        self._frozen: list[Frozen] = []

    def number(self, value: Any) -> int:
        """Return the number of `value`."""
        return self._number(freeze(value))

    def _number(self, frozen: Frozen) -> int:
        number = self._numbers.get(frozen)
        if number is None:
            self._frozen.append(frozen)
            number = self._numbers[frozen] = len(self._frozen) - 1
        return number

    def value(self, number: int) -> Any:
        """Return a copy of the value with that `number`. Only immutable parts may be shared."""
        return thaw(self._frozen[number])

    def changes(
        self,
        fields: dict[str, Any],
        columns: dict[str, int],
        reads: dict[int, int],
        beside: Any = None,
    ) -> list[int]:
        """Give each value in `fields` a number, and return those that differ from the old numbers.

        The result is flat: column, number, column, number. `columns` maps each field name to its
        column (its position in a state), and `reads` maps columns to their old numbers. Raises
        `FreezeError` if two fields share a mutable part, or if a field holds the container
        `beside`. Raises `KeyError` for a name that has no column.
        """
        frozen: Any = freeze((beside, *fields.values()))
        found: list[int] = []
        for name, content in zip(fields, frozen[2:], strict=True):
            column, number = columns[name], self._number(content)
            if reads.get(column) != number:
                found += column, number
        return found

    def distinct(self, options: Iterable[Any]) -> list[int]:
        """Return the index at which each distinct value first occurs in `options`, descending."""
        first: dict[Frozen, int] = {}
        for at, option in enumerate(options):
            first.setdefault(freeze(option), at)
        return [*reversed(first.values())]

    def are_constants(self, values: Iterable[Any]) -> bool:
        """Return whether all `values` are deeply immutable, as `is_constant` defines it."""
        return all(is_constant(freeze(each), self._trusts_frozen) for each in values)

    def in_order(self, elements: Iterable[Any]) -> list[Any]:
        """Sort `elements` in canonical set order. The native table caches their sort keys."""
        return elements_in_order(elements)

    def is_intact(self) -> bool:
        """Return False if user code has mutated a value that the table shares as immutable."""
        return True


class _Thawer:
    """Thaws values for the native table. An `UnorderedDict` of constants is a cheap copy."""

    def __init__(self, trusts_frozen: bool) -> None:
        self._trusts_frozen = trusts_frozen
        # By the address of its frozen form, which the table keeps alive.
        self._dicts: dict[int, dict[Any, Any] | None] = {}
        self._constants: dict[Frozen, Any] = {}

    def thaw(self, frozen: Any) -> Any:
        if type(frozen) is not tuple or frozen[0] is not UnorderedDict:
            return thaw(frozen)
        address = _address(frozen)
        if address not in self._dicts:
            if len(self._dicts) == _DICTS_MAX:
                self._dicts.clear()
            self._dicts[address] = self._of_constants(frozen[1][1:])
        items = self._dicts[address]
        return thaw(frozen) if items is None else UnorderedDict.__thaw__(items)

    def _of_constants(self, flat: tuple[Frozen, ...]) -> dict[Any, Any] | None:
        """Return the dict of the frozen keys and values in `flat`, or None if one is mutable."""
        known = self._constants
        if len(known) > _CONSTANTS_MAX:
            known.clear()
        for each in set(flat).difference(known):
            if not is_constant(each, self._trusts_frozen):
                return None
            known[each] = thaw(each)
        items = map(known.__getitem__, flat)
        return dict(zip(items, items, strict=True))


def value_table(trusts_frozen: bool = True) -> ValueTable:
    """Return an empty table, the native one if that is in use. See `is_constant`."""
    native = native_part("ValueTable")
    if native is None:
        return ValueTable(trusts_frozen)
    is_shared = is_constant if trusts_frozen else partial(is_constant, trusts_frozen=False)
    functions = freeze, _Thawer(trusts_frozen).thaw, is_shared, element_text
    table: ValueTable = native(functions, StableSet, StableFrozenSet)
    return table
