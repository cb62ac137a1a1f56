"""Says in which code a thread may be preempted, apart from that of the user and of libraries."""

from __future__ import annotations

import dis
import sys
from functools import lru_cache
from types import FrameType

# Lines in the rest of the standard library are not traced, because its caches change which run.
_CONTAINERS = frozenset({"collections", "collections.abc", "weakref", "_weakrefset"})
_CACHED_PROPERTY = "functools", "cached_property.__get__"
_EMULATION = "happysim.programs.", "happysim.sandbox."
# These loop over their caller's data, which another thread may change between two rounds.
COPYING_MODULES = frozenset({"copy", "dataclasses", "json", "json.encoder"})
# The other loops of `dataclasses` are over the fields of a class.
_CONVERTERS = "_asdict_inner", "_astuple_inner"
# These call the target of a thread, or a job.
_JOB_RUNNERS = frozenset(
    {"threading", "concurrent.futures.thread", "anyio._backends._asyncio"}
    | {"happysim.programs.threads.executor"}
)
_FOR_ITER = dis.opmap["FOR_ITER"]


@lru_cache(maxsize=4096)
def is_never_traced(module: object) -> bool:
    """Return whether the name `module` alone rules out a preemption in its code."""
    if module in _CONTAINERS or module == _CACHED_PROPERTY[0]:
        return False
    name = str(module)
    return name.partition(".")[0] in sys.stdlib_module_names or name.startswith(_EMULATION)


def is_of_command_line(frame: FrameType) -> bool:
    """Return whether `frame` runs the code of `python -c`, whose file name looks generated."""
    return frame.f_globals.get("__name__") == "__main__" and "__file__" not in frame.f_globals


def is_container_method(frame: FrameType) -> bool:
    """Return whether `frame` is a method of a pure-Python container that traced code called."""
    module, name = frame.f_globals.get("__name__"), frame.f_code.co_qualname
    is_container = module in _CONTAINERS or (module, name) == _CACHED_PROPERTY
    # The callbacks of weak references are nested functions.
    return is_container and "<" not in name and bool(frame.f_back and frame.f_back.f_trace)


def is_between_rounds(frame: FrameType) -> bool:
    """Return whether `frame` is about to take the next item of a loop over its caller's data."""
    code = frame.f_code
    is_of_dataclasses = frame.f_globals.get("__name__") == "dataclasses"
    if is_of_dataclasses and not code.co_qualname.startswith(_CONVERTERS):
        return False
    return code.co_code[frame.f_lasti] == _FOR_ITER


def is_job(frame: FrameType) -> bool:
    """Return whether `frame` is the target of a thread, or a job of an executor."""
    return frame.f_back is not None and frame.f_back.f_globals.get("__name__") in _JOB_RUNNERS
