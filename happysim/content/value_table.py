"""Interns values, for a search that stores a state as one number for each field.

`ValueTable` specifies the native table, which stores the items of a container as numbers too
(hash consing), and so needs neither `freeze` nor `thaw` for the built-in containers.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable
from functools import cache
from typing import Any

from happysim.content.codec import native_part
from happysim.content.freeze import Frozen, element_text, freeze, thaw
from happysim.content.stable_set import StableFrozenSet, StableSet, elements_in_order
from happysim.content.standard_values import standard_name


def is_constant(frozen: Frozen) -> bool:
    """Return whether `frozen` is deeply immutable, so that one thawed copy can be shared.

    A value that holds the `Name` of a symmetric node is excluded, because dicts are reordered by
    such keys.
    """
    if type(frozen) is not tuple:
        return True
    if frozen[0] is float:
        return bool(frozen[1] != "nan")  # Containers compare a NaN by identity.
    return _is_constant_class(frozen[0]) and all(map(is_constant, frozen[1:]))


@cache
def _is_constant_class(kind: Any) -> bool:
    if hasattr(kind, "__thaw__"):
        return False
    declared = getattr(kind, "__dataclass_params__", None)
    if declared is not None and not issubclass(kind, enum.Enum):
        return bool(declared.frozen and declared.eq)
    is_plain = kind in (bool, frozenset) or issubclass(kind, tuple | enum.Enum)
    return is_plain or bool(standard_name(kind))


class ValueTable:
    """An intern table that gives equal values equal numbers. Methods raise as `freeze` does."""

    def __init__(self) -> None:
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
        return all(is_constant(freeze(each)) for each in values)

    def in_order(self, elements: Iterable[Any]) -> list[Any]:
        """Sort `elements` in canonical set order. The native table caches their sort keys."""
        return elements_in_order(elements)

    def is_intact(self) -> bool:
        """Return False if user code has mutated a value that the table shares as immutable."""
        return True


def value_table() -> ValueTable:
    """Return an empty table, the native one if that is in use."""
    native = native_part("ValueTable")
    if native is None:
        return ValueTable()
    functions = freeze, thaw, is_constant, element_text
    table: ValueTable = native(functions, StableSet, StableFrozenSet)
    return table
