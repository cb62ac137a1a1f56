"""The message classes that some code names, and so may send. This reads code, and runs none."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import is_dataclass
from types import FunctionType, ModuleType
from typing import Any

from happysim.model.waiting.methods import RemoteMember, functions_of, methods_named
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import closure_of, names_in, nested_code

_COLLECTIONS = (tuple, list, set, frozenset)
_WRAPPERS = (staticmethod, classmethod, property)


def named_messages(roots: Iterable[Any], kind: type | None = None) -> set[type]:
    """Return the classes of the messages in `roots`, which are functions and values.

    A function names what it has in globals and closures, and the members of the class `kind`.
    """
    members = _members_of(kind)
    found: set[type] = set()
    seen: dict[int, Any] = {}
    pending = list(roots)
    while pending:
        value = pending.pop()
        if id(value) in seen:
            continue
        seen[id(value)] = value
        if type(value) is FunctionType:
            pending += _named_by(value, _names_of(value), members)
        elif isinstance(value, staticmethod | classmethod):
            pending.append(value.__func__)
        elif isinstance(value, property):
            pending.append(value.fget)
        elif isinstance(value, _COLLECTIONS):
            pending += value
        elif type(value) is dict:
            pending += value.values()
        elif is_dataclass(value):
            found.add(value if isinstance(value, type) else type(value))
    return found


def _members_of(kind: type | None) -> list[tuple[str, Any]]:
    if kind is None:
        return []
    members = (item for base in kind.__mro__ for item in vars(base).items())
    others = [item for item in members if isinstance(item[1], _COLLECTIONS + _WRAPPERS)]
    return [*functions_of(kind), *others]


def _names_of(function: FunctionType) -> set[str]:
    """Return the names in `function`. If it uses `getattr`, each of its strings may be one."""
    code = function.__code__
    names = {*names_in(code), *code.co_freevars}
    if "getattr" in names:
        for constant in (value for inner in nested_code(code) for value in inner.co_consts):
            items = constant if type(constant) in (tuple, frozenset) else [constant]
            names.update(item for item in items if type(item) is str)
    return names


def _named_by(function: FunctionType, names: set[str], members: list[tuple[str, Any]]) -> list[Any]:
    if function.__globals__.get("__name__", "").startswith("happysim."):
        return []
    values = [function.__globals__[name] for name in names if name in function.__globals__]
    values += [value for name, value in closure_of(function).items() if name in names]
    values += function.__defaults__ or ()
    for holder in list(values):
        if isinstance(holder, ModuleType):
            values += [vars(holder).get(name) for name in names]
    for holder in list(values):
        if isinstance(holder, type):
            named = [vars(base).get(name) for base in holder.__mro__ for name in names]
            values += [member.request for member in named if isinstance(member, RemoteMember)]
            values += [member for member in named if isinstance(member, _WRAPPERS)]
    return values + [member for name, member in members if name in names]


@cache_by_node_class
def serves_its_peers(kind: Any) -> bool:
    """Return whether the node class `kind` handles a message that it may also send."""
    return not named_messages(methods_named(kind)).isdisjoint(kind.happysim_handlers.messages)
