"""Shows the sandbox the sets that a program pickles, because their bytes have their order."""

from __future__ import annotations

import gc
import logging
import sys
from collections.abc import Iterator
from types import FunctionType, TracebackType
from typing import Any

from happysim.programs.library import Shim
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.cpython import ATOMS, makes_set
from happysim.sandbox.set_reads import FROZENSET_ITER, SET_ITER
from happysim.sandbox.value_summaries import CODE

# Unique among live objects, like `id`, but it calls no audit hook.
_address = object.__hash__
# These are pickled by name, or left out as the traceback of an exception is.
_UNPICKLED = (*CODE, logging.Logger, TracebackType)
# These stand for the unknown elements of a set.
_ANY_TEXTS = "a", "b"
# Between `_show_sets` and the program are the frames of a shim and of `install.py`.
_CALLER_DEPTH = 3


def _pickle(sandbox: ProgramSandbox, real: Any, obj: object, *args: Any, **kwargs: Any) -> Any:
    result = real(obj, *args, **kwargs)
    _show_sets(sandbox, obj)
    return result


def _dump(sandbox: ProgramSandbox, real: Any, pickler: object, obj: object) -> None:
    real(pickler, obj)
    _show_sets(sandbox, obj)


def _show_sets(sandbox: ProgramSandbox, root: object) -> None:
    caller = sys._getframe(_CALLER_DEPTH)
    for value in _objects_in(root):
        kind = type(value)
        if kind in (set, frozenset) and len(value) > 1:
            elements = SET_ITER(value) if kind is set else FROZENSET_ITER(value)
            sandbox.see_set_order(elements, caller, is_subclass=False)
        elif _pickles_new_set(kind):
            sandbox.see_set_order(_ANY_TEXTS, caller, is_subclass=False)


def _pickles_new_set(kind: type) -> bool:
    """Return whether a method that gives the state of a `kind` may build a set."""
    methods = (getattr(kind, name) for name in ("__getstate__", "__reduce__", "__reduce_ex__"))
    return any(type(method) is FunctionType and makes_set(method.__code__) for method in methods)


def _objects_in(root: object) -> Iterator[Any]:
    """Yield `root` and the objects that it holds, if they are pickled by value."""
    pending: list[Any] = [root]
    seen = {}
    while pending:
        value = pending.pop()
        kind = type(value)
        if kind in ATOMS or issubclass(kind, _UNPICKLED) or _address(value) in seen:
            continue
        seen[_address(value)] = value
        yield value
        pending += gc.get_referents(value)


SHIMS: dict[str, Shim] = {
    "pickle:dumps": _pickle,
    "pickle:dump": _pickle,
    "pickle:Pickler.dump": _dump,
}
