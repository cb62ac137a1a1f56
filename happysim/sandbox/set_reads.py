"""Intercepts each read of a built-in set that can reveal its order.

A handler or a property gets the elements in sorted order. A program or an adopted object gets
Python's order, and its sandbox sees the read. Any other code is only slowed.

A class written in C is iterated through a slot, which points to our method throughout a check, and
while a spawned node is up. The slot of a subclass always looks the method up after that.
"""

from __future__ import annotations

import copy
import operator
import pprint
import sys
import threading
from collections.abc import Callable, Hashable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial, update_wrapper
from itertools import islice
from types import (
    BuiltinMethodType,
    ClassMethodDescriptorType,
    FrameType,
    FunctionType,
    MethodType,
    MethodWrapperType,
)
from typing import Any

from happysim.sandbox.cpython import (
    FROZEN_DICT,
    LISTS_READ_SETS_DIRECTLY,
    PythonSlots,
    RedirectedBuiltin,
    attribute_writer,
    hide_frames,
    is_at_method_call,
    is_in_c,
)
from happysim.sandbox.direct_set_reads import (
    LIST_EXTEND,
    LIST_IADD,
    DirectReads,
    adds_as_list,
    is_in_handler,
)
from happysim.sandbox.intercept import apply_patches, here
from happysim.sandbox.patching import CALLS, PATCHES, Patch, register

_SETS = (set, frozenset)
# These sets report their own order.
_OF_STABLE_SETS = "happysim.content.stable_set"
# These parts of happysim run as the code of a handler. The others do not depend on a set's order.
_OF_HANDLERS = ("happysim.protocols.", "happysim.suites.", "happysim.model.waiting.")
SET_ITER = set.__iter__
FROZENSET_ITER = frozenset.__iter__
_SET_POP = set.pop
_SET_REPR = set.__repr__
_FROZENSET_REPR = frozenset.__repr__
_LIST_INIT = list.__init__
_CALL: Any = operator.call
_DICTS = [kind for kind in (dict, FROZEN_DICT) if kind is not None]


class Sorting:
    """Holds `iterator`, which `content/freeze.py` sets on import.

    It returns an iterator over a set in sorted order, or None if the elements have no order.
    """

    iterator: Callable[[Any], Iterator[Any] | None]


@contextmanager
def sorting_sets() -> Iterator[None]:
    """Let the handlers in this block sort sets even if they have no sandbox."""
    if not SET_METHODS.holders:
        apply_patches()
    before = here.sorts_sets
    here.sorts_sets = True
    try:
        with _LIST_CALLS:
            yield
    finally:
        here.sorts_sets = before


def _has_order_to_see(elements: Any) -> bool:
    """Return whether `elements` is a set of several elements that has Python's order."""
    kind = type(elements)
    if not issubclass(kind, _SETS) or kind.__module__ == _OF_STABLE_SETS:
        return False
    base: Any = set if issubclass(kind, set) else frozenset
    return bool(base.__len__(elements) > 1)


def _reader() -> FrameType:
    """Return the frame that has called the running method of this module."""
    frame = sys._getframe(1)
    while frame.f_globals is globals() and frame.f_back is not None:
        frame = frame.f_back
    return frame


def _sorted_iterator(elements: Any) -> Iterator[Any] | None:
    """Return a sorted iterator over `elements`, if a handler has called the calling method."""
    if not (is_in_handler() and _has_order_to_see(elements)):
        return None
    caller = _reader()
    module = str(caller.f_globals.get("__name__"))
    if module.startswith("happysim.") and not module.startswith(_OF_HANDLERS):
        return None
    iterator = Sorting.iterator(elements)
    if iterator is None and here.sandbox is not None:
        here.sandbox.see_unsortable_set(caller)
    return iterator


def _show_to_sandbox(elements: Any, caller: FrameType | None = None) -> None:
    """Tell the sandbox that `caller` reads `elements`, if that is a set.

    By default that is the caller of the running method.
    """
    sandbox = here.sandbox
    if sandbox is not None and not sandbox.sorts_sets and _has_order_to_see(elements):
        caller = caller or _reader()
        is_subclass = type(elements) not in _SETS
        sandbox.see_set_order(_real_iterator(elements), caller, is_subclass=is_subclass)


def _real_iterator(elements: Any) -> Iterator[Any]:
    real: Any = SET_ITER if issubclass(type(elements), set) else FROZENSET_ITER
    iterator: Iterator[Any] = real(elements)
    return iterator


