"""The globals, class attributes, defaults and closure variables that a node's code can name.

A local that holds one of them is saved as its name, so that it is the same object after an await.
"""

from __future__ import annotations

from builtins import id  # The check for determinism replaces the built-in.
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from types import FunctionType, ModuleType
from typing import Any

from happysim.model.waiting.compiler.values import Path, has_identity, is_mutable, part_at, parts_of
from happysim.sandbox.cpython import closure_of, names_in
from happysim.sandbox.ownership import Owner, Ownership

Getter = Callable[[], Any]


@dataclass(frozen=True)
class Constant:
    """The start of a path: the constant `name`, with a `number` for different ones of that name."""

    name: str
    number: int


class Constants:
    """The constants that `functions` name, also in the classes and modules among `reached`."""

    def __init__(self, functions: list[FunctionType], reached: list[Any]) -> None:
        self._getters: dict[Constant, Getter] = {}
        # The values for which `_paths` was made. The user may rebind a name between two checks.
        self._values: list[Any] = []
        self._paths: dict[int, tuple[Path, Any]] = {}
        seen = set()
        for name, getter in _variables(functions, reached):
            value = getter()
            if (is_mutable(type(value)) or has_identity(value)) and id(value) not in seen:
                seen.add(id(value))
                number = sum(constant.name == name for constant in self._getters)
                self._getters[Constant(name, number)] = getter

    def refresh(self) -> None:
        """Prepare for `path_of`."""
        values = [getter() for getter in self._getters.values()]
        if list(map(id, values)) != list(map(id, self._values)):
            self._values = values
            self._paths = {}
            for constant, value in zip(self._getters, values, strict=True):
                self._enter(value, (constant,))

    def path_of(self, value: Any) -> Path | None:
        """Return the path of `value` if it is a constant or a part of one, and otherwise None."""
        if id(value) not in self._paths:
            return None
        path, _ = self._paths[id(value)]
        with suppress(LookupError, AttributeError):  # The constant has been changed.
            if self.at(path) is value:
                return path
        return None

    def _enter(self, value: Any, path: Path) -> None:
        if (is_mutable(type(value)) or has_identity(value)) and id(value) not in self._paths:
            self._paths[id(value)] = path, value
            for key, part in parts_of(value):
                self._enter(part, (*path, key))

    def at(self, path: Path) -> Any:
        """Return the object at `path`, which starts with a `Constant`."""
        return part_at(self._getters[path[0]](), path[1:])


def _variables(functions: list[FunctionType], reached: list[Any]) -> Iterator[tuple[str, Getter]]:
    """Yield the name and a getter of each variable, in the same order in every process."""
    names = frozenset().union(*(names_in(function.__code__) for function in functions))
    for function in sorted(functions, key=_place_of):
        yield from _named(function.__globals__, names_in(function.__code__))
        yield from _named(closure_of(function), function.__code__.co_freevars)
        yield from _named(function.__kwdefaults__ or {}, function.__kwdefaults__ or ())
        for position in range(len(function.__defaults__ or ())):
            yield function.__name__, partial(part_at, function, ("__defaults__", position))
    ownership = Ownership.of(*functions)
    spaces = [value for value in reached if issubclass(type(value), type | ModuleType)]
    for space in sorted(spaces, key=lambda space: getattr(space, "__qualname__", space.__name__)):
        module = space.__module__ if isinstance(space, type) else space.__name__
        if ownership.of_module(module) is Owner.USER:
            yield from _named(vars(space), names)


def _place_of(function: FunctionType) -> tuple[str, int]:
    return function.__qualname__, function.__code__.co_firstlineno


def _named(variables: Any, names: Iterable[str]) -> Iterator[tuple[str, Getter]]:
    for name in sorted(names):
        if name in variables and not name.startswith(("__", "happysim_")):
            yield name, partial(variables.get, name)
