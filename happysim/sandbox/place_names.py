"""The names by which `allows=["state:NAME"]` exempts one variable outside a node's fields.

A variable has a full dotted name, such as `shop.Cart.cache`. Any end of it that no other variable
has will do, because the name of a module depends on how it was imported.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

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