def _iterate(elements: Any) -> Iterator[Any]:
    if here.sandbox is None and not here.sorts_sets:
        return _real_iterator(elements)
    if SHOWN_READS.depth or type(elements) not in _SETS:
        _show_to_sandbox(elements)
    return _sorted_iterator(elements) or _real_iterator(elements)


def _pop(elements: set[Any]) -> Any:
    _show_to_sandbox(elements)
    iterator = _sorted_iterator(elements)
    if iterator is None:
        return _SET_POP(elements)
    first = next(iterator)
    set.remove(elements, first)
    return first


SET_POP_METHODS = _SET_POP, _pop


def _fill_list(made: list[Any], /, *arguments: Any, **keywords: Any) -> None:
    if len(arguments) == 1 and type(arguments[0]) in _SETS:
        arguments = (iter(arguments[0]),)
    _LIST_INIT(made, *arguments, **keywords)


def has_set(elements: Iterable[Any]) -> bool:
    """Return whether one of `elements` is a set or a tuple with one, which sorts only in part."""
    for element in elements:
        if issubclass(type(element), _SETS):
            return True
        if issubclass(type(element), tuple) and has_set(tuple.__iter__(element)):
            return True
    return False


def _sorted(*arguments: Any, **keywords: Any) -> Any:
    is_of_set = len(arguments) == 1 and type(arguments[0]) in _SETS
    # Only the ties of a key show a program the order, and elements that cannot all be compared.
    has_key = keywords.get("key") is not None
    if is_of_set and (has_key or is_in_handler() or has_set(islice(_real_iterator(*arguments), 1))):
        arguments = (iter(arguments[0]),)
    return _SORTED.real(*arguments, **keywords)


def _as_added(first: Any, second: Any) -> Any:
    return iter(second) if type(second) in _SETS and adds_as_list(first) else second


def _iadd(first: Any, second: Any, /) -> Any:
    return _IADD.real(first, _as_added(first, second))


def _iconcat(first: Any, second: Any, /) -> Any:
    # A subclass that was defined during the check lacks the slot for this.
    concatenate = LIST_IADD if adds_as_list(first) else _ICONCAT.real
    return concatenate(first, _as_added(first, second))


def _add_to_list(real: Any, items: list[Any], added: Any, /) -> Any:
    return real(items, iter(added) if type(added) in _SETS else added)


class _ListMethod:
    """Stands for the method `real` of `list`, for checked code that takes it as a value.

    A call of `extend` on the spot gets the real method, because `DirectReads` sees its operands.
    """

    def __init__(self, real: Any) -> None:
        update_wrapper(self, real, updated=())
        self._real = real
        # It calls through C, so that a paused thread is known to have operands that no frame shows.
        self._call = partial(_CALL, _add_to_list, real)
        # A mock would take this one's signature for that of `__call__`, and demand its `self`.
        self.function = update_wrapper(partial(self._call), real, updated=())

    @property
    def __call__(self) -> Any:
        return self._call

    def __get__(self, items: list[Any] | None, kind: type | None = None) -> Any:
        is_checked = here.sandbox is not None or here.sorts_sets
        if not is_checked or is_at_method_call(sys._getframe(1), "extend"):
            return self._real.__get__(items, kind)
        return self if items is None else MethodType(self.function, items)


_COPIERS = vars(copy)["_deepcopy_dispatch"]
_COPY_METHOD = _COPIERS[MethodType]


def _copy_method(method: MethodType, memo: dict[int, Any]) -> Any:
    """Copy `method` for `deepcopy`, which shares a method that is written in C."""
    return method if method.__func__ is _BOUND.get(LIST_EXTEND) else _COPY_METHOD(method, memo)


def _from_keys(real: Any, kind: type, keys: Any, value: Any = None, /) -> Any:
    _show_to_sandbox(keys)
    if getattr(type(keys), "__iter__", None) in (_METHODS[base, "__iter__"] for base in _SETS):
        keys = _sorted_iterator(keys) or keys
    return real(kind, keys, value)


def _text(elements: Any) -> str:
    if SHOWN_READS.depth or type(elements) not in _SETS:
        _show_to_sandbox(elements)
    iterator = _sorted_iterator(elements)
    if iterator is not None:
        inside = f"{{{', '.join(map(repr, iterator))}}}"
        return inside if type(elements) is set else f"{type(elements).__name__}({inside})"
    real: Any = _SET_REPR if issubclass(type(elements), set) else _FROZENSET_REPR
    text: str = real(elements)
    return text


