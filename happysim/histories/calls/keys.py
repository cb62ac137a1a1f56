"""Finds the keys of calls: in a column, or in the `[key value]` pairs of `jepsen.independent`."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from happysim.histories.recording import FileError, Reading, Recording, shown

# Operations without an argument, so that `[key nil]` can only be a key.
_BARE = ("read", "dequeue", "acquire", "release", "delete", "generate")


def with_keys(found: Recording, reading: Reading) -> Recording:
    """Return the calls `found` with a key for all or for none, splitting `[key value]` pairs.

    Raises `FileError` if only some calls have a key.
    """
    if found.keys is not None and None in found.keys:
        if any(key is not None for key in found.keys):
            raise FileError.at(
                found.lines[found.keys.index(None)],
                "the call has no key, but others have one; pass --column key= to ignore the keys",
            )
        found = replace(found, keys=None)
    if reading.pairs is False or not found.lines:
        return found
    odd = next((row for row, each in enumerate(found.values) if not _is_pair(each)), None)
    if reading.pairs:
        if odd is not None:
            value = found.values[odd]
            raise FileError.at(found.lines[odd], f"{shown(value)} is not a [key value] pair")
        return _split(found)
    if odd is not None or not _can_be_pairs(found):
        return found
    if _must_be_pairs(found, has_own=reading.operations is not None):
        return _split(found)
    return replace(found, may_be_pairs=found.keys is None and reading.operations is None)


def _is_pair(value: Any) -> bool:
    return isinstance(value, tuple) and len(value) == 2


def _can_be_pairs(found: Recording) -> bool:
    """Return whether the calls are consistent with reading each 2-tuple as `[key value]`."""
    if found.keys is not None and [*found.keys] != [value[0] for value in found.values]:
        return False
    # A set's read always returns a collection, so it must have the form `[key elements]`.
    is_set = "add" in found.kinds or "broadcast" in found.kinds
    for kind, value, result, end in zip(
        found.kinds, found.values, found.results, found.returned, strict=True
    ):
        if kind == "cas" and not _is_pair(value[1]):
            return False
        if is_set and kind == "read" and end is not None and not _has_key(result, value[0]):
            return False
    return True


def _must_be_pairs(found: Recording, *, has_own: bool) -> bool:
    bare = ("read",) if has_own else _BARE
    return any(
        value[1] is None if kind in bare else kind == "cas" and not _is_pair(value[0])
        for kind, value in zip(found.kinds, found.values, strict=True)
    )


def _has_key(result: Any, key: Any) -> bool:
    return _is_pair(result) and type(result[0]) is type(key) and result[0] == key


def _split(found: Recording) -> Recording:
    keys = [value[0] for value in found.values]
    pairs = zip(found.results, keys, strict=True)
    return replace(
        found,
        keys=keys,
        values=[value[1] for value in found.values],
        results=[result[1] if _has_key(result, key) else result for result, key in pairs],
        has_pairs=True,
    )
