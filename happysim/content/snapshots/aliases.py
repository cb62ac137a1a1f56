"""Keeps the identity of tuples, frozen sets and bound methods, which a tree holds by value.

Their occurrences are counted in the order in which a walk completes them, which is the same for
taking and for restoring. The aliases stay beside the tree, because traces hold digests of its text.
"""

from __future__ import annotations

import gc
from types import MethodType
from typing import Any

from happysim.content.snapshots import tree
from happysim.content.snapshots.restoring import Restorer
from happysim.content.snapshots.tree import Constant, Tree, address_of
from happysim.content.snapshots.tree_builder import TreeBuilder
from happysim.sandbox.cpython import attributes_of, base_in_c

# The number of each occurrence that repeats an object, with its first occurrence or its global.
Aliases = tuple[tuple[int, int | Constant], ...]
_TAGS = tree.TUPLE, tree.FROZENSET, tree.METHOD
_CLASSES = tuple, frozenset, MethodType


def with_aliases(
    own: Any, found: Tree, first_walk: TreeBuilder, in_globals: dict[int, Constant]
) -> tuple[Tree, Aliases]:
    """Return the tree and the aliases of `own`, for which `first_walk` has `found` a tree.

    The tree differs from that only if `own` holds the `id` of one of its tuples. `in_globals` has
    the tuples that globals lead to, by address.
    """
    sentinels = first_walk.identity_use().sentinels
    named = in_globals | {address_of(sentinel.value): sentinel for sentinel in sentinels}
    if not _may_have_aliases(own, first_walk.numbered(), set(named), first_walk.large):
        return found, ()
    walk = _AliasFinder(own, checks_constants=False)
    walk.sentinels = named
    walk.originals = first_walk.originals
    found = walk.whole(own)
    return found, tuple(walk.aliases)


def _may_have_aliases(own: Any, parts: list[Any], seen: set[int], ids: set[int]) -> bool:
    """Return whether `own` holds a value twice, or one with an address `seen` or one of `ids`.

    `parts` are its numbered objects, among which it is not if it is a tuple.
    """
    held = [own]
    for part in parts:
        if base_in_c(type(part)) is object:
            held += attributes_of(part).values()
        else:
            held += gc.get_referents(part)
    while values := [value for value in held if _has_identity(value)]:
        count = len(seen)
        seen.update(map(address_of, values))
        if len(seen) < count + len(values):
            return True
        if ids and not ids.isdisjoint(map(id, values)):
            return True
        held = gc.get_referents(*values)
    return False


def _has_identity(value: Any) -> bool:
    if type(value) is tuple:
        return bool(value)  # There is only one empty tuple.
    return issubclass(type(value), _CLASSES)


def _is_counted(part: Tree) -> bool:
    return type(part) is tuple and part[0] in _TAGS


class _AliasFinder(TreeBuilder):
    interns = False

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.sentinels: dict[int, Constant] = {}
        self.restart()

    def restart(self) -> None:
        super().restart()
        self.aliases: list[tuple[int, int | Constant]] = []
        self._first: dict[int, int] = {}
        # Holding the values keeps the address of a temporary from being reused.
        self._occurrences: list[Any] = []

    def identified(self) -> list[Any]:
        return [*self.numbered(), *self._occurrences]

    def take(self, value: Any) -> Tree:
        part = self.take_by_rule(value)
        if _is_counted(part) and not self._is_sorting:
            number = len(self._occurrences)
            self._occurrences.append(value)
            address = address_of(value)
            first = self.sentinels.get(address) or self._first.setdefault(address, number)
            if first != number and _has_identity(value):
                self.aliases.append((number, first))
        return part


class AliasRestorer(Restorer):
    """Restores a tree with its `aliases`."""

    def __init__(self, aliases: Aliases) -> None:
        super().__init__()
        self._aliases = dict(aliases)
        self._occurrences: list[Any] = []

    def make(self, part: Tree) -> Any:
        made = self.make_by_rule(part)
        if _is_counted(part):
            first = self._aliases.get(len(self._occurrences))
            if isinstance(first, Constant):
                made = first.value
            elif first is not None:
                made = self._occurrences[first]
            self._occurrences.append(made)
        return made
