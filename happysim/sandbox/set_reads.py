"""Shows the sandbox each read of a built-in set that can reveal its order.

A class written in C is iterated through a slot, which points to our method only while a program
or an adopted object runs. The method itself stays for the whole check, because a change of it drops
Python's caches.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from functools import cache, partial
from typing import Any

from happysim.sandbox.cpython import LISTS_READ_SETS_DIRECTLY, PythonSlots, attribute_writer
from happysim.sandbox.intercept import here
from happysim.sandbox.patching import CALLS, PATCHES, Patch

_SET_ITER = set.__iter__
_FROZENSET_ITER = frozenset.__iter__
_SET_POP = set.pop
_LIST_INIT = list.__init__


def _show_to_sandbox(elements: Any) -> None:
    """Tell the sandbox that the caller of the calling method reads `elements`, if it is a set."""
    if type(elements) not in (set, frozenset) or len(elements) < 2:
        return
    sandbox = here.sandbox
    if sandbox is not None:
        sandbox.see_set_order(_real_iterator(elements), sys._getframe(2))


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
    """Let the methods of sets be ours whenever calls are intercepted."""
    for (kind, name), ours in _METHODS.items():
        read = partial(vars(kind).get, name)
        PATCHES.add((kind, name), Patch(CALLS, read, attribute_writer(kind, name), read(), ours))
