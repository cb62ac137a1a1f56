"""Recipes in the format of `__reduce__`, for objects whose state is not only in their attributes.

Most are those of pickle. The others are for classes that it rejects or would not copy faithfully.
"""

from __future__ import annotations

import _thread
import copyreg
import random  # noqa: TID251 - only to recognize a class
import struct
import warnings
from collections import OrderedDict, defaultdict, deque
from contextlib import nullcontext
from functools import partial
from pathlib import PosixPath, PurePosixPath, PureWindowsPath, WindowsPath
from queue import SimpleQueue
from typing import Any

from happysim.content.snapshots import restoring
from happysim.sandbox import itertools_state

_COLLECTIONS = (deque, defaultdict, OrderedDict, bytearray)
# Their attributes are caches, which depend on earlier calls, the hash seed and the Python version.
PATHS = PosixPath, PurePosixPath, PureWindowsPath, WindowsPath


def recipe_for(value: Any) -> Any:
    """Return a recipe for `value` in the format of `__reduce__`, or None if there is none."""
    kind: Any = type(value)
    if kind is _thread.LockType:
        return restoring.lock, (value.locked(),)
    # Neither has a state, and `SystemRandom` raises if asked for one.
    if isinstance(value, random.SystemRandom) or (kind is _thread.RLock and not value._is_owned()):
        return kind, ()
    if recipe := itertools_state.recipe_of(value):
        return recipe
    if kind is struct.Struct or kind in PATHS:
        return kind, (value.format if kind is struct.Struct else str(value),)
    if isinstance(value, BaseException):
        # Its `__init__` may take other arguments than it passes to its base.
        arguments = OSError.__reduce__(value)[1] if isinstance(value, OSError) else value.args
        cause = {} if value.__cause__ is None else {"__cause__": value.__cause__}
        return restoring.error, (kind, arguments), vars(value) | cause or None
    if isinstance(value, set | frozenset):
        return kind, (frozenset(value),), getattr(value, "__dict__", None) or None
    try:
        with nullcontext() if kind in _COLLECTIONS else _without_deprecations():
            reducer = _REDUCERS.get(kind) or copyreg.dispatch_table.get(kind)
            return reducer(value) if reducer else kind.__reduce_ex__(value, 4)
    except TypeError:
        return None


def _reduce_queue(queue: Any) -> Any:
    """Return the recipe for a `SimpleQueue`, whose items can be read only by taking them."""
    items = [queue.get_nowait() for _ in range(queue.qsize())]
    for item in items:
        queue.put(item)
    return SimpleQueue, (), None, items


def _reduce_partial(call: Any) -> Any:
    """Return the recipe for a `partial`, whose own shows if anything has read its `__dict__`."""
    return partial, (call.func,), (call.func, call.args, call.keywords, vars(call) or None)


_REDUCERS = {SimpleQueue: _reduce_queue, partial: _reduce_partial}


def _without_deprecations() -> Any:
    """Return a context that hides the warnings for pickling `itertools` objects, since 3.12."""
    return warnings.catch_warnings(action="ignore", category=DeprecationWarning)
