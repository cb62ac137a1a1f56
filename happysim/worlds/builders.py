"""Records which functions have built a world, because one of them may have declared bounds."""

from __future__ import annotations

import sys
from itertools import islice
from traceback import walk_stack
from types import CodeType
from weakref import WeakKeyDictionary

from happysim.worlds.tables.tables import Tables

# Enough for a scenario that reaches `World.of` through several helpers.
_FRAMES_MAX = 11
_BUILDERS: WeakKeyDictionary[Tables, tuple[CodeType, ...]] = WeakKeyDictionary()


def record_builders(tables: Tables) -> None:
    """Record the functions that are running as the builders of the new `tables`."""
    frames = islice(walk_stack(sys._getframe(1)), _FRAMES_MAX)
    _BUILDERS[tables] = tuple(frame.f_code for frame, _ in frames)


def builders_of(tables: Tables) -> tuple[CodeType, ...]:
    """Return the code of the functions that have built `tables`, the innermost first."""
    return _BUILDERS.get(tables, ())
