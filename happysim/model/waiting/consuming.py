"""Notices a condition that changes its node, as in `until(lambda: self.jobs and self.jobs.pop())`.

A second evaluation would no longer find it true. Comparing the fields is slow, so that is done only
around a function whose code may change something.
"""

from __future__ import annotations

from types import CodeType, FunctionType
from typing import Any

from happysim.content.freeze import freeze
from happysim.errors import FreezeError
from happysim.model.counters.forks import reject, running_forks
from happysim.model.node import own_fields
from happysim.model.waiting.interruptions import functions_behind
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import instructions, names_in, nested_code
from happysim.sandbox.intercept import sandboxed

_CHANGING_INSTRUCTIONS = ("STORE_ATTR", "STORE_SUBSCR", "STORE_SLICE", "DELETE_SUBSCR")
_CHANGING_NAMES = frozenset(
    {"pop", "popleft", "popitem", "heappop", "remove", "discard", "clear"}
    | {"add", "append", "appendleft", "extend", "insert", "setdefault", "update", "setattr"}
)


def may_change(condition: Any, kind: type) -> bool:
    """Return whether the code behind `condition`, in the node class `kind`, may change a field."""
    function = getattr(condition, "__func__", condition)
    if type(function) is not FunctionType:
        return True
    known = _known_of(kind)
    code = function.__code__
    if code not in known:
        functions = sandboxed(None, functions_behind, kind, function)
        known[code] = any(_has_change(reached.__code__) for reached in functions)
    if known[code] and running_forks() is not None:
        reject("waits for a condition that may change a field")  # A counter may not show that.
    return known[code]


def fields_of(node: Any) -> object:
    """Return a value that equals an earlier one only if the fields of `node` are unchanged."""
    try:
        return [freeze(getattr(node, name)) for name in own_fields(type(node))]
    except FreezeError:  # A simulation allows such a field.
        return object()


@cache_by_node_class
def _known_of(kind: type) -> dict[CodeType, bool]:
    return {}


def _has_change(code: CodeType) -> bool:
    steps = (step for inner in nested_code(code) for step in instructions(inner))
    if any(step.opname in _CHANGING_INSTRUCTIONS for step in steps):
        return True
    return not _CHANGING_NAMES.isdisjoint(names_in(code))
