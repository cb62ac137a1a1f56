"""References to `time` and `random` functions that were bound before we patched them.

`def wait(clock=time.monotonic)` keeps the real function if its module was imported first. Such a
reference is replaced permanently by the interceptor, which behaves the same outside a check.
"""

from __future__ import annotations

import gc
from builtins import id
from collections import deque
from collections.abc import Iterable, Iterator
from datetime import datetime
from functools import lru_cache, partial
from itertools import islice
from types import BuiltinFunctionType, FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any

from happysim.sandbox.cpython import ATOMS, dict_of, is_in_c, names_in, slot_values
from happysim.sandbox.intercept import REPLACED, is_exempt

# Limits that keep the walk short if code names a large data structure.
_OBJECTS_MAX, _ITEMS_MAX = 20_000, 200
_WRAPPERS = (tuple, partial, MethodType, staticmethod, classmethod, property, type(lru_cache(len)))


def rebind_from(root: Any) -> None:
    """Patch the references to real `time` and `random` functions that `root` can reach.

    `root` is a class or a function. Its code is followed by the names that it uses.
    """
    if isinstance(root, type | FunctionType):
        _rebind_once(root)
    elif isinstance(root, partial | MethodType):
        _rebind_all(root)


def _rebind_all(root: Any) -> None:
    pending, seen = deque([root]), dict[int, Any]()
    while pending and len(seen) < _OBJECTS_MAX:
        value = pending.popleft()
        if type(value) not in ATOMS and id(value) not in seen:
            seen[id(value)] = value
            pending += _rebind_in(value)


_rebind_once = lru_cache(maxsize=1024)(_rebind_all)


def _rebind_in(value: Any) -> Iterable[Any]:
    """Patch the real functions that `value` holds directly, and return the objects to visit."""
    kind = type(value)
    if kind is FunctionType:
        return _rebind_in_function(value)
    if issubclass(kind, type):
        if is_exempt(value.__module__) or is_in_c(value):
            return ()
        held = {
            name: each
            for name, each in vars(value).items()
            if type(each) is FunctionType or not name.startswith(("__", "happysim_"))
        }
        for name, interceptor in _replacements(held.items()):
            type.__setattr__(value, name, interceptor)
        return [*value.__bases__, *held.values()]
    if kind in (dict, list):
        return _rebind_items(value)
    if kind in _WRAPPERS:
        return gc.get_referents(value)
    if issubclass(kind, ModuleType) or (is_exempt(kind.__module__) and kind is not SimpleNamespace):
        return ()
    return [kind, dict_of(value), *slot_values(value).values()]


def _rebind_in_function(function: FunctionType) -> Iterator[Any]:
    # Also for a library's decorator, whose closure holds the user's function.
    for cell in function.__closure__ or ():
        for held in gc.get_referents(cell):
            cell.cell_contents = intercepted(held)
            yield held
    yield from vars(function).values()
    if is_exempt(function.__globals__.get("__name__")):
        return
    intercept_defaults(function)
    yield from (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values())
    names = sorted(names_in(function.__code__))
    spaces = [function.__globals__]
    for space in spaces:
        held = [(name, space[name]) for name in names if name in space]
        space.update(_replacements(held))
        for _, each in held:
            if type(each) is not ModuleType:
                yield each
            elif not is_exempt(each.__name__) and id(vars(each)) not in map(id, spaces):
                spaces.append(vars(each))


def _rebind_items(container: Any) -> list[Any]:
    pairs = container.items() if type(container) is dict else enumerate(container)
    held = list(islice(pairs, _ITEMS_MAX))
    for key, interceptor in _replacements(held):
        container[key] = interceptor
    return [each for _, each in held]


def _replacements(pairs: Iterable[tuple[Any, Any]]) -> list[tuple[Any, Any]]:
    return [(key, made) for key, held in pairs if (made := intercepted(held)) is not held]


def intercept_defaults(function: FunctionType) -> None:
    """Replace real `time` and `random` functions in the defaults of `function` by interceptors."""
    if function.__defaults__:
        function.__defaults__ = tuple(map(intercepted, function.__defaults__))
    if named := function.__kwdefaults__:
        named.update({name: intercepted(each) for name, each in named.items()})


def intercepted(value: Any) -> Any:
    """Return happysim's replacement for the clock or random function `value`, or else `value`."""
    if not callable(value):
        return value
    kind = type(value)
    if id(value) in REPLACED:
        return intercepted(REPLACED[id(value)])
    if kind is BuiltinFunctionType and value.__self__ is datetime and "now" in value.__name__:
        return getattr(datetime, value.__name__)
    if kind is staticmethod and (interceptor := intercepted(value.__func__)) is not value.__func__:
        return staticmethod(interceptor)
    if kind is partial and (interceptor := intercepted(value.func)) is not value.func:
        return partial(interceptor, *value.args, **value.keywords)
    return value
