"""Shows the sandbox each read of a built-in set that can reveal its order.

A class written in C is iterated through a slot, which points to our method only while a program
or an adopted object runs. The method itself stays for the whole check, because a change of it drops
Python's caches. The slot of a subclass always looks the method up, once a check has begun.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from functools import cache, partial
from types import FrameType
from typing import Any

from happysim.sandbox.cpython import (
    LISTS_READ_SETS_DIRECTLY,
    PythonSlots,
    attribute_writer,
    is_in_c,
)
from happysim.sandbox.direct_set_reads import DirectReads
from happysim.sandbox.intercept import here
from happysim.sandbox.patching import CALLS, PATCHES, Patch
from happysim.sandbox.stacks import IN_PLACE_OF_C

_SETS = (set, frozenset)
# These sets report their own order.
_OF_STABLE_SETS = "happysim.content.stable_set"
_SET_ITER = set.__iter__
_FROZENSET_ITER = frozenset.__iter__
_SET_POP = set.pop
_SET_REPR = set.__repr__
_FROZENSET_REPR = frozenset.__repr__
_LIST_INIT = list.__init__
_FROM_KEYS = vars(dict)["fromkeys"]


def _show_to_sandbox(elements: Any, caller: FrameType | None = None) -> None:
    """Tell the sandbox that `caller` reads `elements`, if that is a set.

    By default that is the caller of the calling method.
    """
    kind = type(elements)
    if not issubclass(kind, _SETS) or kind.__module__ == _OF_STABLE_SETS:
        return
    sandbox = here.sandbox
    base: Any = set if issubclass(kind, set) else frozenset
    if sandbox is not None and base.__len__(elements) > 1:
        caller = caller or sys._getframe(2)
        sandbox.see_set_order(_real_iterator(elements), caller, is_subclass=kind is not base)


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


def _from_keys(kind: type, keys: Any, value: Any = None, /) -> Any:
    _show_to_sandbox(keys)
    return _FROM_KEYS(kind, keys, value)


def _text(elements: Any) -> str:
    _show_to_sandbox(elements)
    real: Any = _SET_REPR if issubclass(type(elements), set) else _FROZENSET_REPR
    text: str = real(elements)
    return text


_METHODS: dict[tuple[type, str], Any] = {
    (set, "__iter__"): _iterate,
    (frozenset, "__iter__"): _iterate,
    (set, "pop"): _pop,
    (dict, "fromkeys"): classmethod(_from_keys),
}
if LISTS_READ_SETS_DIRECTLY:
    _METHODS[list, "__init__"] = _fill_list
    IN_PLACE_OF_C.add(_fill_list.__code__)
    _METHODS[set, "__repr__"] = _text
    _METHODS[frozenset, "__repr__"] = _text

_DIRECT_READS = DirectReads(_show_to_sandbox)


class _SetSlots(PythonSlots):
    def __enter__(self) -> None:
        if LISTS_READ_SETS_DIRECTLY:
            _DIRECT_READS.start()
        super().__enter__()


# While this is entered, `for` and the built-in functions call those methods.
SET_SLOTS = _SetSlots((kind, name) for kind, name in _METHODS if name.startswith("__"))


@cache
def install() -> None:
    """Let the methods of sets be ours whenever calls are intercepted."""
    for (kind, name), ours in _METHODS.items():
        read = partial(vars(kind).get, name)
        write = attribute_writer(kind, name)
        if kind in _SETS and name.startswith("__"):
            write = partial(_write_for_subclasses, write, kind, name)
        PATCHES.add((kind, name), Patch(CALLS, read, write, read(), ours))


def _write_for_subclasses(write: Callable[[Any], None], base: type, name: str, method: Any) -> None:
    """Let `write` set the special `method` of `base`, and the subclasses inherit it as `name`."""
    write(method)
    if method is not _METHODS[base, name]:
        return
    subclasses: list[type] = base.__subclasses__()
    for kind in subclasses:
        if name not in vars(kind) and not is_in_c(kind):
            # Python then recomputes the slot of this class and of its subclasses.
            type.__setattr__(kind, name, method)
            type.__delattr__(kind, name)
