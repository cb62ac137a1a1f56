"""Makes the garbage collector run less often, for loops that create no reference cycles.

Otherwise it rescans all tables repeatedly, which costs 5 to 25 % of a reference kernel search.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager

# Few runs of programs allocate so many objects. Beyond that, memory matters more.
_OBJECTS_OF_RUNS = 2_000_000
_RARE = 100_000


@contextmanager
def rare_collection(objects: int) -> Iterator[None]:
    """Collect garbage only after `objects` new allocations. A disabled collector stays disabled."""
    before = gc.get_threshold()
    if before[0]:
        gc.set_threshold(max(before[0], objects), *before[1:])
    try:
        yield
    finally:
        gc.set_threshold(*before)


@contextmanager
def without_collecting() -> Iterator[None]:
    """Disable the garbage collector. This halves the time to create many acyclic objects."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


def is_collection_rare() -> bool:
    """Return whether the collector runs as seldom as it does during a search."""
    return gc.get_threshold()[0] >= _RARE


def no_collection(has_programs: bool) -> AbstractContextManager[None]:
    """Suspend the collector for runs of a world that `has_programs`.

    A collection between two steps would drop the references of a program's cyclic garbage. A
    later step could then finalize an object, such as a socket, that a replay keeps alive.
    """
    return rare_collection(_OBJECTS_OF_RUNS if has_programs else 0)
