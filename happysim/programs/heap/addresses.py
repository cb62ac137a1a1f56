"""Removes memory addresses from an encoded state, because libraries store `id(x)` and `repr(x)`."""

from __future__ import annotations

import re
from builtins import id
from hashlib import blake2b
from typing import Any

_DIGITS_MIN = 12
_DIGITS_MAX = 15
_RUN = b"0" * _DIGITS_MIN
_AS_ZEROS = bytes.maketrans(b"123456789abcdef", b"0" * 15)
_RUNS = re.compile(_RUN + b"0*")
# Inside such a run: decimal or hexadecimal, with the widths that addresses have on 64-bit systems.
# A longer number is matched whole, because that skips a large file of digits far sooner.
_ADDRESS = re.compile(rb"[0-9]{14,}|\A[0-9a-f]{12}\Z")


def without_addresses(encoding: bytes, objects: list[Any], known: dict[int, str]) -> bytes:
    """Return the serialized state `encoding` with its memory addresses replaced by stable values.

    The address of one of `objects` becomes its index in that list, and an address that `known` maps
    to a name becomes a hash of that name. A replacement has the length of the address, so the
    encoding can still be parsed.
    """
    digits = encoding.translate(_AS_ZEROS)
    if _RUN not in digits:
        return encoding
    positions: dict[int, int] = {}

    def replace(match: re.Match[bytes]) -> bytes:
        text = match[0]
        if len(text) > _DIGITS_MAX:
            return text
        address = int(text, 16 if len(text) == _DIGITS_MIN else 10)
        if address % 8:
            return text
        if not positions:
            positions.update(zip(map(id, objects), range(len(objects)), strict=True))
        if address in positions:
            return (b"\0%d" % positions[address]).rjust(len(text), b"@")
        if address in known:
            name = blake2b(ascii(known[address]).encode()).hexdigest().encode()
            return b"\0" + name[: len(text) - 1]
        return text

    found = bytearray(encoding)
    # `_ADDRESS` is slow, so it sees only the long runs of digits.
    for run in _RUNS.finditer(digits):
        found[run.start() : run.end()] = _ADDRESS.sub(replace, encoding[run.start() : run.end()])
    return bytes(found)
