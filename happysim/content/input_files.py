"""Reads input within the limits that `happysim guide input-limits` states."""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterator
from importlib import import_module
from io import BufferedIOBase
from pathlib import Path
from typing import Any

MIB = 1 << 20
FILE_MAX = 1024 * MIB  # bytes of a history, a log or a trace, after decompression
SETTINGS_MAX = 4 * MIB  # bytes of a file with settings
NESTING_MAX = 100  # levels; comparing and printing values is recursive

_CONTAINERS = (dict, list, tuple)
_TOML_KEY = r"""[ \t]*+(?:[\w-]++|"(?:[^"\\\n]|\\.)*+"|'[^'\n]*+')[ \t]*+"""


class BadInput(ValueError):
    """Input cannot be read. The message gives the cause, and the caller adds the file's name."""


class PastLimit(BadInput):
    """Input is larger, or nested more deeply, than its limit allows."""


def too_deep_text(levels: int = NESTING_MAX) -> str:
    """Return the message for a value that is nested more than `levels` deep."""
    return f"a value is nested more than {levels:,} levels deep, which is the limit"


def is_too_deep(value: object, levels: int = NESTING_MAX) -> bool:
    """Return whether the dicts, lists and tuples in `value` are nested more than `levels` deep."""
    if not isinstance(value, _CONTAINERS):
        return False
    if levels == 0:
        return True
    for part in value.values() if isinstance(value, dict) else value:
        if isinstance(part, _CONTAINERS) and is_too_deep(part, levels - 1):
            return True
    return False


def check_size(size: int, size_max: int) -> None:
    """Raise `PastLimit` if a file of `size` bytes has more than `size_max`."""
    if size > size_max:
        raise PastLimit(f"the file has more than {size_max // MIB:,} MiB, which is the limit")


def chunks_of(file: BufferedIOBase, size_max: int) -> Iterator[bytes]:
    """Yield the bytes of `file`, which may be endless. Raises `PastLimit` after `size_max`."""
    size = 0
    while chunk := file.read(MIB):
        size += len(chunk)
        check_size(size, size_max)
        yield chunk


def read_bytes(path: Path, size_max: int) -> bytes:
    """Return the bytes at `path`. Raises `OSError`, or `PastLimit` for more than `size_max`."""
    check_size(path.stat().st_size, size_max)
    with path.open("rb") as file:
        return b"".join(chunks_of(file, size_max))


def decoded(data: bytes, errors: str = "strict") -> str:
    """Return `data` as UTF-8, or in the encoding of its byte order mark. Raises `BadInput`."""
    # The mark of UTF-32 starts with that of UTF-16.
    if data.startswith((codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE)):
        encoding = "utf-32"
    elif data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        encoding = "utf-16"
    elif data[:2].count(0) == 1:
        raise BadInput("it is binary, or UTF-16 without a byte order mark; save the file as UTF-8")
    else:
        encoding = "utf-8-sig"
    try:
        return data.decode(encoding, errors)
    except UnicodeDecodeError as error:
        line = error.object[: error.start].decode(error.encoding, "replace").count("\n") + 1
        raise BadInput(
            f"a character in line {line} is not valid {error.encoding.upper()}; "
            "save the file as UTF-8"
        ) from None


def parse_toml(text: str) -> dict[str, Any]:
    """Parse the TOML `text`. Raises `PastLimit`, or another `ValueError` if it is not valid."""
    tomllib = import_module("tomllib")  # It is slow to import, and seldom needed.

    # The parser takes quadratic time and memory for a key such as `a.b.c`.
    if re.search(rf"(?:\.{_TOML_KEY}){{{NESTING_MAX}}}", text):
        raise PastLimit(too_deep_text())
    try:
        document: dict[str, Any] = tomllib.loads(text)
    except RecursionError:
        raise PastLimit(too_deep_text()) from None
    if is_too_deep(document):
        raise PastLimit(too_deep_text())
    return document
