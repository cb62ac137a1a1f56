"""Shallow copies of variables and containers, to undo a handler's write outside its fields."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from operator import is_
from typing import Any

from happysim.sandbox.cpython import attributes_of

Undo = Callable[[], None]


@dataclass(eq=False)
class Global:
    """Reads the variable `name` of the module whose globals are `space`."""

    space: dict[str, Any]
    name: str

    def __call__(self) -> Any:
        return self.space.get(self.name)

    def saved(self) -> Undo:
        """Return a function that restores the present value."""
        if self.name in self.space:
            return partial(self.space.__setitem__, self.name, self())
        return partial(self.space.pop, self.name, None)


@dataclass(eq=False)
class Attribute:
    """Reads the attribute `name` of `owner`, such as a class or the cell of a closure."""

    owner: Any
    name: str

    def __call__(self) -> Any:
        return getattr(self.owner, self.name, None)

    def saved(self) -> Undo:
        """Return a function that restores the present value."""
        value = self()

        def undo() -> None:
            if self() is not value:
                setattr(self.owner, self.name, value)

        return undo


class ClassAttribute(Attribute):
    """Reads a class's own attribute. It calls no descriptor, which may give a new object."""

    def __call__(self) -> Any:
        return vars(self.owner).get(self.name)

    def saved(self) -> Undo:
        return super().saved() if self.name in vars(self.owner) else self._remove

    def _remove(self) -> None:
        if self.name in vars(self.owner):
            delattr(self.owner, self.name)


def saved_contents(value: Any) -> Undo:
    """Return a function that gives `value` its present items or attributes again."""
    if isinstance(value, dict | list | set | deque):
        return partial(_restore_items, value, _items_of(value))
    return saved_attributes(value)


def saved_attributes(value: Any) -> Undo:
    """Return a function that gives `value` its present attributes again."""
    return partial(_restore_attributes, value, dict(attributes_of(value)))


def _items_of(container: Any) -> list[Any]:
    if isinstance(container, dict):
        return [part for pair in container.items() for part in pair]
    return list(container)


def _restore_items(container: Any, items: list[Any]) -> None:
    present = _items_of(container)
    if len(present) == len(items) and all(map(is_, present, items)):
        return
    container.clear()
    if isinstance(container, dict):
        container.update(dict(zip(items[::2], items[1::2], strict=True)))
    elif isinstance(container, set):
        container.update(items)
    else:
        container.extend(items)


def _restore_attributes(value: Any, attributes: dict[str, Any]) -> None:
    present = dict(attributes_of(value))
    for name in present.keys() - attributes.keys():
        object.__delattr__(value, name)
    for name, attribute in attributes.items():
        if name not in present or present[name] is not attribute:
            object.__setattr__(value, name, attribute)
