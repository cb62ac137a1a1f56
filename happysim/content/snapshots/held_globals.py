"""Keeps the identity of those parts of an object that a global leads to.

With a copy, `self.state is STATES["idle"]` would be false after a step, and a write to `self.log`
would miss the global list that it stands for. So the copies of the object hold the original:

- always, if that part holds no mutable container and nothing seems to change it;
- otherwise only if code can look it up again. A change is then an error, as for a named global.

A part that code has registered, seems to change, or is seen to assign to in a call of the object,
is the object's own state. That is copied, and if code can look the original up, the verdict says
so. It also does for the results of a cache that has evicted one or is too large to watch.

A part that is compared by value is also copied if no code uses `is`, and the original would do
harm: in a message, which must equal its copies; in durable state, which a restart may change; from
a cache, whose content depends on earlier runs; and with a set, which follows the hash seed.

All this stays beside the snapshot's tree, because traces and data folders hold that.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from happysim.content.snapshots.foreseen_changes import ForeseenChanges
from happysim.content.snapshots.global_objects import Global, Walk, Way, global_objects, parts_of
from happysim.content.snapshots.saved_attributes import SavedAttributes
from happysim.content.snapshots.tree import Constant, Tree, address_of
from happysim.content.snapshots.tree_builder import TreeBuilder, built
from happysim.errors import DeterminismError
from happysim.sandbox.cpython import ATOMS


class HeldGlobals(NamedTuple):
    """The `originals` that each copy of a snapshot holds.

    Attributes:
        content: The tree of their list, from the time of the snapshot.
        tree: The tree of the object, in which the originals have the first numbers.
        copied: See `Division`.
    """

    originals: tuple[Constant, ...]
    content: Tree
    tree: Tree
    copied: tuple[str, ...]

    def compared_by_identity(self) -> list[str]:
        """Return the name of the global of each original that is equal only to itself."""
        return [original.name for original in self.originals if not is_value(original.value)]

    def saved_attributes(self) -> SavedAttributes:
        """Return the present attributes of the originals."""
        values = [original.value for original in self.originals]
        return SavedAttributes(values, lambda: _content_of(values) != self.content)

    def unchanged(self) -> list[Any]:
        """Return the originals. Raises `DeterminismError` if one has changed since the snapshot."""
        values = [original.value for original in self.originals]
        if (content := _content_of(values)) == self.content:
            return values
        trees = zip(self.originals, content[1:], self.content[1:], strict=True)
        changed = next(original for original, now, before in trees if now != before)
        raise DeterminismError(
            f"an adopted object holds a {type(changed.value).__name__} from the global "
            f"`{changed.name}`, which has changed, but all states share it; give the object its "
            "own copy"
        )


def _content_of(original: Any) -> Tree:
    return built(None, (), original, False)[0]


class Division:
    """Decides on each global among the parts that `walk` has seen of the object `own`.

    `way` is the last in which code can look a global up later. If it is None, the object is a
    value such as a message, which shares only the parts that nothing changes. `uses_is` says
    whether code depends on the identity of values. The globals of the class or function
    `owner` count too. Its messages share only the parts that code can look up.

    Attributes:
        shared: The parts whose originals the copies hold.
        copied: The globals that lead to a part which is copied although code can look it up.
    """

    shared: Sequence[Global] = ()
    copied: tuple[str, ...] = ()

    def __init__(
        self, walk: TreeBuilder, own: Any, way: Way | None, uses_is: bool, owner: Any
    ) -> None:
        self._walk = walk
        self._uses_is = uses_is
        self._is_message = owner is not None and way is None
        self._is_durable = owner is not None and way is not None
        self._globals = global_objects(*walk.definitions(), owner)
        if self._globals is not None:
            current = self._globals.current()
            held = walk.numbered_among(current.objects)
            if self._is_message:
                # The message and its deep copy have one text, so they should be one message.
                held = [found for found in held if found.way is not Way.MODULE]
            if self._is_durable:  # A disk holds copies, and only identity would show that.
                held = [found for found in held if self._has_identity(found.value)]
            if held:
                self._changes = ForeseenChanges(self._globals, walk.numbered())
                self._divide(held, own, way)
            if current.untracked and way is not None:
                self.copied = self.copied or self._untracked_cache(current, own)

    @property
    def tuples(self) -> dict[int, Constant]:
        """The tuples that globals lead to, by address."""
        return {} if self._globals is None else self._globals.current().tuples

    def held(self, tree: Tree) -> HeldGlobals | None:
        """Return the result, if there is any. In `tree`, the `shared` parts come first."""
        if not (self.shared or self.copied):
            return None
        originals = tuple(Constant(found.value, found.name) for found in self.shared)
        content = _content_of([found.value for found in self.shared])
        return HeldGlobals(originals, content, tree, self.copied)

    def _divide(self, held: list[Global], own: Any, way: Way | None) -> None:
        self.shared = []
        changeable = []
        for found in held:
            value = found.value
            is_fixed = value is not own and self._changes.is_fixed(value)
            if is_fixed and not found.is_registered:
                is_plain = way is not None and not found.is_cached
                if self._has_identity(value) or (is_plain and not _has_order(value)):
                    self.shared.append(found)
            elif is_fixed and not self._has_identity(value):
                continue  # It comes from a table of values.
            elif self._may_meet_original(found, way):
                changeable.append(found)
        copied = [found for found in changeable if self._must_be_copied(found, own)]
        self.copied = tuple(sorted({found.name for found in copied}))
        if not copied:  # Otherwise the other globals may be the parts of a copied one.
            self.shared += filter(self._needs_original, changeable)

    def _may_meet_original(self, found: Global, way: Way | None) -> bool:
        """Return whether code would notice if the object held a copy of `found`."""
        if way is None:
            return self._is_message and self._uses_is and not is_value(found.value)
        return found.way <= (Way.METHOD if found.is_registered else way)

    def _must_be_copied(self, found: Global, own: Any) -> bool:
        is_lost = found.is_registered and self._has_identity(found.value)
        is_own = self._is_message or found.value is own
        return is_lost or is_own or self._changes.is_changed(found.value)

    def _untracked_cache(self, current: Walk, own: Any) -> tuple[str, ...]:
        """Return the name of a cache that a part with an identity may have come from, if any."""
        for part in self._walk.numbered():
            is_unknown = part is not own and address_of(part) not in current.objects
            if is_unknown and type(part) in current.untracked and self._has_identity(part):
                return (current.untracked[type(part)],)
        return ()

    def _has_identity(self, value: Any) -> bool:
        return self._uses_is or not is_value(value)

    def _needs_original(self, found: Global) -> bool:
        """Return whether to share `found`, which is mutable although no code seems to change it."""
        if found.is_registered:
            return False
        if self._has_identity(found.value) and not isinstance(found.value, set):
            return True
        # A change that was not foreseen must not go unnoticed if the object can see it.
        return found.way is not Way.MODULE and not _has_order(found.value)


def is_value(value: Any) -> bool:
    """Return whether `value` is equal to its copies."""
    kind: Any = type(value)
    return kind.__eq__ is not object.__eq__


def _has_order(value: Any) -> bool:
    """Return whether `value` holds a set whose order may depend on the hash seed."""
    seen = set()
    waiting = [value]
    while waiting:
        part = waiting.pop()
        if type(part) in ATOMS or address_of(part) in seen:
            continue
        seen.add(address_of(part))
        if issubclass(type(part), set | frozenset) and len(part) > 1:
            return True
        waiting += (inner for _, inner in parts_of(part))
    return False
