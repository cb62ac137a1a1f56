"""Shows the sandbox the sets that a program pickles, because their bytes have their order."""

from __future__ import annotations

import gc
import logging
import sys
from collections.abc import Iterator
from types import TracebackType
from typing import Any

from happysim.programs.library import Shim
from happysim.programs.shims.time_and_random import ProgramSandbox
from happysim.sandbox.cpython import ATOMS
from happysim.sandbox.set_reads import FROZENSET_ITER, SET_ITER
from happysim.sandbox.value_summaries import CODE

# Unique among live objects, like `id`, but it calls no audit hook.
_address = object.__hash__
# These are pickled by name, or left out as the traceback of an exception is.
_UNPICKLED = (*CODE, logging.Logger, TracebackType)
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
    for held in _sets_in(root):
        elements = SET_ITER(held) if type(held) is set else FROZENSET_ITER(held)
        sandbox.see_set_order(elements, sys._getframe(_CALLER_DEPTH), is_subclass=False)


def _sets_in(root: object) -> Iterator[Any]:
    """Yield the built-in sets of several elements that `root` holds."""
    pending: list[Any] = [root]
    seen = {}
    while pending:
        value = pending.pop()
        kind = type(value)
        if kind in ATOMS or issubclass(kind, _UNPICKLED) or _address(value) in seen:
            continue
        seen[_address(value)] = value
        if kind in (set, frozenset) and len(value) > 1:
            yield value
        pending += gc.get_referents(value)


SHIMS: dict[str, Shim] = {
    "pickle:dumps": _pickle,
    "pickle:dump": _pickle,
    "pickle:Pickler.dump": _dump,
}