class _IteratedSet(set[Any]):
    """A copy that a list reads through `__iter__`, because it is not of the exact class.

    Other threads may use the original, and other observers of the instruction must still see a set.
    """

    __slots__ = ()


def _before_direct_read(elements: Any, caller: FrameType) -> _IteratedSet | None:
    if is_in_handler():
        return _IteratedSet(elements)
    if SHOWN_READS.depth:
        _show_to_sandbox(elements, caller)
    return None


def _twin_of(function: Any) -> FunctionType:
    """Return a copy of `function`, because a replacement can stand for only one original."""
    return FunctionType(function.__code__, function.__globals__)


_METHODS: dict[tuple[type, str], Any] = {
    (set, "__iter__"): _iterate,
    (frozenset, "__iter__"): _twin_of(_iterate),
    (set, "pop"): _pop,
}
# The function of ours for each built-in method that may have been bound before the check.
_BOUND: dict[Any, Any] = {_SET_POP: _pop}
for _kind in _DICTS:
    _real = vars(_kind)["fromkeys"]
    _BOUND[_real] = update_wrapper(partial(_from_keys, _real), _real, updated=())
    _METHODS[_kind, "fromkeys"] = classmethod(_BOUND[_real])
if LISTS_READ_SETS_DIRECTLY:
    _METHODS[list, "__init__"] = _fill_list
    for _real in (LIST_EXTEND, LIST_IADD):
        _method = _METHODS[list, _real.__name__] = _ListMethod(_real)
        _BOUND[_real] = _method.function
    _METHODS[set, "__repr__"] = _text
    _METHODS[frozenset, "__repr__"] = _twin_of(_text)
    # `pprint` knows a set by that method.
    _PRINTERS = vars(pprint.PrettyPrinter)["_dispatch"]
    for _kind in _SETS:
        _PRINTERS[_METHODS[_kind, "__repr__"]] = _PRINTERS[_kind.__repr__]
    # In `list(map(os.urandom, sizes))`, a sandbox must see the caller of `list`, not happysim.
    hide_frames(_fill_list)
    hide_frames(_sorted)
    hide_frames(_iadd)
    hide_frames(_iconcat)
    hide_frames(_add_to_list)
    _SORTED = RedirectedBuiltin(sorted, _sorted)
    _IADD = RedirectedBuiltin(operator.iadd, _iadd)
    _ICONCAT = RedirectedBuiltin(operator.iconcat, _iconcat)
for (_kind, _name), _ours in _METHODS.items():
    if _name != "fromkeys":  # That is always bound.
        register(vars(_kind)[_name], _ours)


def is_set_reader(ours: Any) -> bool:
    """Return whether the replacement `ours` is for a method that reads a set, or wraps one."""
    if any(ours is known for known in (*_METHODS.values(), *_BOUND.values())):
        return True
    if type(ours) in (MethodType, staticmethod):
        return is_set_reader(ours.__func__)
    return type(ours) is partial and is_set_reader(ours.func)


def intercepted_method(method: BuiltinMethodType | MethodWrapperType) -> Any:
    """Return our replacement for the bound `method`, if that reads a set directly, or else None."""
    owner = method.__self__
    for real, ours in _BOUND.items():
        if method.__name__ == real.__name__ and method == _bound(real, owner):
            return MethodType(ours, owner)
    return None


def real_method(method: MethodType) -> Any:
    """Return the bound method that `method` replaces, or None."""
    reals = (real for real, ours in _BOUND.items() if ours is method.__func__)
    return next((_bound(real, method.__self__) for real in reals), None)


def _bound(real: Any, owner: Any) -> Any:
    """Return the built-in method `real` of the object or class `owner`, if it has that."""
    if type(real) is ClassMethodDescriptorType:
        return real.__get__(None, owner) if owner is real.__objclass__ else None
    return real.__get__(owner) if issubclass(type(owner), real.__objclass__) else None


class _ListCalls:
    """While this is entered, each call of `list`, `sorted`, `iadd` or `iconcat` is ours.

    That includes one under another name, or from C, as in `map(list, sets)`.
    """

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._parts: list[PythonSlots | RedirectedBuiltin] = []
        if LISTS_READ_SETS_DIRECTLY:
            self._parts = [PythonSlots([(list, "__init__")]), _SORTED, _IADD, _ICONCAT]

    def __enter__(self) -> None:
        with self._lock:
            for part in self._parts:
                part.__enter__()

    def __exit__(self, *error: object) -> None:
        with self._lock:
            for part in self._parts:
                part.__exit__()


