"""A diff by identity: which items of a sequence or a dict were replaced, inserted or removed."""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Sequence
from itertools import chain, compress, count, islice
from operator import is_not
from typing import Any, NamedTuple

from happysim.real import memory_addresses

Items = list[Any] | tuple[Any, ...]
# Below this length, reading addresses takes longer than a loop.
_LONG = 64


class Splice(NamedTuple):
    """One difference between two sequences: `old[start:stop]` was replaced by `items`."""

    start: int
    stop: int
    items: Sequence[Any]


def splices(old: Items, new: Items) -> list[Splice]:
    """Return the splices, left to right, that turn `old` into `new`, comparing by identity."""
    old_data = new_data = None
    if len(old) >= _LONG:
        old_data, new_data = memory_addresses.of_sequence(old), memory_addresses.of_sequence(new)
    elif len(old) == len(new) and not any(map(is_not, old, new)):
        return []
    found, i, j = list[Splice](), 0, 0
    while True:
        if old_data is None or new_data is None:
            differs = map(is_not, _from(old, i), _from(new, j))
            same = next(compress(count(), differs), min(len(old) - i, len(new) - j))
        else:
            same = memory_addresses.common_length(old_data, new_data, i, j, memory_addresses.WORD)
        i, j = i + same, j + same
        if i == len(old) and j == len(new):
            return found
        stop, end = _next_match(old, new, i, j)
        found.append(Splice(i, stop, new[j:end]))
        i, j = stop, end


def _from(items: Items, start: int) -> Any:
    """Return an iterator over `items[start:]` without copying or skipping."""
    made: Any = iter(items)
    made.__setstate__(start)
    return made


def _next_match(old: Items, new: Items, i: int, j: int) -> tuple[int, int]:
    """Return the nearest indexes from `i` and `j` on at which `old` and `new` agree again.

    Items are compared by identity. If there is no match, the result is both lengths.
    """
    if i + 1 < len(old) and j + 1 < len(new) and old[i + 1] is new[j + 1]:
        return i + 1, j + 1
    window = 4
    while i < len(old) and j < len(new):
        places = {id(old[at]): at for at in reversed(range(i, min(i + window, len(old))))}
        ahead = range(j, min(j + window, len(new)))
        matches = [(places[id(new[at])], at) for at in ahead if id(new[at]) in places]
        if matches:
            return min(matches, key=sum)
        if i + window >= len(old) and j + window >= len(new):
            break
        window *= 4
    return len(old), len(new)


def flattened(table: dict[Any, Any]) -> list[Any]:
    """Return the keys and values of `table`, alternating."""
    return list(chain.from_iterable(table.items()))


class DictDiff:
    """Diffs successive versions of one dict by identity, as splices of its flattened items."""

    __slots__ = ("_holes", "_slots")

    def __init__(self) -> None:
        self._slots: memory_addresses.Slots | None = None
        # The slots of deleted entries, in order.
        self._holes: list[int] = []

    def splices(self, old: list[Any], table: dict[Any, Any]) -> list[Splice]:
        """Return the splices that turn `old` into the flattened keys and values of `table`.

        `old` must be the flattened dict of the previous call. Its references keep the addresses
        that were recorded then from being reused.
        """
        before = self._slots
        now = self._slots = memory_addresses.of_dict(table) if len(table) >= _LONG else None
        if now is not None:
            if now == before:
                return []
            if before is not None and before.width == now.width:
                found = self._by_slot(old, table, before, now)
                if found is not None:
                    return found
            slots = range(now.size if now.size > len(table) else 0)
            self._holes = [slot for slot in slots if not now.key(slot)]
        return splices(old, flattened(table))

    def _by_slot(
        self,
        old: list[Any],
        table: dict[Any, Any],
        before: memory_addresses.Slots,
        now: memory_addresses.Slots,
    ) -> list[Splice] | None:
        """Diff `table` by comparing its raw entry arrays `before` and `now` (fast path).

        Returns None if entries have moved, as they do when a dict is resized.
        """
        found, deleted, slot = [], [], 0
        while slot < before.size:
            if slot < now.size:
                slot += memory_addresses.common_length(before.data, now.data, slot, slot, now.width)
            if slot == before.size:
                break
            was, key = before.key(slot), now.key(slot) if slot < now.size else 0
            at = 2 * (slot - bisect_left(self._holes, slot))
            if key and key != was:
                return None
            if key:
                found.append(Splice(at + 1, at + 2, [table[old[at]]]))
            elif was:
                found.append(Splice(at, at + 2, []))
                deleted.append(slot)
            slot += 1
        added = len(table) - (len(old) // 2 - len(deleted))
        if added:
            pairs = reversed(list(islice(reversed(table.items()), added)))
            found.append(Splice(len(old), len(old), list(chain.from_iterable(pairs))))
        for slot in deleted:
            insort(self._holes, slot)
        del self._holes[bisect_left(self._holes, now.size) :]
        self._holes += [slot for slot in range(before.size, now.size) if not now.key(slot)]
        return found
