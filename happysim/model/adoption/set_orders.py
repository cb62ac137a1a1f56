"""The second order in which an adopted object meets the elements of its sets.

A real process orders strings by its own hash seed, and keeps that order. So in a second search,
every other node, among those that take the same messages, iterates over such sets in reverse.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Iterable
from functools import lru_cache
from itertools import islice
from types import CodeType, FrameType

from happysim.model.site import Site
from happysim.sandbox.source_files import source_line

# The source of a call whose result does not depend on the order of its only argument.
_IGNORES_ORDER = re.compile(r"(sorted|min|max|set|frozenset)\([^,]*(, *reverse=\w+)?\)")


def follows_hash_seed(elements: Iterable[object]) -> bool:
    """Return whether real processes order a set of `elements` differently, unlike one of ints."""
    return any(
        isinstance(element, str | bytes | enum.Enum)
        or (isinstance(element, tuple) and follows_hash_seed(element))
        for element in elements
    )


def is_reversed_at(site: Site) -> bool:
    """Return whether the node of `site` has the reverse order in a second search."""
    if site.name in site.symmetric:  # Such nodes must not differ by their names.
        return True
    nodes = {name: handlers for name, handlers in site.receivers.items() if handlers is not None}
    own = site.messages
    alike = [name for name, handlers in nodes.items() if handlers.messages == own]
    return site.name not in alike[1::2]


def ignores_order(frame: FrameType) -> bool:
    """Return whether `frame` is passing a set to a function such as `sorted`."""
    return _is_such_call(frame.f_code, frame.f_lasti)


@lru_cache(maxsize=1024)
def _is_such_call(code: CodeType, offset: int) -> bool:
    first, last, start, end = next(islice(code.co_positions(), offset // 2, None))
    if first is None or first != last:
        return False
    call = source_line(code.co_filename, first).encode()[start:end].decode(errors="replace")
    return _IGNORES_ORDER.fullmatch(call) is not None
