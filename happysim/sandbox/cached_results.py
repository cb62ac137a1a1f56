"""Reads the results of `functools.cache` and `lru_cache`, because a handler may mutate one."""

from __future__ import annotations

import dataclasses
import gc
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from itertools import takewhile
from typing import Any

from happysim.sandbox.ownership import Owner, Ownership
from happysim.sandbox.value_summaries import is_followed, state_reader_of, summary_of

CACHED = type(lru_cache(lambda: None))
# How many results of a cached function are compared with fresh ones in a quick comparison.
_RECHECKED_RESULTS = 8
_CONTAINERS = (list, dict, set, deque, bytearray)


@dataclasses.dataclass(eq=False)
class MutatedResults:
    """The getter that detects mutated results of the `functools.cache` function `cached`."""

    cached: Any
    ownership: Ownership

    def __call__(self, count: int | None = _RECHECKED_RESULTS) -> list[str]:
        """Return the arguments of those among the first `count` results, or among all."""
        keys = list(_table_of(self.cached))
        return [repr(key) for key in keys[:count] if self.is_mutated(key)]

    def is_mutated(self, key: Any) -> bool:
        """Return whether the result for `key` differs from a fresh one."""
        arguments, keywords = _call_of(key, self.cached.cache_parameters()["typed"])
        with suppress(Exception):  # A call that fails now proves nothing.
            kept = self.cached(*arguments, **keywords)
            is_own = is_followed(type(kept).__module__, self.ownership)
            if is_own or isinstance(kept, _CONTAINERS) or state_reader_of(kept):
                fresh = self.cached.__wrapped__(*arguments, **keywords)
                if type(kept) in _CONTAINERS and kept == fresh:  # Its order may vary, as in C.
                    return False
                return bool(self._summary_of(kept) != self._summary_of(fresh))
        return False

    def _summary_of(self, result: object) -> Any:
        read = state_reader_of(result)
        return summary_of(read() if read else result, self.ownership)


class LibraryResults:
    """The results of `cached` that are a library's, as its singletons are.

    Those are all of a library's function, and otherwise the objects of a library's classes.
    """

    def __init__(self, cached: Any, ownership: Ownership) -> None:
        self._cached = cached
        self._ownership = ownership
        self._first_keys = set(_table_of(cached))
        self._misses = -1
        self._owners: set[str] = set()

    def if_any_is_new(self) -> list[Any]:
        """Return the results, or none if no result was added since the last call."""
        statistics = self._cached.cache_info()
        if statistics.misses == self._misses:
            return []
        self._misses = statistics.misses
        table = _table_of(self._cached)
        results = list(table.values())
        if statistics.maxsize is not None:  # Its referents have keys and results, then the table.
            results = [*takewhile(lambda held: held is not table, gc.get_referents(self._cached))]
        modules = {self._cached.__module__, *(kind.__module__ for kind in set(map(type, results)))}
        self._owners.update(filter(self._is_library, modules))
        if self._cached.__module__ in self._owners:
            return results
        return [result for result in results if type(result).__module__ in self._owners]

    def _is_library(self, module: str) -> bool:
        return self._ownership.of_module(module) is Owner.LIBRARY

    def are_mutated(self) -> bool:
        """Return whether a new result has changed, maybe in the very step that has made it."""
        if not self._owners:
            return False
        results = MutatedResults(self._cached, Ownership.of(*self._owners))
        new_keys = [key for key in _table_of(self._cached) if key not in self._first_keys]
        return any(map(results.is_mutated, new_keys))


def caches_in(kind: type) -> Iterator[Any]:
    """Yield the cached methods and properties that the class `kind` itself defines."""
    for member in list(vars(kind).values()):
        function: Any = member.fget if type(member) is property else member
        if type(function) in (classmethod, staticmethod):
            function = function.__func__
        if type(function) is CACHED:
            yield function


def _table_of(cached: Any) -> dict[Any, Any]:
    """Return the dict that has the keys of `cached`. Results that are dicts come before it."""
    tables = [held for held in gc.get_referents(cached) if type(held) is dict]
    return next(table for table in reversed(tables) if table is not vars(cached))


def _call_of(key: Any, is_typed: bool) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """Return the arguments and keywords for which `functools.lru_cache` has made `key`.

    A key has the arguments, then a marker and the names and values of any keywords, and then the
    class of each value if it `is_typed`.
    """
    if type(key) is not tuple:
        return (key,), {}
    marker = next((at for at, part in enumerate(key) if type(part) is object), None)
    if marker is None:
        return key[: len(key) // 2] if is_typed else key, {}
    pairs = key[marker + 1 :]
    if is_typed:
        pairs = pairs[: (len(pairs) - marker) // 3 * 2]
    return key[:marker], dict(zip(pairs[::2], pairs[1::2], strict=False))