_LIST_CALLS = _ListCalls()
_DIRECT_READS = DirectReads(_before_direct_read)


class _ShownReads:
    """Entered while a program or an adopted object runs, whose sandbox then sees each read."""

    depth = 0

    def __enter__(self) -> None:
        if PATCHES.level < CALLS:
            apply_patches()
        _DIRECT_READS.observe_all()
        self.depth += 1

    def __exit__(self, *error: object) -> None:
        self.depth -= 1


class _SetMethods:
    """Keeps `_METHODS` in place, and their stored copies, for as long as they have a holder."""

    def __init__(self) -> None:
        self.holders: dict[object, frozenset[str] | None] = {}
        self._lock = threading.RLock()
        self._patches: dict[Hashable, Patch] = {
            (kind, name): _patch_of(kind, name, ours) for (kind, name), ours in _METHODS.items()
        }
        read = partial(_COPIERS.get, MethodType)
        write = partial(_COPIERS.__setitem__, MethodType)
        self._patches[MethodType] = Patch(CALLS, read, write, _COPY_METHOD, _copy_method)
        of_sets = [(kind, name) for kind, name in _METHODS if kind in _SETS]
        self._slots = PythonSlots((kind, name) for kind, name in of_sets if name.startswith("__"))

    def add(self, key: Hashable, patch: Patch) -> None:
        """Add the `patch` of a stored method. It supersedes one with this `key`."""
        with self._lock:
            self._patches[key] = patch
            if self.holders:
                patch.apply()
            else:
                patch.undo()

    def is_held_by(self, holder: object) -> bool:
        return holder in self.holders

    def hold(self, holder: object, is_held: bool, files: frozenset[str] | None = None) -> None:
        """Add `holder` if it `is_held`, or else remove it.

        If it gives `files`, it needs the direct reads of those alone, and other code stays fast.
        """
        with self._lock:
            was_in_place = bool(self.holders)
            files_before = self._files()
            if is_held:
                self.holders[holder] = files
            else:
                self.holders.pop(holder, None)
            if self.holders and not was_in_place:
                self._apply()
            elif was_in_place and not self.holders:
                self._undo()
            if LISTS_READ_SETS_DIRECTLY and self._files() != files_before:
                _DIRECT_READS.stop()
                if self.holders:
                    _DIRECT_READS.start(self._files())
                if self._files() is None:
                    _LIST_CALLS.__enter__()
                elif files_before is None:
                    _LIST_CALLS.__exit__()

    def _files(self) -> frozenset[str] | None:
        """Return the files whose direct reads some holder needs, or None for all."""
        needed: frozenset[str] = frozenset()
        for files in self.holders.values():
            if files is None:
                return None
            needed |= files
        return needed

    def _apply(self) -> None:
        for patch in self._patches.values():
            patch.apply()
        self._slots.__enter__()

    def _undo(self) -> None:
        self._slots.__exit__()
        for patch in self._patches.values():
            patch.undo()


def _patch_of(kind: type, name: str, ours: Any) -> Patch:
    read = partial(vars(kind).get, name)
    write = attribute_writer(kind, name)
    if name.startswith("__"):
        write = partial(_write_for_subclasses, write, kind, name)
    return Patch(CALLS, read, write, read(), ours)


def _write_for_subclasses(write: Callable[[Any], None], base: type, name: str, method: Any) -> None:
    """Let `write` set the special `method` of `base`, and the subclasses inherit it as `name`."""
    write(method)
    is_ours = method is _METHODS[base, name]
    # `DirectReads` sees the `+=` of a subclass, which needs the real method for `operator.iconcat`.
    is_needed = not is_ours if name == "__iadd__" else is_ours
    if not is_needed:
        return
    subclasses: list[type] = base.__subclasses__()
    for kind in subclasses:
        if name not in vars(kind) and not is_in_c(kind):
            # Python then recomputes the slot of this class and of its subclasses.
            type.__setattr__(kind, name, method)
            type.__delattr__(kind, name)


SHOWN_READS = _ShownReads()
SET_METHODS = _SetMethods()
PATCHES.add(
    SET_METHODS,
    Patch(
        CALLS,
        read=partial(SET_METHODS.is_held_by, PATCHES),
        write=partial(SET_METHODS.hold, PATCHES),
        real=False,
        ours=True,
    ),
)
