"""Notices and undoes assignments to the global objects that an adopted object shares."""

from __future__ import annotations

from collections.abc import Iterable
from operator import is_
from typing import Any

from happysim.sandbox.cpython import attributes_of, base_in_c, dict_of, slot_values, slots_of


class SavedAttributes:
    """The present attributes of those `values` that are instances of classes written in Python."""

    def __init__(self, values: Iterable[Any]) -> None:
        instances = (value for value in values if base_in_c(type(value)) is object)
        self._saved = [(instance, attributes_of(instance)) for instance in instances]

    def changed(self) -> list[Any]:
        """Return the instances that have other attributes now."""
        return [instance for instance, old in self._saved if _differs(instance, old)]

    def restore(self) -> None:
        """Give each instance its saved attributes, without calling any code of its class."""
        for instance, old in self._saved:
            if _differs(instance, old):
                _replace_attributes(instance, old)


def _differs(instance: Any, old: dict[str, Any]) -> bool:
    new = attributes_of(instance)
    return [*new] != [*old] or not all(map(is_, new.values(), old.values()))


def _replace_attributes(instance: Any, attributes: dict[str, Any]) -> None:
    kind: type = type(instance)
    slots = slots_of(kind)
    for name in slot_values(instance):
        slots[name].__delete__(instance)
    stored: Any = dict_of(instance)
    if stored:
        stored.clear()
    for name, value in attributes.items():
        if name in slots:
            slots[name].__set__(instance, value)
        else:
            stored[name] = value
