"""`Scanner`: finds the mutable locations (`Place`) that a run has changed, in few Python calls.

The Rust extension compares their references by address. Without it, locations are compared in
blocks, by iterators written in C. Only the locations that may differ are then read one by one.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from gc import get_referents
from itertools import chain
from operator import is_
from typing import Any

from happysim.content.codec import native_part
from happysim.programs.heap.places import Held, Place

_BLOCK, _RENEWALS_MAX = 24, 8
# Follows each container, so that an item cannot move to its neighbour unnoticed.
_END = (object(),)
_flat = chain.from_iterable
_KEYS: type = type({}.keys())
_Watcher = native_part("Watcher")
_Viewed = Sequence[tuple[Place, Any]]


class _Block:
    """A snapshot of a few mutable locations, to check all at once whether any has changed."""

    def __init__(self, viewed: _Viewed) -> None:
        self.places = places = [place for place, _ in viewed]
        self.views = [view for _, views in viewed for view in (*views, _END)]
        self.items = list(_flat(self.views))
        self.holders = [place.owner for place in places if place.has_referents]
        self.referents = get_referents(*self.holders)

    def is_unchanged(self) -> bool:
        if not all(map(is_, _flat(self.views), self.items)):
            return False
        now: list[Any] = get_referents(*self.holders) if self.holders else []
        return len(now) == len(self.referents) and all(map(is_, now, self.referents))


class _BlockScan:
    """Finds the mutable locations that may have changed, by comparing several at a time."""

    def __init__(self, viewed: _Viewed) -> None:
        self._blocks = [_Block(viewed[at : at + _BLOCK]) for at in range(0, len(viewed), _BLOCK)]

    def suspects(self) -> Iterable[Place]:
        return _flat(block.places for block in self._blocks if not block.is_unchanged())


class _NativeScan:
    """Finds the mutable locations that may have changed, by a scan in the Rust extension."""

    def __init__(self, viewed: _Viewed) -> None:
        self._places = [place for place, _ in viewed]
        parts: list[tuple[list[Any], list[Any], list[Any]]] = []
        for place, views in viewed:
            owners = [place.owner] if place.has_referents and get_referents(place.owner) else []
            if views and type(views[0]) is _KEYS:
                parts.append((get_referents(views[0]), [], owners))
            elif type(place.owner) in (list, set):
                # Unlike a loop, a traversal does not touch the memory of each item.
                parts.append(([], [], [place.owner]))
            else:
                parts.append(([], list(views), owners))
        self._watcher = _Watcher(parts)

    def suspects(self) -> Iterable[Place]:
        return map(self._places.__getitem__, self._watcher.suspects())


class Scanner:
    """Finds which of the mutable locations `places` have changed.

    Create it while they have their initial values.
    """

    def __init__(self, places: Sequence[Place]) -> None:
        self._order = {place: number for number, place in enumerate(places)}
        self._renewals = 0
        self._watch()

    def _watch(self) -> None:
        viewed = [(each, each.views()) for each in self._order]
        self._single = [place for place, views in viewed if views is None]
        fast = [each for each in viewed if each[1] is not None]
        self._viewed = _BlockScan(fast) if _Watcher is None else _NativeScan(fast)

    def changed(self) -> dict[Place, Held]:
        """Return each mutable location that has changed with its present values, in given order."""
        suspects = [*self._viewed.suspects()]
        found = {}
        for place in self._single + suspects:
            held = place.read()
            if differ(held, place.first):
                found[place] = held
        if suspects and not found and self._renewals < _RENEWALS_MAX:
            # Something other than their content has changed. Without a new snapshot, they would be
            # read at every scan.
            self._renewals += 1
            self._watch()
        if len(found) > 1 and self._single:
            return {place: found[place] for place in sorted(found, key=self._order.__getitem__)}
        return found


def differ(one: Held, other: Held) -> bool:
    """Return whether `one` and `other` differ in length, or in the identity of any item."""
    return len(one) != len(other) or not all(map(is_, one, other))
