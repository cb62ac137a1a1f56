"""Finds all that some code may read, without running or importing anything.

It errs towards too much. Unlike the heap walk of a program, it changes no object, so it can look at
an ordinary test.
"""

from __future__ import annotations

import gc
import logging
import sys
import weakref
from collections import defaultdict
from collections.abc import Container, Iterable, Mapping
from contextlib import suppress
from functools import lru_cache
from importlib.util import resolve_name
from pathlib import PurePath
from types import CodeType, FunctionType, ModuleType
from typing import Any

from happysim.programs.heap.isolated_modules import is_isolated, is_mock_class
from happysim.sandbox.cpython import ATOMS, dict_of, imports_in, names_in, nested_code
from happysim.sandbox.ownership import is_installed

# A global: the `id` of its namespace, and its name.
Variable = tuple[int, str]
# Code with one of these names may read a variable that it does not name.
_REFLECTION = frozenset({"getattr", "globals", "vars", "__dict__"})
_BY_STRING = frozenset({"modules", "import_module", "__import__", "importorskip"})


class Reach:
    """What the functions among `roots` may read, and what the other roots hold.

    The `unused` attributes of classes, each with its name, count only if some code has that name.
    The globals that are `reset` get new values first, so they do not count.

    Attributes:
        objects: The objects, by `id`.
        words: The names and the strings in the code.
        paths: The absolute paths that the objects hold.
    """

    def __init__(
        self, roots: Iterable[Any], unused: Mapping[str, Any] = {}, reset: Container[Variable] = ()
    ) -> None:
        self.objects: dict[int, Any] = {}
        self._reset = reset
        # The globals that are read.
        self._variables: set[Variable] = set()
        # The `id` of the namespace of each module that the code holds.
        self._modules: set[int] = set()
        self.words: set[str] = set()
        self.paths: set[str] = set()
        self._unused = set(map(id, unused.values()))
        # By word: the namespaces in which to look it up, once some code has it.
        self._dormant: dict[str, list[Mapping[str, Any]]] = defaultdict(list)
        self._waiting = list(roots)
        self._add_namespace(unused)
        while self._waiting:
            self._visit(self._waiting.pop())

    def _visit(self, value: Any) -> None:
        kind = type(value)
        if kind is str and value.startswith("/"):
            self.paths.add(value)
        if kind in ATOMS or id(value) in self.objects or is_of_pytest(kind):
            return
        self.objects[id(value)] = value
        if kind is FunctionType:
            self._visit_function(value)
        elif issubclass(kind, ModuleType):
            self._modules.add(id(dict_of(value)))
            self._add_namespace(dict_of(value))
        elif issubclass(kind, type):
            if is_isolated(value.__module__) or is_mock_class(value):
                members = dict_of(value).values()
                self._waiting += (each for each in members if id(each) not in self._unused)
                self._waiting += (*value.__mro__, kind)
        elif issubclass(kind, weakref.ref):
            self._waiting.append(weakref.ref.__call__(value))
        elif issubclass(kind, PurePath):
            self._waiting.append(PurePath.__str__(value))
        elif not issubclass(kind, logging.Logger):  # Each leads to all others.
            self._waiting += (kind, *gc.get_referents(value))

    def _visit_function(self, function: FunctionType) -> None:
        self._waiting += function.__closure__, function.__defaults__, function.__kwdefaults__
        self._waiting.append(vars(function))
        space = function.__globals__
        if not is_isolated(space.get("__name__")):
            return
        code = function.__code__
        names = names_in(code)
        words = _words_in(code)
        for name in [*words, *space] if "globals" in names else names:
            self._read(space, name)
        for word in words - self.words:
            self.words.add(word)
            for other in self._dormant.pop(word, ()):
                self._read(other, word)
        modules = _imported_by(function)
        if not _BY_STRING.isdisjoint(names):
            modules += map(sys.modules.get, [*words, space["__name__"]])
        self._waiting += modules
        if not _REFLECTION.isdisjoint(names) and not is_installed(code.co_filename):
            for module in [*modules, *map(space.get, names)]:
                self._read_all(module)

    def _add_namespace(self, space: Mapping[str, Any]) -> None:
        for name in list(space):
            if name in self.words:
                self._read(space, name)
            else:
                self._dormant[name].append(space)

    def _read_all(self, module: Any) -> None:
        if issubclass(type(module), ModuleType):
            for name in list(dict_of(module)):
                self._read(dict_of(module), name)

    def _read(self, space: Mapping[str, Any], name: str) -> None:
        """Follow the global `name`. In the standard library, go no further than its value."""
        if (id(space), name) in self._reset:
            return
        self._variables.add((id(space), name))
        value = space.get(name)
        if value is None or value is sys.modules or name.startswith("__"):
            return
        if is_isolated(space.get("__name__")) or issubclass(type(value), ModuleType):
            self._waiting.append(value)
        elif type(value) in (dict, list, set):
            self.objects[id(value)] = value

    def has_variable(self, variable: Variable) -> bool:
        """Return whether the code may read `variable`, which need not exist."""
        space, name = variable
        if space in self._modules and name in self.words:
            return variable not in self._reset
        return variable in self._variables


def is_of_pytest(kind: type) -> bool:
    """Return whether objects of the class `kind` belong to pytest, and so lead to every test."""
    return str(kind.__module__).startswith(("_pytest.", "pluggy.", "happysim.front."))


@lru_cache(maxsize=1 << 15)
def _words_in(code: CodeType) -> frozenset[str]:
    """Return the names and strings in `code`, and the parts of a string such as "app.db.USERS"."""
    texts = {each for part in nested_code(code) for each in part.co_consts if type(each) is str}
    dotted = [text for text in texts if all(map(str.isidentifier, text.split(".")))]
    return names_in(code).union(dotted, *(text.split(".") for text in dotted))


def _imported_by(function: FunctionType) -> list[Any]:
    """Return the modules that `function` imports in its body, as far as they are loaded."""
    found: list[Any] = []
    for name, _, level in imports_in(function.__code__):
        with suppress(ImportError):
            whole = resolve_name("." * level + name, function.__globals__.get("__package__"))
            found += sys.modules.get(whole), sys.modules.get(whole.partition(".")[0])
    return found
