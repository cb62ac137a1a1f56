"""Keeps the identity of those parts of an object that a global leads to.

With a copy, `self.state is STATES["idle"]` would be false after a step, and a write to `self.log`
would miss the global list that it stands for. So the copies of the object hold the original:

- always, if nothing seems to change that part;
- otherwise only if code can look it up again. A change is then an error, as for a named global.

A part that code has registered, or whose attributes it assigns, is the object's own state. That is
copied, and if code can look the original up, the verdict says so.

All this stays beside the snapshot's tree, because traces and data folders hold that.
"""

from __future__ import annotations

import enum
from collections.abc import Sequence
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import Any, NamedTuple

from happysim.content.snapshots.global_objects import Global, Way, global_objects
from happysim.content.snapshots.interning import is_immutable
from happysim.content.snapshots.named_code import named_code
from happysim.content.snapshots.tree import Constant, Tree, address_of
from happysim.content.snapshots.tree_builder import TreeBuilder, built
from happysim.errors import DeterminismError
from happysim.sandbox.cpython import ATOMS, attributes_of, base_in_c

_CODE = (type, FunctionType, BuiltinFunctionType, ModuleType, enum.Enum)


class HeldGlobals(NamedTuple):
    """The `originals` that each copy of a snapshot holds.

    Attributes:
        contents: Their trees, from the time of the snapshot.
        tree: The tree of the object, in which the originals have the first numbers.
        copied: See `Division`.
    """

    originals: tuple[Constant, ...]
    contents: tuple[Tree, ...]
    tree: Tree
    copied: str

    def unchanged(self) -> list[Any]:
        """Return the originals. Raises `DeterminismError` if one has changed since the snapshot."""
        for original, content in zip(self.originals, self.contents, strict=True):
            if _content_of(original.value) != content:
                raise DeterminismError(
                    f"an adopted object holds a {type(original.value).__name__} from the global "
                    f"`{original.name}`, which has changed, but all states share it; give the "
                    "object its own copy"
                )
        return [original.value for original in self.originals]


def _content_of(original: Any) -> Tree:
    return built(None, (), original, False)[0]


class Division:
    """Decides on each global among the parts that `walk` has seen of the object `own`.

    `way` is the last in which code can look a global up later. If it is None, the object is a
    value such as a message, which shares only the parts that nothing changes.

    Attributes:
        shared: The parts whose originals the copies hold.
        copied: A global that leads to a part which is copied although code can look it up, or "".
    """

    shared: Sequence[Global] = ()
    copied = ""

    def __init__(self, walk: TreeBuilder, own: Any, way: Way | None) -> None:
        self._walk = walk
        self._globals = global_objects(*walk.definitions())
        if self._globals is not None:
            self._methods = self._globals.methods
            if held := walk.numbered_among(self._globals.current().objects):
                self._divide(held, own, way)

    @property
    def tuples(self) -> dict[int, Constant]:
        """The tuples that globals lead to, by address."""
        return {} if self._globals is None else self._globals.current().tuples

    def held(self, tree: Tree) -> HeldGlobals | None:
        """Return the result, if there is any. In `tree`, the `shared` parts come first."""
        if not (self.shared or self.copied):
            return None
        originals = tuple(Constant(found.value, found.name) for found in self.shared)
        contents = tuple(_content_of(found.value) for found in self.shared)
        return HeldGlobals(originals, contents, tree, self.copied)

    def _divide(self, held: list[Global], own: Any, way: Way | None) -> None:
        self.shared = []
        changeable = []
        for found in held:
            is_fixed = found.value is not own and self._is_fixed_part(found.value)
            if is_fixed and not found.is_registered:
                self.shared.append(found)
            elif is_fixed and type(found.value).__eq__ is not object.__eq__:  # type: ignore[comparison-overlap]
                continue  # It comes from a cache of values.
            elif way is not None and found.way <= (Way.METHOD if found.is_registered else way):
                changeable.append(found)
        for found in changeable:
            if found.is_registered or found.value is own or self._is_assigned(found.value):
                # The other globals may be the parts of this one.
                self.copied = found.name
                return
        for found in changeable:
            # Only the copy of a set iterates in the same order under every hash seed.
            if not isinstance(found.value, set) or len(found.value) < 2:
                self.shared.append(found)
            elif self._is_written_through(found.value):
                self.copied = found.name

    def _is_fixed_part(self, value: Any) -> bool:
        # A function or a class is a part only if it is local, and then it may have a state.
        return not issubclass(type(value), _CODE) and self._is_fixed(value, frozenset())

    def _is_fixed(self, value: Any, outer: frozenset[int]) -> bool:
        """Return whether `value` is immutable, or an object of such parts that nothing assigns."""
        kind: Any = type(value)
        if kind in ATOMS or issubclass(kind, _CODE) or address_of(value) in outer:
            return True
        if issubclass(kind, tuple | frozenset):
            parts = [*value]
        elif base_in_c(kind) is not object:
            return is_immutable(kind)
        elif self._is_assigned(value):
            return False
        else:
            parts = [*attributes_of(value).values()]
        return all(self._is_fixed(part, outer | {address_of(value)}) for part in parts)

    def _is_assigned(self, value: Any) -> bool:
        """Return whether a method assigns an attribute of `value`."""
        kind: Any = type(value)
        if issubclass(kind, _CODE) or is_immutable(kind):
            return False
        if named_code(kind, False).assigns_itself:
            return True
        names = attributes_of(value).keys()
        return any(not code.assigned_of_others.isdisjoint(names) for code in self._methods)

    def _is_written_through(self, value: set[Any]) -> bool:
        """Return whether a method changes an attribute that holds the set `value`."""
        holders = self._walk.numbered()
        pairs = (pair for holder in holders for pair in attributes_of(holder).items())
        names = [name for name, held in pairs if held is value]
        changed = (code.written | code.assigned_of_others for code in self._methods)
        return any(not attributes.isdisjoint(names) for attributes in changed)
