"""The positions at which a search splits a TCP segment in two."""

from __future__ import annotations

import re

# A segment of at most this many bytes is cut at every position.
CUT_EVERYWHERE_MAX = 32
# The first two bytes of a character that UTF-8 encodes in several.
_WIDE_CHARACTER = re.compile(rb"[\xc2-\xf4][\x80-\xbf]")


def cut_points(data: bytes) -> list[int]:
    """Return the lengths to try for the first part of the segment `data`.

    A long segment is cut near its ends, in the middle, and inside its first and its last
    multi-byte character. Binary data, as in a header, may look like one of those.
    """
    size = len(data)
    if size <= CUT_EVERYWHERE_MAX:
        return list(range(1, size))
    inside = [match.start() + 1 for match in _WIDE_CHARACTER.finditer(data)]
    return list(dict.fromkeys([1, size // 2, size - 1, *inside[:1], *inside[-1:]]))
