"""A log of the real clock readings that user code makes outside of any run, as at import.

A program's clocks are virtual, so the values that stem from these readings have to be found and
converted: see `programs/heap/real_times.py`.
"""

from __future__ import annotations

import dis
import inspect
from collections import deque
from collections.abc import Mapping
from functools import lru_cache
from types import CodeType, FrameType
from typing import Any, NamedTuple

# The intercepted functions whose results are logged.
WALL_CLOCKS = frozenset({"time.time", "time.time_ns", "datetime.now", "datetime.utcnow"})
CLOCKS = WALL_CLOCKS | {
    f"time.{name}{unit}" for name in ("monotonic", "perf_counter") for unit in ("", "_ns")
}
# The readings that are kept for each place, and the frames that are searched for a statement.
_READINGS_MAX, _DEPTH_MAX = 16, 6


class Reading(NamedTuple):
    """One real clock reading: the `value` that `function` returned.

    `assigned` is the object that the enclosing statement assigned to a variable, if any.
    """

    function: str
    value: Any
    assigned: Any
    # The module and the name of the class whose body has that statement, or empty strings.
    owner: tuple[str, str]
    # The global that the statement assigns to, or an empty string.
    variable: str


# By the code and the offset of a call: functions, values, and namespaces of modules or classes.
_LOG: dict[tuple[CodeType, int], deque[tuple[str, Any, Mapping[str, Any]]]] = {}


def log(function: str, value: Any, caller: FrameType) -> None:
    """Record that the clock `function` returned `value` to the frame `caller`.

    The reading is filed under the nearest module-level or class-level statement on the stack, or
    else under the call itself.
    """
    frame, space = caller, {}
    for _ in range(_DEPTH_MAX):
        if not frame.f_code.co_flags & inspect.CO_OPTIMIZED:
            caller, space = frame, frame.f_locals
            break
        frame = frame.f_back or frame
    place = caller.f_code, caller.f_lasti
    if place not in _LOG:
        _LOG[place] = deque(maxlen=_READINGS_MAX)
    _LOG[place].append((function, value, space))


def readings() -> list[Reading]:
    """Return the latest logged clock readings of each call site."""
    made = []
    for place, found in list(_LOG.items()):
        for function, value, space in list(found):
            name, owner = _assigned_after(*place) if space else "", _owner(space)
            made.append(Reading(function, value, space.get(name), owner, "" if owner[1] else name))
    return made


def _owner(space: Mapping[str, Any]) -> tuple[str, str]:
    return space.get("__module__", ""), space.get("__qualname__", "")


@lru_cache(maxsize=4096)
def _assigned_after(code: CodeType, offset: int) -> str:
    """Return the variable that the statement at `offset` assigns to, or an empty string."""
    for step in dis.get_instructions(code):
        if step.offset > offset and step.opname.startswith(("STORE_", "POP_TOP")):
            return str(step.argval) if step.opname in ("STORE_NAME", "STORE_GLOBAL") else ""
    return ""
