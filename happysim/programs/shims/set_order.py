"""Observes the code of a program that sees the order of a set.

Real processes order strings by their hash seeds, and other objects by their addresses. One order
is not all, so such a program has no proof. The order of a set of numbers is the real one.

The order is never changed, because correct code may pair a loop with a read that we do not see:
one at import, in a property, or by C code such as `dict.fromkeys`.

A class written in C is iterated through a slot, which points to our method only while a program
runs. The method itself stays for the whole check, because a change of it drops Python's caches.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from functools import cache, partial
from itertools import islice
from types import FrameType
from typing import Any

from happysim.model.adoption.set_orders import Order, ignores_order, order_of
from happysim.model.program_form import SET_ORDERS
from happysim.programs.config import ProgramConfig
from happysim.programs.fidelity.system import SET_ORDER
from happysim.programs.frames import is_aside, place
from happysim.programs.heap.isolated_modules import is_own
from happysim.sandbox.cpython import (
    LISTS_READ_SETS_DIRECTLY,
    PythonSlots,
    attribute_writer,
)
from happysim.sandbox.intercept import here
from happysim.sandbox.patching import PATCHES, SHIMS, Patch

# These iterate over a set for their caller.
_HELPER_MODULES = frozenset({"_weakrefset", "collections", "heapq", "happysim.content.stable_set"})
_EXECUTORS = "concurrent.futures._base"
# So many elements stand for a set, so that a loop of `pop` does not take quadratic time.
_ELEMENTS_MAX = 16

_SET_ITER = set.__iter__
_FROZENSET_ITER = frozenset.__iter__
_SET_POP = set.pop
_LIST_INIT = list.__init__


def observe(config: ProgramConfig, elements: Iterable[object], caller: FrameType) -> None:
    """Note it if `caller` is code of the program that sees an arbitrary order of `elements`."""
    while _is_helper(caller) and caller.f_back is not None:
        caller = caller.f_back
    if _is_of_engine(caller) or SET_ORDERS not in config.left_out:
        return
    if not is_own(config.ownership, caller):
        return
    if order_of(islice(elements, _ELEMENTS_MAX)) is Order.FIXED or is_aside():
        return
    if not ignores_order(caller):
        config.notes.gaps.add(SET_ORDER.note(place(caller)))


def _is_helper(frame: FrameType) -> bool:
    module = frame.f_globals.get("__name__")
    return module in _HELPER_MODULES or (module == _EXECUTORS and frame.f_code.co_name == "map")


def _is_of_engine(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__name__")).startswith("happysim.")


def _show_to_sandbox(elements: Any) -> None:
    """Tell the sandbox that the caller of the calling method reads `elements`, if it is a set."""
    if type(elements) not in (set, frozenset) or len(elements) < 2:
        return
    sandbox = here.sandbox
    if sandbox is not None and sandbox.reverses_sets:
        sandbox.reverses(_real_iterator(elements), sys._getframe(2))


def _real_iterator(elements: Any) -> Iterator[Any]:
    real: Any = _SET_ITER if issubclass(type(elements), set) else _FROZENSET_ITER
    iterator: Iterator[Any] = real(elements)
    return iterator


def _iterate(elements: Any) -> Iterator[Any]:
    _show_to_sandbox(elements)
    return _real_iterator(elements)


def _pop(elements: set[Any]) -> Any:
    _show_to_sandbox(elements)
    return _SET_POP(elements)


def _fill_list(made: list[Any], *arguments: Any, **keywords: Any) -> None:
    if len(arguments) == 1:
        _show_to_sandbox(arguments[0])
    _LIST_INIT(made, *arguments, **keywords)


_METHODS: dict[tuple[type, str], Any] = {
    (set, "__iter__"): _iterate,
    (frozenset, "__iter__"): _iterate,
    (set, "pop"): _pop,
}
if LISTS_READ_SETS_DIRECTLY:
    _METHODS[list, "__init__"] = _fill_list

# While this is entered, `for` and the built-in functions call those methods.
SET_SLOTS = PythonSlots((kind, name) for kind, name in _METHODS if name.startswith("__"))


@cache
def install() -> None:
    """Let the methods of sets be ours whenever the shims of programs are in place."""
    for (kind, name), ours in _METHODS.items():
        read = partial(vars(kind).get, name)
        PATCHES.add((kind, name), Patch(SHIMS, read, attribute_writer(kind, name), read(), ours))
