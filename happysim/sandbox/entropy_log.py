"""A log of the bytes that code takes from `os.urandom` outside of any run, as at import.

UUIDs, `secrets` and keys all come from there. See `programs/heap/drawn_values.py` for its use.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable
from functools import partial
from types import FrameType
from typing import NamedTuple

CALL = "os.urandom"
# These modules draw on behalf of their callers.
_WRAPPERS = frozenset({"uuid", "secrets", "random"})
# The draws that are kept for each line, and the frames that are kept of each.
_DRAWS_MAX, _DEPTH_MAX = 256, 8
# Fewer bytes may occur in other values by accident.
_BYTES_MIN = 4


class Line(NamedTuple):
    """A line of code. `scope` is the qualified name of its function or class."""

    module: str
    scope: str
    file: str
    number: int


class Draw(NamedTuple):
    """Random bytes, and the `stack` that drew them, innermost first."""

    data: bytes
    is_uuid: bool
    stack: tuple[Line, ...]


_LOG = defaultdict[Line, deque[Draw]](partial(deque, maxlen=_DRAWS_MAX))


def log(data: bytes, caller: FrameType | None, is_exempt: Callable[[str], bool]) -> None:
    """Record that the frame `caller` drew `data`, unless it did so for an exempt module."""
    is_uuid = caller is not None and caller.f_code.co_name == "uuid4"
    stack: list[Line] = []
    while caller is not None and len(stack) < _DEPTH_MAX and len(data) >= _BYTES_MIN:
        module, code = str(caller.f_globals.get("__name__")), caller.f_code
        if not is_exempt(module):
            stack.append(Line(module, code.co_qualname, code.co_filename, caller.f_lineno))
        elif not stack and module not in _WRAPPERS:
            return
        caller = None if code.co_name == "<module>" else caller.f_back
    if stack:
        _LOG[stack[0]].append(Draw(data, is_uuid, (*stack,)))


def draws() -> list[Draw]:
    """Return the latest logged draws of each line."""
    return [each for found in list(_LOG.values()) for each in list(found)]
