"""Objects implemented in C that cannot be restored in place, so each run gets a copy."""

from __future__ import annotations

import array
import copy
import csv
import functools
import gc
import inspect
import io
import itertools
from ast import literal_eval
from collections.abc import Callable, Container, Iterable
from types import (
    BuiltinMethodType,
    FunctionType,
    GeneratorType,
    MethodType,
    MethodWrapperType,
    SimpleNamespace,
)
from typing import Any

from happysim.sandbox.cpython import ATOMS, dict_of, locals_of

CACHED = type(functools.cache(len))
CSV_WRITER = type(csv.writer(io.StringIO()))
# The iterators that can be copied. A mock holds one for its `side_effect`.
ITERATORS: tuple[type, ...] = (type(iter([])), type(iter(())), type(iter(range(0))))
_VARIADIC = inspect.CO_VARARGS | inspect.CO_VARKEYWORDS
_BOUND = (BuiltinMethodType, MethodWrapperType)
_ACCESSORS = [vars(property)[each] for each in ("fget", "fset", "fdel")]
# The commonest types that wrap nothing, and are never copied.
_LEAVES = ATOMS | {FunctionType, type, list}
# A copied cache repeats at most this many hits, so its `cache_info()` may report too few.
_HITS_MAX = 1000


def _keyword_mark() -> object:
    """Return the sentinel between the positional and keyword parts of an `lru_cache` key."""
    probe: Any = functools.cache(dict)
    probe(name=None)
    held = (key for each in gc.get_referents(probe) if type(each) is dict for key in each)
    return next(key[0] for key in held if type(key) is tuple)


_MARK = _keyword_mark()


def cache_entries(cached: Any) -> list[tuple[Any, Any]]:
    """Return the keys and results in the `lru_cache` `cached`, least recently used first."""
    maxsize, size = cached.cache_info()[2:]
    if not size:
        return []
    # Its class, then key, result and class of each link if it is bounded, then its table.
    held = gc.get_referents(cached)
    if maxsize is None:
        return list(next(each for each in held if type(each) is dict).items())
    return list(zip(held[1 : 3 * size : 3], held[2 : 3 * size : 3], strict=True))


