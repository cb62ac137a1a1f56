"""Finds objects with a global name. Snapshots share them, so `self.state is IDLE` still holds."""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Iterator
from functools import lru_cache
from types import FunctionType, ModuleType
from typing import Any

from happysim.content.snapshots.tree import Constant, address_of

# Values of these types are not compared by identity, and the interpreter may intern them.
_DATA = (int, float, str, bytes, bytearray, tuple, list, dict, set, frozenset, deque, type(None))


class Scope:
    """The global objects that a walk has found so far, which snapshots do not copy.

    `constants` maps the address of each to its `Constant`. Walks share scopes, so none may change.
    """

    def __init__(self, constants: dict[int, Constant]) -> None:
        self.constants = constants

    def widened(self, kind: type) -> tuple[Constant, Scope]:
        """Return the constant for `kind`, and this scope with the globals near that class."""
        return _widened(self, kind, len(getattr(sys.modules.get(kind.__module__), "__dict__", ())))


@lru_cache(maxsize=1024)
def _widened(scope: Scope, kind: type, names: int) -> tuple[Constant, Scope]:
    near = _constants_near(kind, names)
    if not near.keys() <= scope.constants.keys():
        scope = Scope(near | scope.constants)
    return Constant(kind, kind.__name__), scope


@lru_cache(maxsize=1024)
def _constants_near(kind: type, names: int) -> dict[int, Constant]:
    """Find the global objects in the modules of `kind` and its bases, by address.

    `names` is how many names the module of `kind` has. It is part of the cache key because a module
    grows during import.
    """
    named = names_near(kind)
    tuples = [(name, value) for name, value in named if type(value) is tuple]
    named += [(f"{name}[{at}]", each) for name, value in tuples for at, each in enumerate(value)]
    # If an object has several names, the first one wins.
    return {address_of(it): Constant(it, name) for name, it in named[::-1] if _may_be_constant(it)}


def names_near(kind: type) -> list[tuple[str, Any]]:
    """Return the name and value of each global in the modules of `kind`, and their imports."""
    named: list[tuple[str, Any]] = []
    for base in kind.__mro__:
        module = sys.modules.get(base.__module__)
        if module is None or base.__module__ == "builtins":
            continue
        imported = [each for each in vars(module).values() if _is_followed(each)]
        for home in (base, module, *imported):
            named += _named_in(home)
    return named


def _is_followed(value: Any) -> bool:
    is_module = type(value) is ModuleType
    return is_module and value.__name__.partition(".")[0] not in sys.stdlib_module_names


def _may_be_constant(value: Any) -> bool:
    kind = type(value)
    if kind is FunctionType:
        return True
    return not issubclass(kind, (*_DATA, type, ModuleType)) and not hasattr(kind, "__get__")


def _named_in(home: Any) -> Iterator[tuple[str, Any]]:
    is_class = isinstance(home, type)
    for name, value in list(vars(home).items()):
        yield f"{home.__name__}.{name}" if is_class else name, value
        if not is_class and issubclass(type(value), type):
            yield from _named_in(value)
