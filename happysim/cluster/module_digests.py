"""Digests of modules, which show whether a new interpreter has the same code and settings.

A new interpreter imports a module from its file. So it misses what has changed since this process
imported it, such as a handler that a test has patched, and would check another protocol.
"""

from __future__ import annotations

import hashlib
import sys
from collections.abc import Iterable
from functools import partial
from types import CodeType, FunctionType, ModuleType

from happysim.cluster.shipping import globals_of
from happysim.sandbox.ownership import Owner, owner_of_file

# Deeper values are compared only by their class.
_DEPTH = 5
_PLAIN = (type(None), int, float, complex, str, bytes, range, slice)


def modules_under_test() -> list[str]:
    """Return the names of the loaded modules of the user, and of happysim's protocols."""
    files = {name: globals_of(name).get("__file__") for name in list(sys.modules)}
    return [
        name
        for name, file in files.items()
        if isinstance(file, str) and owner_of_file(file) in (Owner.USER, Owner.PROTOCOL)
    ]


def digests(modules: Iterable[str]) -> dict[str, bytes]:
    """Return a digest of the globals of each of `modules` that is loaded."""
    return {
        name: hashlib.blake2b(repr(_attributes(space, name, _DEPTH)).encode()).digest()
        for name in modules
        if (space := globals_of(name))
    }


def _attributes(space: dict[str, object], module: str, depth: int) -> list[tuple[str, object]]:
    return [
        (name, _described(value, module, depth))
        for name, value in sorted(space.items())
        if not isinstance(value, ModuleType)
        and "happysim" not in name  # the engine's caches
        and (not name.startswith("__") or isinstance(value, FunctionType))
        # pytest rewrites the code of tests, which no worker calls.
        and not (name.startswith(("test", "Test")) and isinstance(value, FunctionType | type))
    ]


def _described(value: object, module: str, depth: int) -> object:
    """Return a form of `value`, a global of `module`, whose `repr` is the same in any process."""
    kind, inner = type(value), partial(_described, module=module, depth=depth - 1)
    parts: object = None
    if isinstance(value, _PLAIN):
        parts = hex(value) if isinstance(value, int) else repr(value)
    elif not depth:
        pass
    elif isinstance(value, list | tuple):
        parts = [*map(inner, value)]
    elif isinstance(value, set | frozenset):
        parts = sorted(repr(inner(each)) for each in value)
    elif isinstance(value, dict):
        parts = [(inner(key), inner(each)) for key, each in value.items()]
    elif isinstance(value, FunctionType):
        parts = [*map(inner, (value.__code__, value.__defaults__, value.__kwdefaults__))]
    elif isinstance(value, CodeType):
        parts = value.co_qualname, value.co_code, value.co_names, inner(value.co_consts)
    elif isinstance(value, staticmethod | classmethod | property):
        parts = inner(value.fget if isinstance(value, property) else value.__func__)
    elif isinstance(value, type):
        is_own = value.__module__ == module
        parts = value.__qualname__, is_own and _attributes(dict(vars(value)), module, depth - 1)
    elif kind.__module__ == "types" or _is_users(kind):
        parts = _attributes(getattr(value, "__dict__", {}), module, depth - 1)
    return kind.__qualname__, parts


def _is_users(kind: type) -> bool:
    file = globals_of(kind.__module__).get("__file__")
    return isinstance(file, str) and owner_of_file(file) is Owner.USER
