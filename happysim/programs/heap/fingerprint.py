"""State fingerprints: a hash of every object reachable from a program's tasks.

Suspended frames are included, with their locals and evaluation stacks. An object that cannot be
hashed by value raises `Opaque`, and the state is then identified by its input history.

This module chooses how each class is encoded, and `heap_encoder.py` writes the bytes. The Rust
kernel has a faster encoder, which implements the methods in `_NATIVE_RULES`.
"""

from __future__ import annotations

import asyncio
import contextvars
import enum
import functools
import logging
import sys
import types
import weakref
from collections import deque
from collections.abc import Callable, Mapping, Set
from contextlib import suppress
from typing import Any, TypeVar

from happysim.content.codec import native_part
from happysim.programs.heap.heap_encoder import UNHASHED, HeapEncoder, Opaque, Plan, hashed, skip
from happysim.sandbox.cpython import ATOMS, base_in_c, slots_of
from happysim.sandbox.stacks import HAS_LOOP_INDEXES

__all__ = ["HeapEncoder", "Opaque", "Walk", "digest", "hashed", "register_rules", "with_walk"]

# These are hashed by their name alone.
_NAMED = (
    type,
    types.ModuleType,
    types.CodeType,
    types.WrapperDescriptorType,
    types.MethodDescriptorType,
    logging.Logger,
    contextvars.ContextVar,
)
_SKIPPED = (
    asyncio.AbstractEventLoop,
    logging.Handler,
)
# Objects written in C whose referents are their whole state.
_TRANSPARENT = frozenset(
    {
        "_asyncio.FutureIter",
        "_asyncio.TaskStepMethWrapper",
        "builtins.TaskStepMethWrapper",
        "builtins.coroutine_wrapper",
        "builtins.async_generator_asend",
        "builtins.async_generator_athrow",
        "builtins.anext_awaitable",
        "itertools.chain",
        "builtins.map",
        "builtins.filter",
    }
)
_VIEWS: tuple[type, ...] = (type({}.keys()), type({}.values()), type({}.items()))
# The methods by which `__reduce_ex__` may run code of a subclass.
_PICKLING = frozenset(
    {"__reduce_ex__", "__reduce__", "__getstate__", "__getnewargs__", "__getnewargs_ex__"}
    | {"__getattr__", "__getattribute__"}
)
_T = TypeVar("_T")
# By `module.Class`: the function that returns the parts by which its instances are hashed.
_RULES: dict[str, Callable[[Any], Any]] = {}


def register_rules(parts: Mapping[str, Callable[[Any], Any]]) -> None:
    """Add hashing rules for classes whose attributes are not their state.

    `parts` maps `module.Class` to a function that takes an instance, and returns the values that
    are hashed in its place. A rule applies to subclasses too.
    """
    _RULES.update(parts)
    _PLANS.clear()


def digest(*parts: Any, known: dict[int, str] | None = None) -> tuple[str, list[Any]]:
    """Return a hash of the objects `parts`, and a list of the objects reachable from them.

    The hash reflects aliasing. `known` maps the `id` of an object to a name that is hashed instead.
    """

    def compute(encoder: HeapEncoder) -> tuple[str, list[Any]]:
        encoder.all(parts)
        return encoder.digest(), encoder.kept

    return with_walk(compute, known or {})


def with_walk(function: Callable[[HeapEncoder], _T], known: dict[int, str]) -> _T:
    """Call `function` with a new object serializer (`HeapEncoder`), and return its result.

    `known` maps the `id` of an object to a name that is written instead. If the Rust encoder runs
    out of stack, `function` is called again with the Python one.
    """
    if _NativeWalk is not None:
        # The Python encoder decides if a value is too deep, so that both kernels agree.
        with suppress(RecursionError):
            encoder = _NativeWalk(known, id(known), _PLANS)
            encoder.known = known
            return function(encoder)
    return function(Walk(known))


_OF_ITEMS = (
    HeapEncoder.all,
    HeapEncoder.items,
    HeapEncoder.queue,
    HeapEncoder.unordered,
    HeapEncoder.buffer,
)


def _method_for(kind: type) -> Callable[[HeapEncoder, Any], None]:
    """Return the method of `HeapEncoder` that encodes the instances of `kind`."""
    name = f"{kind.__module__}.{kind.__name__}"
    names = (f"{base.__module__}.{base.__name__}" for base in kind.__mro__)
    if parts := next((_RULES[each] for each in names if each in _RULES), None):
        return lambda encoder, value: encoder.add(parts(value))
    if _unhashed(kind) is not None:
        return HeapEncoder.sparse
    for kinds, encode in _METHODS:
        if issubclass(kind, kinds):
            is_plain = encode is not HeapEncoder.all or not _overrides(kind, {"__iter__"})
            chosen = encode if is_plain else HeapEncoder.items
            has_more = kind.__dictoffset__ or _hashed_slots(kind)
            return _with_attributes(chosen) if has_more and chosen in _OF_ITEMS else chosen
    if name in _TRANSPARENT:
        return HeapEncoder.referents
    if kind.__module__ == "_thread":
        return lambda encoder, value: encoder.say(str(value.locked()))
    # The attributes are the whole state of a Python class, unless it has a base in C.
    if base_in_c(kind) is object:
        return HeapEncoder.attributes
    return HeapEncoder.reduced_by_base if _overrides(kind, _PICKLING) else HeapEncoder.reduced


