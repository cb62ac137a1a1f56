"""The addresses of a container's items as bytes, so that `memcmp` finds the items that changed.

`==` takes 1 for True, and `is` in a loop takes 20 ns an item, or half a millisecond for each
handler of a node with 20,000 keys. Comparing the arrays in which CPython keeps its pointers is
exact and about 50 times as fast. Memory is only read, and only on versions whose layout is known
and passes a test. Callers compare item by item if these functions return None.
"""

from __future__ import annotations

import ctypes
import sys
import sysconfig
from typing import Any, NamedTuple

from happysim.sandbox.cpython import NEWEST_PYTHON

WORD = 8
_IS_KNOWN = (
    sys.implementation.name == "cpython"
    and sys.version_info[:2] <= NEWEST_PYTHON
    and ctypes.sizeof(ctypes.c_void_p) == WORD
    and not sysconfig.get_config_var("Py_GIL_DISABLED")
    and object.__basicsize__ == 2 * WORD
)
# Offsets in PyListObject, PyDictObject and PyDictKeysObject.
_OB_ITEM, _MA_KEYS, _MA_VALUES = 24, 32, 40
_DK_LOG2_INDEX_BYTES, _DK_KIND, _DK_NENTRIES, _DK_INDICES = 9, 10, 24, 32


class Slots(NamedTuple):
    """A raw copy of a CPython dict's entry array, in insertion order.

    Each entry is `width` bytes and ends with the addresses of its key and value. The key of a
    deleted entry is 0.
    """

    data: bytes
    width: int

    @property
    def size(self) -> int:
        return len(self.data) // self.width

    def key(self, slot: int) -> int:
        """Return the address of the key in `slot`."""
        end = (slot + 1) * self.width - WORD
        return int.from_bytes(self.data[end - WORD : end], sys.byteorder)


def _word(address: int) -> int:
    return ctypes.c_size_t.from_address(address).value


def _of_sequence(items: list[Any] | tuple[Any, ...]) -> bytes:
    start = _word(id(items) + _OB_ITEM) if type(items) is list else id(items) + tuple.__basicsize__
    return ctypes.string_at(start, len(items) * WORD) if items else b""


def _of_dict(table: dict[Any, Any]) -> Slots | None:
    # A split table (instance attributes), which stores its values separately.
    if _word(id(table) + _MA_VALUES):
        return None
    keys = _word(id(table) + _MA_KEYS)
    head = ctypes.string_at(keys, _DK_INDICES)
    # An entry begins with its hash, unless all keys are strings.
    width = (2 if head[_DK_KIND] else 3) * WORD
    start = keys + _DK_INDICES + (1 << head[_DK_LOG2_INDEX_BYTES])
    return Slots(ctypes.string_at(start, _word(keys + _DK_NENTRIES) * width), width)


def _passes_test() -> bool:
    items = ["a", "b", "c"]
    expected = b"".join(id(each).to_bytes(WORD, sys.byteorder) for each in items)
    if not _of_sequence(items) == _of_sequence(tuple(items)) == expected:
        return False
    for keys in (items, [1, 2, 3]):
        table = dict(zip(keys, items, strict=True))
        del table[keys[1]]
        slots = _of_dict(table)
        if slots is None or slots.size != 3 or not slots.data.endswith(expected[-WORD:]):
            return False
        if [*map(slots.key, range(3))] != [id(keys[0]), 0, id(keys[2])]:
            return False
    return True


IS_AVAILABLE = _IS_KNOWN and _passes_test()


def of_sequence(items: list[Any] | tuple[Any, ...]) -> bytes | None:
    """Return the memory addresses of `items` as bytes; None if this Python is unsupported.

    `items` must be exactly a list or tuple, not a subclass.
    """
    return _of_sequence(items) if IS_AVAILABLE else None


def of_dict(table: dict[Any, Any]) -> Slots | None:
    """Return a raw copy of the entry array of `table`, or None if it cannot be read.

    `table` must iterate in insertion order.
    """
    return _of_dict(table) if IS_AVAILABLE else None


def common_length(old: bytes, new: bytes, at_old: int, at_new: int, width: int) -> int:
    """Return the length of the common prefix of two arrays of `width`-byte items.

    The comparison starts at item `at_old` of `old` and item `at_new` of `new`.
    """
    view, start = memoryview(new)[at_new * width :], at_old * width
    low, high = 0, min(len(old) - start, len(view)) // width
    if old.startswith(view[: high * width], start):
        return high
    while high - low > 1:
        middle = (low + high) // 2
        if old.startswith(view[low * width : middle * width], start + low * width):
            low = middle
        else:
            high = middle
    return low
