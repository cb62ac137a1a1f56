"""Resolves the user's `lazy import` statements (PEP 810, Python 3.15) before a check begins.

Until its first use, such a name hides the code and the state behind it. That use then rebinds a
global, which would look like a handler's hidden state.
"""

from __future__ import annotations

import sys
import types
from contextlib import suppress
from typing import Any

from happysim.sandbox.cpython import dict_of
from happysim.sandbox.ownership import Owner, Ownership

_LAZY_IMPORT = getattr(types, "LazyImportType", None)
# The spec and the number of globals of each module that has no lazy import. A reload changes the
# spec, and a module grows during its import. A test session has thousands of modules.
_WITHOUT_ANY: dict[str, tuple[object, int]] = {}


def resolve_lazy_imports(owners: Ownership) -> None:
    """Resolve the lazy imports of the user's modules, and of those that this loads."""
    if _LAZY_IMPORT is None:
        return
    seen: set[str] = set()
    while modules := [name for name in list(sys.modules) if name not in seen]:
        seen.update(modules)
        for name in filter(_has_lazy_imports, modules):
            variables = _globals_of(name)
            if "__file__" in variables and owners.of_module(name) is Owner.USER:
                _resolve(variables)


def _globals_of(name: str) -> Any:
    module = sys.modules.get(name)
    return module.__dict__ if type(module) is types.ModuleType else dict_of(module)


def _has_lazy_imports(name: str) -> bool:
    variables = _globals_of(name)
    spec = variables.get("__spec__")
    known_spec, known_size = _WITHOUT_ANY.get(name, (None, 0))
    if spec is not None and spec is known_spec and len(variables) == known_size:
        return False
    if _LAZY_IMPORT in map(type, list(variables.values())):
        return True
    _WITHOUT_ANY[name] = spec, len(variables)
    return False


def _resolve(variables: dict[str, Any]) -> None:
    for name, value in list(variables.items()):
        if type(value) is _LAZY_IMPORT:
            # An import that fails raises again where it is used, if a run gets there.
            with suppress(Exception):
                variables[name] = value.resolve()
