"""Resolves the user's `lazy import` statements (PEP 810, Python 3.15) before a check begins.

Until its first use, such a name hides the code and the state behind it. That use then rebinds a
global, which would look like a handler's hidden state.
"""

from __future__ import annotations

import sys
import types
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from happysim.sandbox.cpython import dict_of
from happysim.sandbox.ownership import Owner, Ownership

_LAZY_IMPORT = getattr(types, "LazyImportType", None)


def resolve_lazy_imports(owners: Ownership) -> None:
    """Resolve the lazy imports of the user's modules, and of those that this loads."""
    if _LAZY_IMPORT is None:
        return
    seen: set[str] = set()
    while modules := [name for name in list(sys.modules) if name not in seen]:
        seen.update(modules)
        for variables in _users_globals(modules, owners):
            for name, value in list(variables.items()):
                if type(value) is _LAZY_IMPORT:
                    # An import that fails raises again where it is used, if a run gets there.
                    with suppress(Exception):
                        variables[name] = value.resolve()


def _users_globals(modules: list[str], owners: Ownership) -> Iterator[Any]:
    for name in modules:
        variables = dict_of(sys.modules.get(name))
        if "__file__" in variables and owners.of_module(name) is Owner.USER:
            yield variables
