"""The names by which `allows=["state:NAME"]` exempts one variable outside a node's fields.

A variable has a full dotted name, such as `shop.Cart.cache`. Any end of it that no other variable
has will do, because the name of a module depends on how it was imported.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any, NamedTuple

# In `allows=`, this and the name of a place exempt only that place.
ONE_PLACE = "state:"


class Place(NamedTuple):
    """A variable: its `owner` (a module or a function), its `name`, and a `text` for errors."""

    owner: str
    name: str
    text: str

    @property
    def full_name(self) -> str:
        """The dotted name, from the module on."""
        return f"{self.owner}.{self.name}".replace(".<locals>", "")


def is_named_by(place: Place, name: str, places: Collection[Place]) -> bool:
    """Return whether `name` stands for `place`, and for no other variable among `places`."""
    full_name = place.full_name
    if full_name == name:
        return True
    ending = f".{name}"
    if not full_name.endswith(ending):
        return False
    others = {other.full_name for other in places} - {full_name}
    return not any(f".{other}".endswith(ending) for other in others)


def shortest_name(place: Place, places: Collection[Place]) -> str:
    """Return the `name` of `place`, with as much of its owner as sets it apart from `places`."""
    parts = place.full_name.split(".")
    for count in range(place.name.count(".") + 1, len(parts)):
        name = ".".join(parts[-count:])
        if is_named_by(place, name, places):
            return name
    return place.full_name


# For each variable: a function that reads its current value.
Places = dict[Place, Callable[[], Any]]


def place_of_attribute(kind: type, name: str) -> Place:
    """Return the place of the class attribute `name` of `kind`."""
    return place_in(kind, name, f"{kind.__name__}.{name}")


def place_of_attributes(holder: Any) -> Place:
    """Return the place that stands for all attributes of `holder`, a class or a function."""
    return place_in(holder, "__dict__", f"the attributes of {holder.__name__}")


def place_in(holder: Any, name: str, text: str) -> Place:
    """Return the place `name` in `holder`, which is a class or a function."""
    owner = f"{holder.__module__}.{holder.__qualname__}".rpartition(".")[0]
    return Place(owner, f"{holder.__name__}.{name}", text)


def place_of_global(module: str, name: str) -> Place:
    """Return the place of the global `name` of `module`."""
    return Place(module, name, f"the global `{name}` of {module}")