def call_of(key: Any, is_typed: bool) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """Return the positional and keyword arguments from which `lru_cache` made `key`."""
    if type(key) is not tuple:
        return (key,), {}
    mark = next((at for at, each in enumerate(key) if each is _MARK), None)
    if mark is None:
        return key[: len(key) // 2] if is_typed else key, {}
    keywords = (len(key) - 1 - mark * (1 + is_typed)) // (2 + is_typed)
    named = key[mark + 1 : mark + 1 + 2 * keywords]
    return key[:mark], dict(zip(named[::2], named[1::2], strict=True))


def _copy_cache(cached: Any) -> Any:
    """Return a copy of the `lru_cache` `cached`, which is refilled without calling its function."""
    function, options = cached.__wrapped__, cached.cache_parameters()
    entries = cache_entries(cached)
    results: list[Any] = []

    def refill(*args: Any, **kwargs: Any) -> Any:
        return results.pop() if results else function(*args, **kwargs)

    made = functools.lru_cache(**options)(refill if entries else function)
    for key, result in entries:
        results[:] = [result]
        args, kwargs = call_of(key, options["typed"])
        made(*args, **kwargs)
    results.clear()
    for _ in range(min(cached.cache_info().hits, _HITS_MAX) if entries else 0):
        made(*args, **kwargs)
    vars(made).update(vars(cached))
    return made


def call_behind(generator: Any) -> tuple[Any, ...]:
    """Return the function and arguments that made `generator`, or () if it has already started."""
    if inspect.getgeneratorstate(generator) != inspect.GEN_CREATED:
        return ()
    code, values = generator.gi_code, locals_of(generator.gi_frame)
    count = code.co_argcount + code.co_kwonlyargcount + (code.co_flags & _VARIADIC).bit_count()
    function = next(each for each in gc.get_referents(generator) if type(each) is FunctionType)
    return function, *(values[name] for name in code.co_varnames[:count])


def _copy_generator(generator: Any) -> Any:
    function, *values = call_behind(generator)
    # With all parameters positional, `*args` and `**kwargs` can be passed as they are.
    flags = generator.gi_code.co_flags & ~_VARIADIC
    code = generator.gi_code.replace(co_argcount=len(values), co_kwonlyargcount=0, co_flags=flags)
    call = FunctionType(code, function.__globals__, closure=function.__closure__)
    return call(*(copy.copy(each) if type(each) in ITERATORS else each for each in values))


def can_copy(value: Any) -> bool:
    """Return whether `value` is a C object that can be copied for each run of a program.

    Its class must be in `COPIES`. A generator that has started cannot be copied.
    """
    return type(value) in COPIES and (type(value) is not GeneratorType or bool(call_behind(value)))


def with_copies(value: Any, copies: dict[int, Any]) -> Any:
    """Return `value` with each original in it replaced by its entry in `copies`.

    `copies` maps the id of an original to its copy. If `value` is a tuple, method or descriptor
    that holds an original, it is rebuilt around the copy, and the result is added to `copies`.
    """
    if id(value) in copies:
        return copies[id(value)]
    if not holds_any(parts := parts_of(value), copies):
        return value
    return copies.setdefault(id(value), rebuilt(value, [with_copies(e, copies) for e in parts]))


def holds_any(values: Iterable[Any], originals: Container[int]) -> bool:
    """Return whether one of `values`, or an object that it wraps, has its id in `originals`."""
    for value in values:
        if type(value) in _LEAVES:
            continue
        if id(value) in originals or (
            type(value) is not dict and holds_any(parts_of(value), originals)
        ):
            return True
    return False


def parts_of(value: Any) -> tuple[Any, ...]:
    """Return the objects in the tuple, method, descriptor or `partial` `value`; otherwise ()."""
    kind = type(value)
    if kind in _LEAVES:
        return ()
    if kind in _BOUND:
        return (value.__self__,)
    if kind is MethodType:
        return value.__func__, value.__self__
    if issubclass(kind, classmethod | staticmethod):
        return (value.__func__,)
    if kind is functools.partial:
        return value.func, value.args, tuple(value.keywords.values())
    if kind is CSV_WRITER:
        return tuple(each for each in gc.get_referents(value) if type(each) is BuiltinMethodType)
    if issubclass(kind, property):
        return tuple(each.__get__(value) for each in _ACCESSORS)
    return value if _is_bare_tuple(kind) else ()


def rebuilt(value: Any, parts: list[Any]) -> Any:
    """Return a new tuple, method, descriptor or `partial` like `value`, made of `parts`."""
    kind = type(value)
    if kind in _BOUND:
        return getattr(parts[0], value.__name__)
    if kind is MethodType:
        return MethodType(*parts)
    if kind is CSV_WRITER:
        return csv.writer(SimpleNamespace(write=parts[0]), value.dialect)
    if issubclass(kind, tuple):
        return tuple.__new__(kind, parts)
    if kind is functools.partial:
        made = kind(parts[0], *parts[1], **dict(zip(value.keywords, parts[2], strict=True)))
    else:  # A subclass may have another constructor.
        base: Any = next(
            each for each in (property, classmethod, staticmethod) if each in kind.__mro__
        )
        made = base.__new__(kind, *parts)
        base.__init__(made, *parts)
    if held := dict_of(value):
        vars(made).update(held)
    return made


def _is_bare_tuple(kind: type) -> bool:
    """Return whether `kind` is `tuple` or a named tuple, whose items are all that it holds."""
    return kind is tuple or (kind.__base__ is tuple and "_fields" in vars(kind))


# The classes in `COPIES` whose originals cannot be hashed, and so are not watched for changes.
UNWATCHED: set[type] = set()
COPIES: dict[type, Callable[[Any], Any]] = {
    itertools.count: lambda made: itertools.count(*literal_eval(f"[{repr(made)[6:-1]}]")),
    CACHED: _copy_cache,
    GeneratorType: _copy_generator,
    **dict.fromkeys((array.array, io.StringIO, io.BytesIO, *ITERATORS), copy.copy),
}
