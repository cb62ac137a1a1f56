"""Static call graph: the user's functions that a function can reach by the names in its code.

It follows globals, closures, default arguments, decorators, containers, and the attributes of
modules, classes and instances. An attribute is followed if any reached code mentions its name, so
the result is an over-approximation. Computed names, as in `getattr(x, text)`, are not followed.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import cached_property, partial
from importlib import import_module
from importlib.util import find_spec, resolve_name
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any

from happysim.sandbox.annotations import is_annotation_code
from happysim.sandbox.cpython import closure_of, dict_of, imports_in, names_in
from happysim.sandbox.ownership import Owner, Ownership

_FOLLOWED = (Owner.USER, Owner.GENERATED)
# A larger container is data, and not a table of functions.
_ITEMS_MAX = 256


class ReachableCode:
    """The user's `functions` that `roots` reach, and the other functions they name (`foreign`).

    A member of one of `classes` is followed only if reached code mentions its name, so their
    special methods are not followed implicitly. `values` has every object that was reached.
    """

    def __init__(self, roots: Iterable[object], classes: Iterable[type] = ()) -> None:
        waiting = list(roots)
        self.functions: list[FunctionType] = []
        self.foreign: list[Any] = []
        self._ownership = Ownership.of(*filter(callable, waiting))
        self._names: set[str] = set()
        self._namespaces: list[Mapping[str, Any]] = [
            vars(base) for each in classes for base in each.__mro__ if self._is_users(base)
        ]
        # By address, with the object, so that the address is not reused.
        seen: dict[int, object] = {}
        while waiting:
            while waiting:
                value = waiting.pop()
                if id(value) not in seen:
                    seen[id(value)] = value
                    waiting += self._held_by(value)
            named = (space[name] for space in self._namespaces for name in self._names & {*space})
            waiting = [each for each in named if id(each) not in seen]
        self.values = list(seen.values())

    def _is_users(self, kind: type) -> bool:
        module = sys.modules.get(kind.__module__)
        return module is None or self._ownership.of_module(module.__name__) in _FOLLOWED

    def _held_by(self, value: Any) -> Iterable[object]:
        kind = type(value)
        if kind is FunctionType:
            return () if is_annotation_code(value.__code__) else self._of_function(value)
        if kind is MethodType:
            return value.__func__, value.__self__
        if issubclass(kind, partial):
            return value.func, *value.args, *value.keywords.values()
        if kind in (list, tuple, set, frozenset, dict):
            items = value.values() if kind is dict else value
            return [*items] if len(items) <= _ITEMS_MAX else ()
        if issubclass(kind, property):
            return (value.fget,)
        if issubclass(kind, cached_property):
            return (value.func,)
        if kind in (staticmethod, classmethod):
            return (value.__func__,)
        return self._of_object(value)

    def _of_function(self, function: FunctionType) -> list[object]:
        found: list[object] = [vars(function).get("__wrapped__")]
        if self._ownership.of_function(function) not in _FOLLOWED:
            self.foreign.append(function)
            return found
        self.functions.append(function)
        names = names_in(function.__code__)
        self._names |= names
        found += [function.__globals__[name] for name in names & function.__globals__.keys()]
        # What `import helpers` inside the function binds.
        found += self._imported_by(function.__code__, function.__globals__.get("__package__"))
        found += [sys.modules[name] for name in names & sys.modules.keys()]
        found += [*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]
        found += closure_of(function).values()
        return found

    def _imported_by(self, code: CodeType, package: str | None) -> list[ModuleType]:
        """Import the user's modules that `code` imports, which it may not have done yet."""
        found = []
        for relative, _, level in imports_in(code):
            # An import that fails raises again in the function, if that gets there.
            with suppress(Exception):
                name = resolve_name("." * level + relative, package)
                spec = find_spec(name.partition(".")[0])
                places = [spec.origin, *(spec.submodule_search_locations or ())] if spec else []
                if any(at and self._ownership.of_file(at) is Owner.USER for at in places):
                    found.append(import_module(name))
        return found

    def _of_object(self, value: Any) -> list[object]:
        kind = type(value)
        if issubclass(kind, ModuleType):
            self._namespaces.append(vars(value))
            return []
        if issubclass(kind, type):
            spaces = [vars(base) for base in value.__mro__ if self._is_users(base)]
            self._namespaces += spaces
            return [space.get(name) for space in spaces for name in ("__init__", "__call__")]
        attributes = dict_of(value)
        if self._is_users(kind):
            self._namespaces.append(attributes)
            return [kind]
        if callable(value):
            self.foreign.append(value)
        # A function under `functools.cache`, or a property that another one calls.
        return [attributes.get("__wrapped__"), callable(value) and attributes.get("function")]
