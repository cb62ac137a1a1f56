"""Objects implemented in C that cannot be restored in place, so each run gets a copy."""

from __future__ import annotations

import array
import copy
import functools
import gc
import io
import itertools
from ast import literal_eval
from collections.abc import Callable
from typing import Any

CACHED = type(functools.cache(len))
# As the `side_effect` of a mock.
ITERATORS: tuple[type, ...] = (type(iter([])), type(iter(())), type(iter(range(0))))
# Beyond this, the `hits` of a copied cache are too low.
_HITS_MAX = 1000


def _keyword_mark() -> object:
    """Return what separates positional from keyword arguments in the key of a cache."""
    probe = functools.cache(dict)
    probe(name=None)
    held = (key for each in gc.get_referents(probe) if type(each) is dict for key in each)
    return next(key[0] for key in held if type(key) is tuple)


_MARK = _keyword_mark()


def cache_entries(cached: Any) -> list[tuple[Any, Any]]:
    """Return the keys and results of a `functools.lru_cache`, least recently used first."""
    maxsize, size = cached.cache_info()[2:]
    if not size:
        return []
    # Its class, then key, result and class of each link if it is bounded, then its table.
    held = gc.get_referents(cached)
    if maxsize is None:
        return list(next(each for each in held if type(each) is dict).items())
    return list(zip(held[1 : 3 * size : 3], held[2 : 3 * size : 3], strict=True))


def _call_of(key: Any, is_typed: bool) -> tuple[tuple[Any, ...], dict[str, Any]]:
    if type(key) is not tuple:
        return (key,), {}
    mark = next((at for at, each in enumerate(key) if each is _MARK), None)
    if mark is None:
        return key[: len(key) // 2] if is_typed else key, {}
    keywords = (len(key) - 1 - mark * (1 + is_typed)) // (2 + is_typed)
    named = key[mark + 1 : mark + 1 + 2 * keywords]
    return key[:mark], dict(zip(named[::2], named[1::2], strict=True))


def _copy_cache(cached: Any) -> Any:
    function, options = cached.__wrapped__, cached.cache_parameters()
    entries = cache_entries(cached)
    results: list[Any] = []

    def refill(*args: Any, **how: Any) -> Any:
        return results.pop() if results else function(*args, **how)

    made = functools.lru_cache(**options)(refill if entries else function)
    for key, result in entries:
        results[:] = [result]
        args, how = _call_of(key, options["typed"])
        made(*args, **how)
    results.clear()
    for _ in range(min(cached.cache_info().hits, _HITS_MAX) if entries else 0):
        made(*args, **how)
    vars(made).update(vars(cached))
    return made


COPIES: dict[type, Callable[[Any], Any]] = {
    itertools.count: lambda made: itertools.count(*literal_eval(f"[{repr(made)[6:-1]}]")),
    CACHED: _copy_cache,
    **dict.fromkeys((array.array, io.StringIO, io.BytesIO, *ITERATORS), copy.copy),
}
