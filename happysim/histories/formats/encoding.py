"""Detects the text encoding of a file and decodes it.

Line numbers are preserved: a skipped line becomes an empty one.
"""

from __future__ import annotations

import codecs
import re

from happysim.histories.recording import FileError

# The longer marks first: that of UTF-32 begins as that of UTF-16.
_MARKS = (
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
_WIDE_LETTER = re.compile(rb"[\xc3-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}")
_COLOR = re.compile(r"\x1b\[[0-9;]*m")
_FENCE = re.compile(r"^[ \t]*```.*$", re.MULTILINE)


def text_of(data: bytes) -> str:
    """A file as text, with `\\n` at the ends of lines, without colours and fences of Markdown."""
    text = _decoded(data).replace("\r\n", "\n").replace("\r", "\n").replace("\0", "")
    if "\x1b" in text:
        text = _COLOR.sub("", text)
    return _FENCE.sub("", text) if "```" in text else text


def _decoded(data: bytes) -> str:
    for mark, encoding in _MARKS:
        if data.startswith(mark):
            return _strict(data[len(mark) :], encoding)
    if b"\0" in data[:4]:
        return _strict(data, "utf-16-be" if data[:1] == b"\0" else "utf-16-le")
    try:
        return data.decode()
    except UnicodeDecodeError as error:
        if _WIDE_LETTER.search(data):
            # Equal texts would no longer be equal, were its letters read in two ways.
            raise _unreadable(data, error, "UTF-8") from None
    # Whichever code page it was, different letters stay different, and numbers are the same in all.
    try:
        return data.decode("cp1252")
    except UnicodeDecodeError:
        return data.decode("latin-1")


def _strict(data: bytes, encoding: str) -> str:
    try:
        return data.decode(encoding)
    except UnicodeDecodeError as error:
        raise _unreadable(data, error, encoding.upper()) from None


def _unreadable(data: bytes, error: UnicodeDecodeError, encoding: str) -> FileError:
    line = len(data[: error.start].decode(error.encoding, "replace").splitlines()) or 1
    return FileError.at(
        line, f"a letter is no {encoding}, as the others are; save the file as UTF-8"
    )
