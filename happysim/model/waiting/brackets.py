"""Reads from a node class's code where its operations begin and end."""

from __future__ import annotations

from functools import lru_cache
from types import FunctionType

from happysim.model.host_uses import may_complete, uses_host, uses_other_than_host
from happysim.model.waiting.interruptions import functions_behind, names_behind
from happysim.sandbox.class_cache import cache_by_node_class


@cache_by_node_class
def completes_in_place(kind: type) -> bool:
    """Return whether each `host.complete` of `kind` follows a `host.invoke` in its own function.

    A wrong True would give up an operation that is completed later, so any doubt makes it False.
    """
    functions = functions_behind(kind)
    if any(uses_other_than_host(function, "complete") for function in functions):
        return False
    completing = [function for function in functions if uses_host(function, "complete")]
    return bool(completing) and not any(may_complete(function, None) for function in completing)


@lru_cache(maxsize=1024)
def leads_to_complete(method: FunctionType, kind: type) -> bool:
    """Return whether `method` of the node class `kind`, or a helper, may use `host.complete`."""
    return "complete" in names_behind(method, kind)
