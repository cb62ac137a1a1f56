"""Mutable locations (attributes, slots, cells, items) that can be saved and restored."""

from __future__ import annotations

import _random
import gc
import threading
from collections import OrderedDict, deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any

from happysim.sandbox.cpython import FIELD_ATOMS, dict_of, empty_slots, slot_values, slots_of

Held = tuple[Any, ...]
_GONE = object()


class Place:
    """A mutable location in the object `owner`, whose content can be read and written as a tuple.

    `first` is its initial content. For a namespace, such as a `__dict__`, the tuple has all keys
    and then all values.
    """

    is_namespace = True
    # Whether `gc.get_referents(owner)` shows changes that `views` does not.
    has_referents = False

    def __init__(self, name: str, owner: Any) -> None:
        self.name, self.owner = name, owner
        self.first = self.read()

    def read(self) -> Held:
        raise NotImplementedError

    def write(self, held: Held) -> None:
        raise NotImplementedError

    def container(self) -> Any:
        """Return the object that `write` mutates, such as the `__dict__` of the owner."""
        return self.owner

    def views(self) -> tuple[Iterable[Any], ...] | None:
        """Return live views of this mutable location, such as `dict.values()`, to detect changes.

        Return None if there are none, so that it has to be compared by `read`.
        """
        return None

    @staticmethod
    def pairs(held: Held) -> Iterator[tuple[Any, Any]]:
        """Return the (key, value) pairs in `held`, which has all keys and then all values."""
        return zip(held, held[len(held) // 2 :], strict=False)

    def changes(self, held: Held) -> list[tuple[str, Any]]:
        """Return the name and value of each entry of `held` that differs from the initial content.

        `held` is a namespace as `read` returns it. A deleted entry has the value `...`. Python's
        own entries, such as `__doc__`, are left out.
        """
        first, now = dict(self.pairs(self.first)), dict(self.pairs(held))
        moved = [key for key, value in now.items() if first.get(key, _GONE) is not value]
        keys = sorted([*moved, *first.keys() - now.keys()])
        keys = [key for key in keys if not _is_set_by_python(key, now.get(key))]
        changed = [key for key in keys if _differ(first.get(key, _GONE), now.get(key, _GONE))]
        return [(f"{self.name}.{key}", now.get(key, ...)) for key in changed]


def _is_set_by_python(key: Any, value: Any) -> bool:
    return str(key).startswith("__") and not callable(value)


def _differ(one: Any, other: Any) -> bool:
    is_atom = type(one) is type(other) and type(one) in FIELD_ATOMS
    return one != other if is_atom else one is not other


def _update(space: dict[str, Any], held: Held) -> None:
    """Replace the entries of the dict `space` by `held`, which has all keys and then all values.

    The dict is never emptied, because another thread may be reading it.
    """
    count = len(held) // 2
    space.update(zip(held, held[count:], strict=False))
    if len(space) > count:
        for key in space.keys() - held[:count]:
            del space[key]


class Entries(Place):
    """The entries of a dict, or with `is_namespace` a module's globals, to save and restore."""

    def __init__(self, name: str, owner: Any, is_namespace: bool = False) -> None:
        self.is_namespace = is_namespace
        self.kind: Any = OrderedDict if issubclass(type(owner), OrderedDict) else dict
        super().__init__(name, owner)

    def read(self) -> Held:
        return (*self.kind.keys(self.owner), *self.kind.values(self.owner))

    def views(self) -> tuple[Iterable[Any], ...]:
        return self.kind.keys(self.owner), self.kind.values(self.owner)

    def write(self, held: Held) -> None:
        if self.is_namespace:
            _update(self.owner, held)
            return
        self.kind.clear(self.owner)
        for key, value in self.pairs(held):
            self.kind.__setitem__(self.owner, key, value)

    def changes(self, held: Held) -> list[tuple[str, Any]]:
        return super().changes(held) if self.is_namespace else [(self.name, dict(self.pairs(held)))]


class Items(Place):
    """The items of a list, set, deque or bytearray, to save and restore."""

    def __init__(self, name: str, owner: Any) -> None:
        kinds = (list, set, deque, bytearray)
        self.kind: Any = next(each for each in kinds if issubclass(type(owner), each))
        super().__init__(name, owner)

    def read(self) -> Held:
        return tuple(self.kind.__iter__(self.owner))

    def views(self) -> tuple[Iterable[Any], ...] | None:
        return (self.owner,) if type(self.owner).__iter__ is self.kind.__iter__ else None

    def write(self, held: Held) -> None:
        self.kind.clear(self.owner)
        (set.update if self.kind is set else self.kind.extend)(self.owner, held)

    def changes(self, held: Held) -> list[tuple[str, Any]]:
        if self.kind is set:  # Its order may change while its elements stay.
            return [(self.name, set(held))] if set(held) != set(self.first) else []
        return [(self.name, list(held))]


class Cell(Place):
    """A variable of a closure, to save and restore. It reads as () while it is unbound."""

    has_referents = True

    def views(self) -> tuple[Iterable[Any], ...] | None:
        return () if self.first else None

    def read(self) -> Held:
        try:
            return (self.owner.cell_contents,)
        except ValueError:
            return ()

    def write(self, held: Held) -> None:
        if held:
            self.owner.cell_contents = held[0]
        else:
            del self.owner.cell_contents

    def changes(self, held: Held) -> list[tuple[str, Any]]:
        return [(self.name, held[0] if held else ...)]


class Defaults(Place):
    """The default values of a function's positional parameters, as one tuple."""

    has_referents, is_namespace = True, False

    def views(self) -> tuple[Iterable[Any], ...]:
        return ()

    def read(self) -> Held:
        return (self.owner.__defaults__,)

    def write(self, held: Held) -> None:
        (self.owner.__defaults__,) = held

    def changes(self, held: Held) -> list[tuple[str, Any]]:
        return [(self.name, held[0])]


class Generator(Place):
    """The internal state of a `random.Random`, to save and restore."""

    def read(self) -> Held:
        now = (_random.Random.getstate(self.owner),)
        return self.first if now == vars(self).get("first") else now

    def write(self, held: Held) -> None:
        _random.Random.setstate(self.owner, held[0])

    def changes(self, held: Held) -> list[tuple[str, Any]]:
        return [(self.name, hash(held[0]))]


class Attributes(Place):
    """The `__dict__` of an object, to save and restore."""

    has_referents = True

    @classmethod
    def of(cls, name: str, owner: Any) -> Place | None:
        if issubclass(type(owner), threading.local):
            return OfThread(name, owner)
        has_one = type(owner).__dictoffset__ and dict_of(owner) is dict_of(owner)
        return cls(name, owner) if has_one else None

    def space(self) -> Any:
        return dict_of(self.owner)

    def container(self) -> Any:
        return self.space()

    def read(self) -> Held:
        space = self.space()
        return (*space, *space.values())

    def views(self) -> tuple[Iterable[Any], ...] | None:
        space = self.space()
        return space.keys(), space.values()

    def write(self, held: Held) -> None:
        _update(self.space(), held)


class OfThread(Attributes):
    """The attributes that a `threading.local` has in the calling thread, to save and restore."""

    def space(self) -> Any:
        return threading.local.__getattribute__(self.owner, "__dict__")

    def views(self) -> None:
        return None


class OfClass(Attributes):
    """The attributes of a class, to save and restore."""

    has_referents = False

    def space(self) -> Any:
        return type.__getattribute__(self.owner, "__dict__")

    def container(self) -> Any:
        return gc.get_referents(self.space())[0]

    def write(self, held: Held) -> None:
        now, space = dict(self.pairs(held)), vars(self.owner)
        for key in space.keys() - now.keys():
            type.__delattr__(self.owner, key)
        for key, value in now.items():
            if space.get(key, _GONE) is not value:
                type.__setattr__(self.owner, key, value)


class Bases(Place):
    """The `__bases__` of a class, which a library may change to select a backend."""

    has_referents = True

    def read(self) -> Held:
        return tuple(self.owner.__bases__)

    def views(self) -> tuple[Iterable[Any], ...]:
        return ()

    def write(self, held: Held) -> None:
        if held != self.owner.__bases__:
            type.__setattr__(self.owner, "__bases__", held)

    def changes(self, held: Held) -> list[tuple[str, Any]]:
        return [(f"{self.name}.__bases__", held)]


class Slots(Place):
    """The values in the `__slots__` of an object, to save and restore."""

    has_referents = True

    def __init__(self, name: str, owner: Any, slots: Mapping[str, Any]) -> None:
        self.slots = slots
        super().__init__(name, owner)

    @classmethod
    def of(cls, name: str, owner: Any) -> Place | None:
        kind: type = type(owner)
        slots = slots_of(kind)
        return cls(name, owner, slots) if slots else None

    def read(self) -> Held:
        found = slot_values(self.owner)
        return (*found, *found.values())

    def views(self) -> tuple[Iterable[Any], ...] | None:
        # The referents do not show which slots are empty.
        return () if len(self.first) == 2 * len(self.slots) else empty_slots(self.owner)

    def write(self, held: Held) -> None:
        now = dict(self.pairs(held))
        for key, slot in self.slots.items():
            if key in now:
                slot.__set__(self.owner, now[key])
            else:
                with suppress(AttributeError):
                    slot.__delete__(self.owner)
