"""Finds the commit index of a log whose accessor `committed` shows no command.

A server that compacts its log at every commit never has a committed command between two handlers.
But its accessor slices the log by the commit index or by the offset of the snapshot. So the whole
numbers that the accessor's code names are taken as evidence: they rise with each commit.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import lru_cache
from types import CodeType, FunctionType, ModuleType
from typing import Any

from happysim.invariants.accessors import Accessor, unwrapped
from happysim.model.program_node import is_program
from happysim.sandbox.cpython import names_in, nested_code
from happysim.sandbox.reachable_code import ReachableCode

# The most attributes between a node and a number, as in `node.impl.storage.log.offset`.
_DEPTH = 5


def commit_counter(committed: Accessor, node: Any) -> int:
    """Return the sum of the whole numbers in `node` that the accessor `committed` may read."""
    names = _names_of(committed)

    def of_program(view: Any) -> int:
        held = view.app, {name: getattr(view.globals, name, None) for name in names}
        return sum(number for each in held for number in _numbers(each, names, _DEPTH))

    if is_program(node.__class__):
        return int(node.happysim_access(("commit_counter", names), of_program))
    return sum(_numbers(node, names, _DEPTH))


@lru_cache(maxsize=64)
def _names_of(accessor: Any) -> frozenset[str]:
    """Return the attribute names and the string keys in a dotted path, or in a function's code."""
    if isinstance(accessor, str):
        return frozenset(accessor.split("."))
    functions = ReachableCode([unwrapped(accessor)]).functions
    return frozenset[str]().union(*(_names_in(each.__code__) for each in functions))


def _names_in(code: CodeType) -> frozenset[str]:
    keys = (key for each in nested_code(code) for key in each.co_consts)
    return names_in(code).union(key for key in keys if type(key) is str and key.isidentifier())


@lru_cache(maxsize=256)
def _through(kind: type, names: frozenset[str]) -> tuple[frozenset[str], tuple[str, ...]]:
    """Return `names` with those in the methods of `kind` they reach; and those of data alone."""
    members = {name: getattr(kind, name, None) for name in names}
    methods: dict[str, Any] = {name: getattr(each, "fget", each) for name, each in members.items()}
    methods = {name: each for name, each in methods.items() if type(each) is FunctionType}
    more = names.union(*(_names_in(each.__code__) for each in methods.values()))
    if more != names:
        return _through(kind, more)
    return names, tuple(sorted(e for e in names - methods.keys() if not e.startswith("__")))


def _numbers(value: Any, names: frozenset[str], depth: int) -> Iterator[int]:
    if type(value) is int:
        yield value
    elif depth and isinstance(value, Mapping):
        for name in sorted(names.intersection(value)):
            yield from _numbers(value[name], names, depth - 1)
    elif depth and value.__class__.__module__ != "builtins" and not isinstance(value, ModuleType):
        names, data = _through(value.__class__, names)
        for name in data:
            yield from _numbers(getattr(value, name, None), names, depth - 1)
