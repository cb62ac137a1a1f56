"""Observes the code of a program that sees the order of a set, and reverses it in a second search.

Real processes order strings by their hash seeds, and other objects by their addresses. Two orders
are not all, so such a program has no proof. The order of a set of numbers is the real one.

A class written in C is iterated through a slot, which points to our method only while a program
runs. The method itself stays for the whole check, because a change of it drops Python's caches.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from functools import cache, partial
from itertools import islice
from operator import itemgetter
from types import FrameType
from typing import Any

from happysim.model.adoption.set_orders import Order, ignores_order, order_of
from happysim.model.note import MAY_ACCUSE, assumption
from happysim.model.program_form import SET_ORDERS, Untried
from happysim.programs.config import ProgramConfig
from happysim.programs.fidelity.system import SET_ORDER
from happysim.programs.frames import is_aside, place
from happysim.programs.heap.isolated_modules import is_own
from happysim.sandbox.cpython import (
    LISTS_READ_SETS_DIRECTLY,
    PythonSlots,
    attribute_writer,
    may_read_set_directly,
)
from happysim.sandbox.intercept import here
from happysim.sandbox.ownership import Owner
from happysim.sandbox.patching import PATCHES, SHIMS, Patch

_UNTRIED = assumption(
    "only one iteration order was tried for sets", "one order of sets", detail=Untried(SET_ORDERS)
)
# These iterate over a set for their caller.
_HELPER_MODULES = frozenset({"_weakrefset", "collections", "heapq", "happysim.content.stable_set"})
_EXECUTORS = "concurrent.futures._base"
# So many elements stand for a set, so that a loop of `pop` does not take quadratic time.
_ELEMENTS_MAX = 16

_SET_ITER = set.__iter__
_FROZENSET_ITER = frozenset.__iter__
_SET_POP = set.pop
_LIST_INIT = list.__init__


def reverses(config: ProgramConfig, elements: Iterable[object], caller: FrameType) -> bool:
    """Return whether `caller` gets the `elements` of a set in reverse, and note that it sees them.

    All code of the program gets the same order, because it may pair the results of two loops.
    """
    while _is_helper(caller) and caller.f_back is not None:
        caller = caller.f_back
    if _is_of_engine(caller) or SET_ORDERS not in config.left_out:
        return False
    is_of_program = is_own(config.ownership, caller)
    has_reverse = SET_ORDERS in config.finer_options and _has_reverse_order(config)
    if not (is_of_program or has_reverse):
        return False
    order = order_of(islice(elements, _ELEMENTS_MAX))
    if order is Order.FIXED or is_aside():
        return False
    is_reversed = has_reverse and order is Order.ARBITRARY
    if is_of_program and not ignores_order(caller):
        config.notes.gaps.add(SET_ORDER.note(place(caller)))
        if is_reversed:
            text = f"program {config.name} got a set in another order ({place(caller)})"
            config.notes.assumptions.add(assumption(text, "sets in reverse", detail=MAY_ACCUSE))
        elif order is Order.ARBITRARY and _calls_for_second_search(config, caller):
            config.notes.assumptions.add(_UNTRIED)
    return is_reversed


def _is_helper(frame: FrameType) -> bool:
    module = frame.f_globals.get("__name__")
    return module in _HELPER_MODULES or (module == _EXECUTORS and frame.f_code.co_name == "map")


def _is_of_engine(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__name__")).startswith("happysim.")


def _has_reverse_order(config: ProgramConfig) -> bool:
    """Return False for every other program among those with one target, so that they disagree."""
    alike = [name for name, (target, _) in config.targets if target is config.target]
    return config.name not in alike[1::2]


def _calls_for_second_search(config: ProgramConfig, caller: FrameType) -> bool:
    # Code that also reads a set without our method would see two orders of it.
    is_of_user = config.ownership.of_frame(caller) is Owner.USER
    return is_of_user and not may_read_set_directly(caller.f_code)


def _is_reversed(elements: Any, iterate: Callable[[Any], Iterator[Any]]) -> bool:
    """Return whether the caller of the calling method gets the set `elements` in reverse."""
    if type(elements) not in (set, frozenset) or len(elements) < 2:
        return False
    sandbox = here.sandbox
    if sandbox is None or not sandbox.reverses_sets:
        return False
    return sandbox.reverses(iterate(elements), sys._getframe(2))


def _in_reverse(elements: Any, iterate: Callable[[Any], Iterator[Any]]) -> Iterator[Any]:
    # The real iterator goes along, because it raises if the size of the set changes.
    pairs = zip(iterate(elements), [*iterate(elements)][::-1], strict=False)
    return map(itemgetter(1), pairs)


def _iterate(elements: Any) -> Iterator[Any]:
    real: Any = _SET_ITER if issubclass(type(elements), set) else _FROZENSET_ITER
    return _in_reverse(elements, real) if _is_reversed(elements, real) else real(elements)


def _pop(elements: set[Any]) -> Any:
    if not _is_reversed(elements, _SET_ITER):
        return _SET_POP(elements)
    *_, last = _SET_ITER(elements)
    elements.remove(last)
    return last


def _fill_list(made: list[Any], *arguments: Any, **keywords: Any) -> None:
    if len(arguments) == 1 and type(arguments[0]) in (set, frozenset):
        real = _SET_ITER if type(arguments[0]) is set else _FROZENSET_ITER
        if _is_reversed(arguments[0], real):
            arguments = (_in_reverse(arguments[0], real),)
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
