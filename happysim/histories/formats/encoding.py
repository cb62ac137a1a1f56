"""Cleans the text of a recorded file, and splits it into lines.

Line numbers are preserved: a skipped line becomes an empty one.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import chain

from happysim.content.input_files import BadInput, decoded
from happysim.histories.recording import FileError

BLOCK = 1 << 16  # characters
_EDN = re.compile(r"[\s\[(]*\{:")
# No entry is shorter than this.
_LOST_IN_EDN = "\0" * 16
_COLOR = re.compile(r"\x1b\[[0-9;]*m")
_FENCE = re.compile(r"^[ \t]*```.*$", re.MULTILINE)


def text_of(data: bytes, errors: str = "strict") -> str:
    """Decode a file, and end its lines in `\\n`. Raises `FileError`."""
    try:
        text = decoded(data, errors)
    except BadInput as error:
        raise FileError(str(error)) from None
    return text.replace("\r\n", "\n").replace("\r", "\n")


def without_colors(text: str) -> str:
    """Return `text` without a terminal's colours."""
    return _COLOR.sub("", text) if "\x1b" in text else text


def history_text(data: bytes) -> str:
    """Decode a history, without colours and Markdown fences. Raises `FileError`."""
    text = text_of(data)
    # In EDN, these and a few zero bytes may be part of a string.
    is_edn = _EDN.match(text) is not None
    zeros_at = text.find(_LOST_IN_EDN if is_edn else "\0")
    if zeros_at < 0 and text.endswith("\0"):
        zeros_at = len(text) - 1
    if zeros_at >= 0:
        raise FileError.at(
            text.count("\n", 0, zeros_at) + 1,
            "it has zero bytes, which a crash leaves in place of calls; restore the file, or "
            "remove them if no call is missing",
        )
    if not is_edn:
        text = without_colors(text)
        if "```" in text:
            text = _FENCE.sub("", text)
    return text


def blocks_of(text: str, at: int = 0) -> Iterator[str]:
    """Yield the text from position `at` in blocks of whole lines."""
    while at < len(text):
        end = text.find("\n", at + BLOCK) + 1 or len(text)
        yield text[at:end]
        at = end


def lines_of(text: str) -> Iterator[str]:
    """Iterate over the lines of a text without holding all of them."""
    return chain.from_iterable(each.removesuffix("\n").split("\n") for each in blocks_of(text))
