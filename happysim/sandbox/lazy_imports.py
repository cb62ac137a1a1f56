"""Resolves the user's `lazy import` statements (PEP 810, Python 3.15) before a check begins.

Until its first use, such a name hides the code and the state behind it. That use then rebinds a
global, which would look like a handler's hidden state.
"""

from __future__ import annotations

import sys
import types
from contextlib import suppress
from itertools import compress, count
from operator import is_not
from traceback import walk_stack
from typing import Any

from happysim.sandbox.cpython import dict_of
from happysim.sandbox.ownership import Owner, Ownership

_LAZY_IMPORT: Any = getattr(types, "LazyImportType", None)


def resolve_lazy_imports(owners: Ownership) -> None:
    """Resolve the lazy imports of the user's modules, and of those that this loads."""
    if _LAZY_IMPORT is None:
        return
    seen: set[str] = set()
    while names := sorted(_MODULES.candidates() - seen):
        seen.update(names)
        for name in names:
            variables: Any = dict_of(sys.modules.get(name))
            if "__file__" in variables and owners.of_module(name) is Owner.USER:
                _resolve(variables)


def _resolve(variables: dict[str, Any]) -> None:
    for name, value in list(variables.items()):
        if type(value) is _LAZY_IMPORT:
            # An import that fails raises again where it is used, if a run gets there.
            with suppress(Exception):
                variables[name] = value.resolve()


class _Modules:
    """Reads the globals of a module again only if its body may have run since.

    A test session has thousands of modules, and thousands of checks.
    """

    def __init__(self) -> None:
        # Both are in the order of `sys.modules`.
        self._modules: list[Any] = []
        self._specs: list[object] = []
        self._candidates: set[str] = {"__main__"}  # A notebook runs each cell there.

    def candidates(self) -> set[str]:
        """Return the names of all modules that may have a lazy import."""
        modules = list(sys.modules.values())
        kept = self._unchanged(modules)
        # In this order, a cap on time that interrupts the loop only makes the next call repeat it.
        del self._modules[kept:]
        del self._specs[kept:]
        for module in modules[kept:]:
            variables = dict_of(module)
            self._specs.append(variables.get("__spec__"))
            if _LAZY_IMPORT in map(type, list(variables.values())):
                named = sys.modules.copy().items()
                self._candidates.update(name for name, other in named if other is module)
        self._modules = modules
        for frame, _ in walk_stack(sys._getframe()):
            if frame.f_code.co_name == "<module>":  # It may have more imports below.
                self._candidates.add(str(frame.f_globals.get("__name__")))
        return self._candidates

    def _unchanged(self, modules: list[Any]) -> int:
        """Return how many of the first `modules` are as they were."""
        differences = compress(count(), map(is_not, modules, self._modules))
        kept = next(differences, min(len(modules), len(self._modules)))
        # A reload moves a module to the end, and gives it another spec.
        while kept and dict_of(modules[kept - 1]).get("__spec__") is not self._specs[kept - 1]:
            kept -= 1
        return kept


_MODULES = _Modules()
