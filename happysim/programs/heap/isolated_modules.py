"""Decides which modules are isolated: each run of a program has its own copy of their globals.

The standard library, tools and frameworks are shared instead. In those, only a few objects are
tracked: random generators, mocks, and the containers that the user's code names.
"""

from __future__ import annotations

import random  # noqa: TID251 - its generators are isolated
import sys
import types
from collections.abc import Iterator
from functools import lru_cache
from typing import Any
from weakref import WeakSet

from happysim.programs.library import library_of
from happysim.sandbox.cpython import dict_of, is_in_c
from happysim.sandbox.other_tools import is_mock
from happysim.sandbox.ownership import Owner, Ownership, package_of

# Like the tools among the libraries, these are not part of any program.
_OWN_TOOLS = frozenset({"happysim", "logging", "typing"})
# By module name: its generators, each with a name.
_GENERATORS: dict[str, tuple[tuple[str, Any], ...]] = {}
# The modules that runs have created, as from a path. Like any other object, each is its run's own.
MADE_BY_RUNS: WeakSet[types.ModuleType] = WeakSet()
_Found = Iterator[tuple[str, Any]]


def is_tool(package: str) -> bool:
    """Return whether `package` is a tool, whose globals and objects are never program state."""
    return package in _OWN_TOOLS or library_of(package).is_tool


def is_isolated(module: object) -> bool:
    """Return whether each run has its own copy of the globals of the module named `module`."""
    return _is_isolated(module if type(module) is str else str(module))


@lru_cache(maxsize=4096)
def _is_isolated(module: str) -> bool:
    top = module.partition(".")[0]
    is_shared = any(library_of(e).is_framework for e in (top, ".".join(module.split(".")[:2])))
    return not (top in sys.stdlib_module_names or is_tool(top) or is_shared)


def is_own(ownership: Ownership, frame: types.FrameType) -> bool:
    """Return whether `frame` runs the user's code, or a library that is not a framework."""
    owner = ownership.of_frame(frame)
    return owner is Owner.USER or (owner is Owner.LIBRARY and is_isolated(package_of(frame)))


def shared_generators() -> _Found:
    """Yield each `random.Random` in the globals of a framework, with its name.

    For example, aiohttp keeps one for its WebSocket masks.
    """
    for name in sorted(sys.modules.keys() - _GENERATORS.keys()):
        library = library_of(name.partition(".")[0])
        is_searched = library.is_framework and library.may_hold_generators
        _GENERATORS[name] = (*_generators_in(sys.modules[name], name),) if is_searched else ()
    return (each for found in filter(None, _GENERATORS.values()) for each in found)


def _generators_in(owner: Any, module: str, depth: int = 0) -> _Found:
    for key, held in list(dict_of(owner).items()):
        values = [held]
        if type(held) is types.FunctionType:
            values += *(held.__defaults__ or ()), *(held.__kwdefaults__ or {}).values()
        elif issubclass(type(held), type) and held.__module__ == module and not depth:
            yield from _generators_in(held, module, 1)
        yield from ((f"{module}.{key}", each) for each in values if type(each) is random.Random)


def in_library(space: dict[str, Any], words: list[str], ownership: Ownership) -> _Found:
    """Yield the name and value of each mutable object that user code uses in a library module.

    `space` is the module's globals, and `words` are the identifiers in the user's code. The objects
    are containers such as `sys.path`, classes, mocks, and objects of the user's classes.
    """
    for word in words:
        held = space.get(word)
        is_mutable = type(held) in (dict, list, set) or issubclass(type(held), type)
        if word[:2] != "__" and (is_mutable or is_fake(held, ownership)):
            yield f"{space.get('__name__')}.{word}", held


def fakes_in(kind: type, ownership: Ownership) -> _Found:
    """Yield the attributes of the library class `kind` that are mocks or the user's objects."""
    if not is_in_c(kind):
        for key, each in vars(kind).items():
            if is_fake(each, ownership):
                yield f"{kind.__name__}.{key}", each


def is_fake(value: Any, ownership: Ownership) -> bool:
    """Return whether `value` is a mock or comes from the user's code, as a test double does."""
    value = value.__self__ if type(value) is types.MethodType else value
    if type(value) is types.FunctionType:
        # A function made by `autospec` holds its mock.
        return "mock" in vars(value) or _is_user_module(
            value.__globals__.get("__name__"), ownership
        )
    return is_mock_class(type(value)) or _is_user_module(type(value).__module__, ownership)


def is_mock_class(kind: type) -> bool:
    """Return whether `kind` is the subclass that `unittest.mock` creates for a single mock."""
    bases = kind.__bases__
    is_copy = bool(bases) and bases[-1].__name__ == kind.__name__
    return is_copy and is_mock(kind)


def _is_user_module(module: Any, ownership: Ownership) -> bool:
    return is_isolated(module) and ownership.of_module(module) is Owner.USER