def _overrides(kind: type, names: Set[str]) -> bool:
    """Return whether `kind` has a Python method in `names` from outside the standard library."""
    return any(
        type(vars(base).get(name)) is types.FunctionType
        for base in kind.__mro__
        if str(base.__module__).partition(".")[0] not in sys.stdlib_module_names
        for name in names
    )


def _unhashed(kind: type) -> Any:
    """Return the attributes that the class `kind` excludes from fingerprints, or None if unset."""
    spaces = map(vars, kind.__mro__)  # A metaclass may have a `__getattr__`.
    return next((each["happysim_unhashed"] for each in spaces if "happysim_unhashed" in each), None)


def _with_attributes(
    encode: Callable[[HeapEncoder, Any], None],
) -> Callable[[HeapEncoder, Any], None]:
    def add(encoder: HeapEncoder, value: Any) -> None:
        encode(encoder, value)
        encoder.attributes(value)

    return add


def _coroutine_with_loops(encoder: HeapEncoder, value: Any) -> None:
    encoder.with_loops(value, value.cr_frame)


def _hashed_slots(kind: type) -> tuple[Any, ...]:
    return tuple(slot for name, slot in slots_of(kind).items() if name not in UNHASHED)


class _Plans(dict[type, Plan]):
    """A cache of how the instances of each class are serialized for a fingerprint."""

    def __missing__(self, kind: type) -> Plan:
        encode = None if kind in ATOMS else _method_for(kind)
        rule = [*_NATIVE_RULES, encode].index(encode)
        details = _unhashed(kind) or _hashed_slots(kind)
        return self.setdefault(kind, Plan(rule, kind.__qualname__, encode, details))


_PLANS = _Plans()
# Creates an encoder in Python. The tests of the Rust kernel import it by this name.
Walk = functools.partial(HeapEncoder, plans=_PLANS)
# The methods that the Rust kernel implements, in the order of its numbers. None is for atoms.
_NATIVE_RULES = (
    *(None, skip, HeapEncoder.all, HeapEncoder.pairs),
    *(
        HeapEncoder.attributes,
        HeapEncoder.function,
        HeapEncoder.method,
        HeapEncoder.cell,
        HeapEncoder.future,
        HeapEncoder.task,
    ),
    *(
        HeapEncoder.coroutine,
        HeapEncoder.referents,
        HeapEncoder.method_in_c,
        HeapEncoder.context,
        HeapEncoder.handle,
    ),
    *(HeapEncoder.buffer, HeapEncoder.sparse, HeapEncoder.queue, HeapEncoder.weak),
)
_NativeWalk = native_part("ContentWalk")
if _NativeWalk is not None:
    # The Rust class has other names for two methods of `HeapEncoder`.
    _methods = {"add": _NativeWalk.tell, "has_visited": _NativeWalk.has_met}
    _NativeWalk = type(
        "NativeWalk",
        (_NativeWalk, HeapEncoder),
        {"__init__": object.__init__, "plans": _PLANS, **_methods},
    )
_METHODS: tuple[tuple[Any, Callable[[HeapEncoder, Any], None]], ...] = (
    (types.FunctionType, HeapEncoder.function),
    ((types.BuiltinFunctionType, types.MethodWrapperType), HeapEncoder.method_in_c),
    (_NAMED, HeapEncoder.name),
    (_SKIPPED, skip),
    (contextvars.Context, HeapEncoder.context),
    (enum.Enum, lambda encoder, value: encoder.add(value._name_ or value._value_)),
    ((list, tuple), HeapEncoder.all),
    (deque, HeapEncoder.queue),
    (weakref.ref, HeapEncoder.weak),
    (dict, HeapEncoder.pairs),
    ((set, frozenset), HeapEncoder.unordered),
    (_VIEWS, HeapEncoder.referents),
    (bytearray, HeapEncoder.buffer),
    (range, lambda encoder, value: encoder.say(repr(value))),
    (asyncio.Task, HeapEncoder.task),
    (asyncio.Future, HeapEncoder.future),
    (asyncio.Handle, HeapEncoder.handle),
    (asyncio.Timeout, HeapEncoder.timeout),
    (types.CoroutineType, _coroutine_with_loops if HAS_LOOP_INDEXES else HeapEncoder.coroutine),
    (types.GeneratorType, lambda encoder, value: encoder.with_loops(value, value.gi_frame)),
    (types.AsyncGeneratorType, lambda encoder, value: encoder.with_loops(value, value.ag_frame)),
    (types.MethodType, HeapEncoder.method),
    (types.CellType, HeapEncoder.cell),
    (functools.partial, HeapEncoder.partial),
    (BaseException, HeapEncoder.error),
)
