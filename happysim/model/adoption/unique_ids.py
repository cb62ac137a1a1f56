"""The random ids that adopted objects have drawn, such as UUIDs, and their mirror images.

A mirror image has the other value of each random bit, so any two ids swap their order. An id is
recognized as a number, and inside text or bytes in its usual forms or a prefix of those.
"""

from __future__ import annotations

import base64
import gc
from collections.abc import Iterator
from functools import lru_cache
from types import FrameType, FunctionType, GeneratorType, ModuleType
from typing import Any

from happysim.content.snapshots.snapshot import Snapshot

# A shorter prefix of an id could occur in other text by chance.
_PREFIX = 8
_UUID_BYTES = 16
# A value that leads to more objects than this is taken to hold an id.
_OBJECTS_MAX = 10_000
# These hold no data that a function in C would read.
_CODE = (type, ModuleType, FunctionType, GeneratorType, FrameType)
# Unique among live objects, like `id`, which the check for determinism replaces.
_address = object.__hash__
# The mirror image of each id as a number. Ids depend only on who draws them, so these stay few.
_NUMBERS: dict[int, int] = {}
# By prefix: each text of an id, with that of its mirror image.
_TEXTS: dict[str, dict[str, str]] = {}


def are_drawn() -> bool:
    """Return whether an adopted object has drawn an id in this process."""
    return bool(_NUMBERS)


def register(drawn: bytes) -> None:
    """Recognize the id `drawn` and its mirror image from now on."""
    if int.from_bytes(drawn, "little") in _NUMBERS:
        return
    mirror = bytes(byte ^ 0xFF for byte in drawn)
    for form, other in zip(_forms(drawn), _forms(mirror), strict=True):
        for one, image in ((form, other), (other, form)):
            if isinstance(one, str):
                _TEXTS.setdefault(one[:_PREFIX], {})[one] = str(image)
            else:
                _NUMBERS[one] = int(image)
    _snapshot_has_ids.cache_clear()


def _forms(drawn: bytes) -> Iterator[int | str]:
    yield int.from_bytes(drawn, "little")
    variants = [drawn]
    if len(drawn) == _UUID_BYTES:
        of_version_4 = bytearray(drawn)
        of_version_4[6] = drawn[6] & 0x0F | 0x40
        of_version_4[8] = drawn[8] & 0x3F | 0x80
        variants.append(bytes(of_version_4))
        digits = of_version_4.hex()
        dashed = "-".join([digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]])
        yield from (dashed, dashed.upper())
    for variant in variants:
        yield int.from_bytes(variant, "big")
        yield from (variant.decode("latin-1"), variant.hex(), variant.hex().upper())
        yield base64.urlsafe_b64encode(variant).decode()


def has_ids(tree: Any) -> bool:
    """Return whether `tree`, a snapshot or a part of one, holds an id."""
    kind = type(tree)
    if kind is tuple:
        return any(map(has_ids, tree))
    if kind is Snapshot:
        return _snapshot_has_ids(tree)
    return kind in (int, str, bytes) and mirrored(tree) != tree


@lru_cache(maxsize=4096)
def _snapshot_has_ids(snapshot: Snapshot) -> bool:
    return has_ids(snapshot.tree)


def holds_id(value: Any) -> bool:
    """Return whether the live object `value` may lead to an id. None of its code is called."""
    pending = [value]
    seen: dict[int, Any] = {}
    while pending and len(seen) < _OBJECTS_MAX:
        part = pending.pop()
        kind = type(part)
        if kind in (int, str, bytes):
            if mirrored(part) != part:
                return True
        elif not issubclass(kind, _CODE) and _address(part) not in seen:
            seen[_address(part)] = part
            pending += gc.get_referents(part)
            if issubclass(kind, dict):  # The collector skips keys that are strings.
                pending += dict.keys(part)
    return bool(pending)


def mirrored(atom: Any) -> Any:
    """Return `atom` with the mirror image of each id in it."""
    kind = type(atom)
    if kind is int:
        return _NUMBERS.get(atom, atom)
    if kind is bytes:
        return _mirrored_text(atom.decode("latin-1")).encode("latin-1")
    return _mirrored_text(atom) if kind is str else atom


def _mirrored_text(text: str) -> str:
    start = 0
    while start <= len(text) - _PREFIX:
        forms = _TEXTS.get(text[start : start + _PREFIX])
        if forms is None:
            start += 1
            continue
        rest = text[start:]
        length, form = max((_common_length(form, rest), form) for form in forms)
        text = text[:start] + forms[form][:length] + rest[length:]
        start += length
    return text


def _common_length(one: str, other: str) -> int:
    shorter = min(len(one), len(other))
    return next((at for at in range(shorter) if one[at] != other[at]), shorter)
