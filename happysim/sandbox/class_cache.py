"""A cache for functions of a class that does not keep the classes of programs alive.

Each world of programs has classes of its own, and they hold all states of its search.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache, wraps
from typing import Any, TypeVar

_T = TypeVar("_T")


def cache_by_node_class(function: Callable[..., _T]) -> Callable[..., _T]:
    """Cache `function`, whose first argument is a class, in its `happysim_cached` if any."""
    shared = lru_cache(maxsize=256)(function)

    @wraps(function)
    def cached(kind: Any, *others: Any) -> _T:
        own: dict[Any, _T] | None = vars(kind).get("happysim_cached")
        if own is None:
            return shared(kind, *others)
        if (key := (function, *others)) not in own:
            own[key] = function(kind, *others)
        return own[key]

    return cached
