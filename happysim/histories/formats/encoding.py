"""Detects the text encoding of a file and decodes it.

Line numbers are preserved: a skipped line becomes an empty one.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain

from happysim.histories.recording import FileError

# Longer byte order marks come first, because that of UTF-32 starts with that of UTF-16.
_MARKS = (
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
_WIDE_LETTER = re.compile(rb"[\xc3-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}")
BLOCK = 1 << 16  # characters
_EDN = re.compile(r"[\s\[(]*\{:")
_COLOR = re.compile(r"\x1b\[[0-9;]*m")
_FENCE = re.compile(r"^[ \t]*```.*$", re.MULTILINE)


def text_of(data: bytes) -> tuple[str, bool]:
    """Decode a file. Return its text, and whether it is UTF-8 with some stray bytes.

    Lines end in `\\n`. Terminal colours and Markdown fences are removed. A stray byte becomes a
    surrogate, so that it only matters if a call contains it.
    """
    text, has_stray_bytes = _decoded(data)
    if "\r" in text:
        text = text.replace("\r\n", "\n").replace("\r", "\n")
    # In EDN these may be part of a string.
    if not _EDN.match(text):
        text = text.replace("\0", "")
        if "\x1b" in text:
            text = _COLOR.sub("", text)
        if "```" in text:
            text = _FENCE.sub("", text)
    return text.rstrip("\0"), has_stray_bytes


def blocks_of(text: str, at: int = 0) -> Iterator[str]:
    """Yield the text from position `at` in blocks of whole lines."""
    while at < len(text):
        end = text.find("\n", at + BLOCK) + 1 or len(text)
        yield text[at:end]
        at = end


def lines_of(text: str) -> Iterator[str]:
    """Iterate over the lines of a text without holding all of them."""
    return chain.from_iterable(each.removesuffix("\n").split("\n") for each in blocks_of(text))


def _decoded(data: bytes) -> tuple[str, bool]:
    for mark, encoding in _MARKS:
        if data.startswith(mark):
            return _strict(data[len(mark) :], encoding), False
    if b"\0" in data[:4]:
        return _strict(data, "utf-16-be" if data[:1] == b"\0" else "utf-16-le"), False
    with suppress(UnicodeDecodeError):
        return data.decode(), False
    if _WIDE_LETTER.search(data):
        return data.decode(errors="surrogateescape"), True
    # Whichever code page it was, different letters stay different, and numbers are the same in all.
    try:
        return data.decode("cp1252"), False
    except UnicodeDecodeError:
        return data.decode("latin-1"), False


def _strict(data: bytes, encoding: str) -> str:
    try:
        return data.decode(encoding)
    except UnicodeDecodeError as error:
        line = data[: error.start].decode(encoding, "replace").count("\n") + 1
        raise FileError.at(
            line, f"a character is not valid {encoding.upper()}; save the file as UTF-8"
        ) from None
